#include "base/system/principal.h"

#include "base/names/percent.h"
#include "base/system/thread.h"

#include <ctype.h>
#include <errno.h>
#include <grp.h>
#include <inttypes.h>
#include <pwd.h>
#include <stdio.h>
#include <uthash.h>

/* The record of a group lists all its members. */
enum { RECORD_BYTES_MIN = 4096, RECORD_BYTES_MAX = 16 << 20 };

struct remembered {
    UT_hash_handle hh;
    struct principal principal;
};

static struct mutex lock = { PTHREAD_MUTEX_INITIALIZER };
static struct remembered *remembered[PRINCIPAL_KINDS];

static void
set_name(struct principal *self, const char *name)
{
    if (strlen(name) < sizeof self->name)
        strcpy(self->name, name);
}

/* These two complete a principal from `name`, or with NULL from its number. They return 0 or an errno. */
static int
ask_for_user(struct principal *self, const char *name, char *buffer, size_t size)
{
    struct passwd record, *found = NULL;
    const int error = name ? getpwnam_r(name, &record, buffer, size, &found)
                           : getpwuid_r(self->id, &record, buffer, size, &found);

    if (found) {
        self->id = found->pw_uid;
        set_name(self, found->pw_name);
    }
    return error;
}

static int
ask_for_group(struct principal *self, const char *name, char *buffer, size_t size)
{
    struct group record, *found = NULL;
    const int error = name ? getgrnam_r(name, &record, buffer, size, &found)
                           : getgrgid_r(self->id, &record, buffer, size, &found);

    if (found) {
        self->id = found->gr_gid;
        set_name(self, found->gr_name);
    }
    return error;
}

static struct principal
ask(enum principal_kind kind, uint32_t id, const char *name)
{
    struct principal principal = { .id = id };
    int error = ERANGE;

    for (size_t size = RECORD_BYTES_MIN; error == ERANGE && size <= RECORD_BYTES_MAX; size *= 4) {
        char *buffer = memory_resize(NULL, size);

        error =
            (kind == PRINCIPAL_USER ? ask_for_user : ask_for_group)(&principal, name, buffer, size);
        free(buffer);
    }
    return principal;
}

struct principal
principal_of(enum principal_kind kind, uint32_t id)
{
    struct remembered *known;
    struct principal principal;

    mutex_lock(&lock);
    HASH_FIND(hh, remembered[kind], &id, sizeof id, known);
    if (!known) {
        known = memory_new(sizeof *known);
        known->principal = ask(kind, id, NULL);
        HASH_ADD(hh, remembered[kind], principal.id, sizeof id, known);
    }
    principal = known->principal;
    mutex_unlock(&lock);
    return principal;
}

bool
principal_find(enum principal_kind kind, const char *name, uint32_t *id)
{
    const struct principal found = ask(kind, *id, name);

    *id = found.id;
    return *found.name;
}

void
principal_forget_names(void)
{
    mutex_lock(&lock);
    for (enum principal_kind kind = PRINCIPAL_USER; kind < PRINCIPAL_KINDS; kind++)
        while (remembered[kind]) {
            struct remembered *first = remembered[kind];

            HASH_DEL(remembered[kind], first);
            free(first);
        }
    mutex_unlock(&lock);
}

void
principal_print(const struct principal *self, struct bytes *text)
{
    char number[sizeof "4294967295"];

    snprintf(number, sizeof number, "%" PRIu32, self->id);
    bytes_add_text(text, number);
    if (!*self->name)
        return;
    bytes_add_text(text, "(");
    percent_encode(text, view_of(self->name), "$@");
    bytes_add_text(text, ")");
}

bool
principal_parse(struct principal *self, struct view text)
{
    uint64_t id = 0;
    size_t digits = 0;
    char *name;

    while (digits < text.length && isdigit((unsigned char) text.at[digits]) && id < UINT32_MAX)
        id = id * 10 + (uint64_t) (text.at[digits++] - '0');
    if (digits == 0 || id >= UINT32_MAX) /* to chown(), that number means "unchanged" */
        return false;
    *self = (struct principal){ .id = (uint32_t) id };
    text = view_after(text, digits);
    if (text.length == 0)
        return true;
    if (text.length < 2 || text.at[0] != '(' || text.at[text.length - 1] != ')')
        return false;
    name = view_dup((struct view){ text.at + 1, text.length - 2 });
    if (percent_decode(name))
        set_name(self, name);
    free(name);
    return true;
}
