#include "tests/actors/support/reader_fixture.h"

#include "base/memory.h"
#include "conf/conf.h"
#include "tests/actors/support/scanned.h"
#include "tests/check.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

enum { TIMEOUT_MS = 60000 };

char reader_place[64];
struct conf *reader_conf;
struct actor *the_reader;
struct inbox *router_inbox, *journal_inbox;
zsock_t *reader_mouth; /* sends to the reader */
struct report reader_report;
struct envelope *received;
static struct catalog *catalog;

/* ---- a place with files --------------------------------------------------------------- */

void
make_file(const char *path, const void *bytes, size_t length)
{
    char full[4096], command[4200];
    int fd;

    snprintf(full, sizeof full, "%s%s", reader_place, path);
    snprintf(command, sizeof command, "mkdir -p \"$(dirname '%s')\"", full);
    check(access(full, F_OK) == 0 || system(command) == 0);
    fd = open(full, O_WRONLY | O_CREAT | O_TRUNC, 0640);
    check(fd >= 0 && write(fd, bytes, length) == (ssize_t) length);
    close(fd);
    scan_into(&catalog, "local", reader_place);
}

void
make_text(const char *path, const char *text)
{
    make_file(path, text, strlen(text));
}

void
run_in_place(const char *format, const char *what)
{
    char command[512];

    snprintf(command, sizeof command, format, reader_place, what);
    check(system(command) == 0);
    if (catalog)
        scan_into(&catalog, "local", reader_place);
}

void
make_tree(void)
{
    make_text("/default/resources/a.txt", "one\ntwo\n");
    make_text("/default/resources/a/b.txt", "two\nthree\n");
    make_text("/default/resources/a/b/c.txt", "three\n");
    make_text("/default/resources/a-b.md", "TWO\n");
    make_text("/default/resources/.dot/in.txt", "two\n");
    make_text("/default/resources/.dotfile", "two\n");
    make_text("/default/resources/a/.sync_log.json", "two\n");
    make_text("/default/resources/.knarr-place", "two\n");
    make_file("/default/resources/z.bin", "two\0two\n", 8);
    make_text("/default/temp/not-a-scope.txt", "two\n");
    make_text("/default/user/u.txt", "two\n");
}

static struct conf *
configure(void)
{
    static const char text[] =
        "{\"storage\": {\"workspace\": \"/nowhere/primary\", \"agfs\": {\"backend\": \"local\", "
        "\"backups\": {\"items\": [{\"name\": \"b1\", \"backend\": \"memory\", \"excludes\": ["
        "{\"type\": \"FileExtensionPolicy\", \"extensions\": [\"md\"]}]}, "
        "{\"name\": \"b2\", \"backend\": \"memory\"}]}}}}";
    struct conf_problems problems = { 0 };
    struct conf *conf;

    check(conf_parse(&conf, text, strlen(text), "ov.conf", &problems) == DONE);
    conf_problems_free(&problems);
    conf->keys = keys_new((uint8_t[KEY_BYTES]){ 1 }, KEY_LOCAL);
    conf->backups[ENCRYPTED_BACKUP].is_encrypted = true;
    return conf;
}

void
begin_reader_with(const struct backend_kind *kind)
{
    struct reader_args args = { .kind = kind,
        .backend = { .name = "primary", .place = reader_place } };

    args.catalog = catalog;
    args.conf = reader_conf = configure();
    router_inbox = inbox_open("router");
    journal_inbox = inbox_open("journal");
    the_reader = actor_start(&reader_actor, "reader", &args, &reader_report);
    check(the_reader);
    reader_mouth = zsock_new_push(">inproc://knarr/reader");
    check(reader_mouth);
}

void
begin_reader(void)
{
    strcpy(reader_place, "/tmp/knarr-reader-XXXXXX");
    check(mkdtemp(reader_place));
    make_tree();
    begin_reader_with(backend_kind_find("local"));
}

void
end_reader(void)
{
    envelope_close(&received);
    actor_stop(&the_reader);
    conf_free(&reader_conf);
    catalog_close(&catalog);
    zsock_destroy(&reader_mouth);
    inbox_close(&router_inbox);
    inbox_close(&journal_inbox);
    run_in_place("rm -rf '%s'%s", "");
}

/* ---- requests -------------------------------------------------------------------------------- */

void
send_to_reader(const struct message *message)
{
    check(message_send(zsock_resolve(reader_mouth), view_of(""), message, NULL));
}

/* Meanwhile the test is a journal without backups. */
const struct message *
receive_from(struct inbox *inbox)
{
    envelope_close(&received);
    for (int i = 0; i < TIMEOUT_MS && !received; i++) {
        struct envelope *asked = inbox == journal_inbox ? NULL : inbox_wait(journal_inbox, -1, 0);

        if (asked)
            send_to_reader(&(struct message){ .tag = LOCATED,
                .located.ticket = envelope_message(asked)->locate.ticket });
        envelope_close(&asked);
        received = inbox_wait(inbox, -1, 1);
    }
    check(received);
    return envelope_message(received);
}

const struct message_read_response *
ask_reader(struct message_read_request what)
{
    const struct message message = { .tag = READ_REQUEST, .read_request = what };

    send_to_reader(&message);
    check(receive_from(router_inbox)->tag == READ_RESPONSE);
    check(envelope_message(received)->read_response.request == what.request);
    return &envelope_message(received)->read_response;
}

struct message_read_request
list(const char *path, uint64_t depth)
{
    return (
        struct message_read_request){ .kind = READER_LIST, .path = view_of(path), .depth = depth };
}

struct message_read_request
glob(const char *path, const char *pattern)
{
    return (struct message_read_request){ .kind = READER_GLOB,
        .path = view_of(path),
        .pattern = view_of(pattern) };
}

struct message_read_request
grep(const char *path, const char *pattern)
{
    return (struct message_read_request){ .kind = READER_GREP,
        .path = view_of(path),
        .pattern = view_of(pattern) };
}

struct message_read_request
bytes(const char *path, uint64_t offset, uint64_t length)
{
    return (struct message_read_request){ .kind = READER_READ,
        .path = view_of(path),
        .offset = offset,
        .limit = length };
}

char gathered[1 << 20];

/* "viking://resources/" is left out. */
static void
gather(const char *name_format, struct view name)
{
    static const char common[] = "viking://resources/";
    size_t used = strlen(gathered);

    if (name.length >= sizeof common - 1 && memcmp(name.at, common, sizeof common - 1) == 0)
        name = (struct view){ name.at + sizeof common - 1, name.length - (sizeof common - 1) };
    snprintf(gathered + used, sizeof gathered - used, name_format, VIEW(name));
}

/* Gather every message in the body as text. Returns the number of messages. */
uint64_t
gather_body(void)
{
    struct view rest = body_view(envelope_body(received));
    struct message message;
    uint64_t count = 0;
    char format[64];

    for (; message_next(&rest, &message); count++) {
        switch (message.tag) {
        case ENTRY:
            gather(message.entry.is_directory ? "%.*s/ " : "%.*s ", message.entry.uri);
            break;
        case MATCH:
            snprintf(format, sizeof format, "%%.*s:%" PRIu64 " ", message.match.line);
            gather(format, message.match.uri);
            break;
        default: check(message.tag == ENTRY);
        }
    }
    check(rest.length == 0);
    return count;
}

/* Read all pages, with at most `limit` items per page. */
const char *
all_pages(struct message_read_request what, uint64_t limit)
{
    char *after = memory_print("%s", "");
    const struct message_read_response *read_response;

    gathered[0] = '\0';
    what.limit = limit;
    do {
        what.after = view_of(after);
        read_response = ask_reader(what);
        check(read_response->outcome == DONE);
        check(
            gather_body() == read_response->count && (limit == 0 || read_response->count <= limit));
        free(after);
        after = view_dup(read_response->next);
        check(read_response->more == (after[0] != '\0'));
    } while (read_response->more);
    free(after);
    return gathered;
}

bool
gives(struct message_read_request what, const char *expected)
{
    for (uint64_t limit = 0; limit < 4; limit++)
        if (strcmp(all_pages(what, limit), expected) != 0) {
            fprintf(stderr, "by %" PRIu64 ": %s\n", limit, gathered);
            return false;
        }
    return true;
}

bool
is_refused(struct message_read_request what, enum cause cause)
{
    const struct message_read_response *read_response = ask_reader(what);

    return read_response->outcome == REFUSED && read_response->cause == cause &&
        read_response->reason.length > 0;
}
