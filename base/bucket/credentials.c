#include "base/bucket/credentials.h"

#include "base/cleanup.h"
#include "base/disk.h"
#include "base/memory.h"
#include "base/view.h"

#include <ini.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

enum { FILE_BYTES_MAX = 1 << 20 };

enum setting { ACCESS_KEY, SECRET_KEY, SECURITY_TOKEN, SESSION_TOKEN, SETTINGS };
static const char *const names[SETTINGS] = { "aws_access_key_id", "aws_secret_access_key",
    "aws_security_token", "aws_session_token" };

/*
 * inih cuts a line at 200 bytes and a section's name at 49, but a session token has a thousand. It
 * also takes any indented line for the rest of a value, and " ;" for a comment. Only Debian's build
 * can be told otherwise. So we give it the start of each line, and keep the whole line here.
 */
struct parser {
    const char *profile;
    bool is_config;
    const char *next;  /* the text after `line` */
    struct view line;  /* without the blanks at its ends */
    unsigned number;   /* of `line` */
    size_t key_indent; /* of the last setting in this section; or SIZE_MAX */
    bool is_key_ours;  /* that setting is in `own` or `shared` */
    struct view own[SETTINGS], shared[SETTINGS]; /* from the profile, and from [DEFAULT] */
    struct view *section;                        /* one of these two; or NULL */
    bool has_section, has_profile;
    const char *flaw;
    unsigned flaw_number;
};

struct view
secret_trim(const char *first, const char *after_last)
{
    /* A no-break space comes along from a web page, and a byte-order mark from Notepad. */
    static const char *const blanks[] = { " ", "\t", "\r", "\n", "\f", "\v", "\xc2\xa0",
        BYTE_ORDER_MARK };

    for (size_t i = 0; i < sizeof blanks / sizeof *blanks;) {
        const size_t length = strlen(blanks[i]);
        const bool fits = (size_t) (after_last - first) >= length;
        const bool at_start = fits && memcmp(first, blanks[i], length) == 0;
        const bool at_end =
            fits && !at_start && memcmp(after_last - length, blanks[i], length) == 0;

        first += at_start ? length : 0;
        after_last -= at_end ? length : 0;
        i = at_start || at_end ? 0 : i + 1;
    }
    return (struct view){ first, (size_t) (after_last - first) };
}

static void
note_flaw(struct parser *self, const char *flaw)
{
    if (!self->flaw) {
        self->flaw = flaw;
        self->flaw_number = self->number;
    }
}

static bool
is_our_section(const struct parser *self, struct view name)
{
    if (!self->is_config || view_is(name, "default"))
        return view_is(name, self->profile);
    if (!view_begins(name, "profile ") && !view_begins(name, "profile\t"))
        return false;
    name = secret_trim(name.at + strlen("profile"), name.at + name.length);
    if (name.length > 1 && strchr("\"'", *name.at) && name.at[name.length - 1] == *name.at)
        name = (struct view){ name.at + 1, name.length - 2 };
    return view_is(name, self->profile);
}

static void
begin_section(struct parser *self, const char *bracket)
{
    const struct view name = { self->line.at + 1, (size_t) (bracket - self->line.at) - 1 };

    self->has_section = true;
    self->key_indent = SIZE_MAX;
    self->section = view_is(name, "DEFAULT") ? self->shared : nullptr;
    if (self->section || !is_our_section(self, name))
        return;
    if (self->has_profile && !self->is_config)
        note_flaw(self, "repeats the profile");
    memset(self->own, 0, sizeof self->own); /* [profile default] replaces [default] */
    self->has_profile = true;
    self->section = self->own;
}

/* Like fgets(), for inih. It gets an empty line instead of one that is not a new setting. */
static char *
next_line(char *into, int bytes, void *context)
{
    struct parser *self = context;
    const char *start = self->next, *end = start + strcspn(start, "\r\n"), *bracket;

    if (!*start)
        return nullptr;
    self->next = end + (strncmp(end, "\r\n", 2) == 0 ? 2 : *end != '\0');
    self->line = secret_trim(start, end);
    self->number++;
    bracket = memchr(self->line.at, ']', self->line.length);
    *into = '\0';
    if (self->line.length == 0 || strchr("#;", *self->line.at))
        return into;
    if ((size_t) (self->line.at - start) > self->key_indent) {
        if (self->is_key_ours)
            note_flaw(self, "is indented, which makes it a part of the key above it");
    } else if (*self->line.at == '[' && bracket) {
        begin_section(self, bracket);
    } else {
        self->key_indent = (size_t) (self->line.at - start);
        self->is_key_ours = false;
        snprintf(into, (size_t) bytes - 1, "%.*s", VIEW(self->line));
    }
    return into;
}

static int
on_setting(void *context, const char *, const char *name, const char *)
{
    struct parser *self = context;
    const char *value = self->line.at + strcspn(self->line.at, "=:") + 1;

    if (!self->has_section)
        note_flaw(self, "needs a line such as [default] above it");
    for (size_t i = 0; self->section && i < SETTINGS; i++)
        if (strcasecmp(name, names[i]) == 0) {
            if (self->section[i].at)
                note_flaw(self, "repeats a key of the profile");
            self->section[i] = secret_trim(value, self->line.at + self->line.length);
            self->is_key_ours = true;
        }
    return true;
}

/* Return a copy; or NULL if the setting is missing or empty. */
static char *
value_of(const struct parser *self, enum setting setting)
{
    const struct view value = self->own[setting].at ? self->own[setting] : self->shared[setting];

    return self->has_profile && value.length > 0 ? view_dup(value) : nullptr;
}

static enum outcome
parse(struct parser *self, const char *path, struct credentials *into, struct report *report)
{
    const int bad_number = ini_parse_stream(next_line, self, on_setting, self);
    enum outcome outcome = DONE;

    if (bad_number != 0)
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "line %d of %.200s is neither [PROFILE] nor NAME = VALUE", bad_number, path);
    if (self->flaw)
        return report_set(report, REFUSED, CAUSE_CONFIG, "line %u of %.200s %s", self->flaw_number,
            path, self->flaw);
    if (!self->own[ACCESS_KEY].at && !self->shared[ACCESS_KEY].at)
        return DONE;
    into->access_key = value_of(self, ACCESS_KEY);
    into->secret_key = value_of(self, SECRET_KEY);
    into->session_token = value_of(self, SECURITY_TOKEN);
    if (!into->session_token)
        into->session_token = value_of(self, SESSION_TOKEN);
    if (into->access_key && into->secret_key)
        return DONE;
    if (into->access_key || into->secret_key)
        outcome =
            report_set(report, REFUSED, CAUSE_CONFIG, "the profile '%.100s' in %.200s lacks %s",
                self->profile, path, names[into->access_key ? SECRET_KEY : ACCESS_KEY]);
    credentials_forget(into);
    return outcome;
}

/* A file that cannot be read counts as empty, as in botocore. `path` may be NULL. */
static enum outcome
read_file(struct parser *self, const char *path, struct credentials *into, struct report *report)
{
    size_t length = 0;
    AUTO_FREE char *text = path ? disk_read_file(path, FILE_BYTES_MAX, &length) : nullptr;
    enum outcome outcome;

    if (!text)
        return DONE;
    self->next = text + (view_begins(view_of(text), BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0);
    self->key_indent = SIZE_MAX;
    outcome = length < FILE_BYTES_MAX && strlen(text) == length
        ? parse(self, path, into, report)
        : report_set(report, REFUSED, CAUSE_CONFIG, "%.200s is not a UTF-8 text of less than 1 MiB",
              path);
    OPENSSL_cleanse(text, length);
    return outcome;
}

void
secret_free(char *secret)
{
    if (secret)
        OPENSSL_cleanse(secret, strlen(secret));
    free(secret);
}

bool
secret_is_unset(const char *secret)
{
    static const char signs[] = "{}_0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

    return secret && secret[0] == '$' && secret[1 + strspn(secret + 1, signs)] == '\0';
}

void
credentials_forget(struct credentials *self)
{
    free(self->access_key);
    secret_free(self->secret_key);
    secret_free(self->session_token);
    *self = (struct credentials){};
}

enum outcome
credentials_read(const struct bucket *bucket, struct credentials *into, struct report *report)
{
    struct parser first = { .profile = bucket->keys_profile };
    struct parser second = { .profile = bucket->keys_profile, .is_config = true };
    enum outcome outcome;

    *into = (struct credentials){};
    outcome = read_file(&first, bucket->keys_file, into, report);
    if (outcome == DONE && !into->access_key)
        outcome = read_file(&second, bucket->config_file, into, report);
    if (outcome != DONE || first.has_profile || second.has_profile ||
        strcmp(bucket->keys_profile, "default") == 0)
        return outcome;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "neither the credentials file nor the config file of the AWS tools has the profile "
        "'%.100s'",
        bucket->keys_profile);
}
