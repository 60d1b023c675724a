/*
 * export_files - finds the files of the primary that OpenViking cannot read, by their headers.
 *
 * The server converts the files of clients.  The server never changes OpenViking's own files in
 * /_system, so the export writes such a file again, with the current key.
 */

#include "cli/commands/openviking/export.h"

#include "actors/server/places/identity.h"
#include "actors/verifier/proxy.h"
#include "backends/shorthand.h"
#include "base/crypto/cipher.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/uri.h"
#include "base/names/utf8.h"
#include "cli/output/text.h"
#include "cli/setup/safeguards.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define SYSTEM "/_system"
#define APPLY                                                                      \
    "start knarr, and run `" CMD "knarr config apply --wait" CMD_END "` and `" CMD \
    "knarr wait" CMD_END "`"

enum { SYSTEM_FILE_BYTES_MAX = 64 << 20 };

enum flaw { NO_FLAW, SEGMENTS, RETIRED_KEY, OTHER_FORM, NO_KEY, NOT_UTF8, PLACEHOLDER, FLAWS };

static const struct {
    const char *text, *remedy;
} flaws[FLAWS] = {
    [SEGMENTS] = { "is encrypted in segments",
        "set \"envelope\": \"v1\" in storage.agfs.knarr, " APPLY },
    [RETIRED_KEY] = { "is encrypted with a retired key", APPLY },
    [OTHER_FORM] = { "is not stored as encryption.enabled says",
        "set \"legacy_plaintext\": \"allow\" in storage.agfs.knarr, " APPLY },
    [NO_KEY] = { "is damaged, or its key is missing",
        "put the key back, or replace or remove the file" },
    [NOT_UTF8] = { "has a name that is not UTF-8",
        "start knarr, and rename it with `" CMD "knarr mv" CMD_END "`" },
    [PLACEHOLDER] = { "is only a placeholder",
        "start knarr, add its folder again with --copy, and run `" CMD "knarr wait" CMD_END "`" },
};

struct search {
    const struct conf *conf;
    const struct metafile_home *primary;
    const struct backend_kind *kind; /* shows the stored bytes */
    struct backend *stored;
    const char *directory;
    uint64_t counts[FLAWS], total;
    enum outcome outcome;
    struct report *report;
};

void
export_print_file(const char *path, const char *flaw)
{
    char uri[URI_BYTES_MAX + 1];

    text_print(stderr, path_to_uri(view_of(path), uri) ? uri : path);
    fprintf(stderr, " %s\n", flaw);
}

static enum flaw
flaw_of_header(const struct conf *conf, const char *path, struct view header)
{
    const bool is_encrypted = header.length == CIPHER_HEADER && cipher_is_encrypted(header);
    struct report ignored;
    struct file_key key;
    enum flaw flaw;

    if (is_encrypted != conf->encrypts)
        return OTHER_FORM;
    if (!is_encrypted)
        return NO_FLAW;
    if (file_key_unwrap(conf->keys, path, header.at, &key, &ignored) != DONE)
        return NO_KEY;
    flaw = key.layout == LAYOUT_SEGMENTS ? SEGMENTS : key.root > 0 ? RETIRED_KEY : NO_FLAW;
    file_key_erase(&key);
    return flaw;
}

static bool
write_again(const struct search *self, const char *name)
{
    struct metafile_home home = *self->primary;
    const struct metafile file = { &home, self->directory, name };
    struct report ignored;
    size_t length;
    char *text = NULL;
    bool is_written;

    home.encrypted.allows_other = true;
    is_written = metafile_read(&file, SYSTEM_FILE_BYTES_MAX, &text, &length, &ignored) == DONE &&
        metafile_put(&file, (struct view){ text, length }, &ignored) == DONE;
    free(text);
    return is_written;
}

static enum flaw
flaw_of_file(struct search *self, const char *path, const char *name)
{
    const bool is_system = path_is_under(view_of(path), view_of(SYSTEM));
    char header[CIPHER_HEADER];
    struct reading reading = { .path = path,
        .into = header,
        .length = sizeof header,
        .shows_damage = true };
    enum export_action action;
    enum flaw flaw;

    if (!self->conf->keys && !is_system)
        return NO_FLAW;
    self->outcome = backend_read(self->kind, self->stored, &reading, self->report);
    if (self->outcome != DONE || reading.got == 0)
        return NO_FLAW;
    flaw = flaw_of_header(self->conf, path, (struct view){ header, reading.got });
    action = safeguard_export((struct export_facts){ .is_readable = flaw == NO_FLAW,
        .is_system = is_system,
        .has_keys = self->conf->keys });
    return action == EXPORT_REWRITE && write_again(self, name) ? NO_FLAW : flaw;
}

static void
count(struct search *self, const char *path, enum flaw flaw)
{
    if (flaw == NO_FLAW)
        return;
    self->counts[flaw]++;
    if (self->total++ < EXPORT_NAMES_MAX)
        export_print_file(path, flaws[flaw].text);
}

static void search_in(struct search *, const char *directory);

static bool
on_listed(void *context, const char *name, const struct entry *entry)
{
    struct search *self = context;
    const bool is_at_root = !self->directory[1];
    char *path = memory_print("%s/%s", is_at_root ? "" : self->directory, name);

    if (strcmp(path, SYSTEM) == 0 ||
        (!name_is_internal(view_of(name), is_at_root) && !path_flaw(view_of(path)))) {
        if (!utf8_is_valid(view_of(name)))
            count(self, path, NOT_UTF8);
        if (entry->is_directory)
            search_in(self, path);
        else if (entry->is_placeholder)
            count(self, path, PLACEHOLDER);
        else if (!is_at_root) /* such a file belongs to no account */
            count(self, path, flaw_of_file(self, path, name));
    }
    free(path);
    return self->outcome == DONE;
}

static void
search_in(struct search *self, const char *directory)
{
    const char *above = self->directory;
    struct report report;
    enum outcome outcome;

    self->directory = directory;
    outcome = backend_each(self->kind, self->stored, directory, on_listed, self, &report);
    self->directory = above;
    if (outcome != DONE && self->outcome == DONE) {
        self->outcome = outcome;
        *self->report = report;
    }
}

enum outcome
export_check_files(const struct conf *conf, const struct metafile_home *primary,
    struct report *report)
{
    struct search self = { .conf = conf,
        .primary = primary,
        .kind = place_kind(conf->primary.kind),
        .report = report };

    self.outcome = place_open_reader(conf, &conf->primary, self.kind, &self.stored, report);
    if (self.outcome != DONE)
        return self.outcome;
    search_in(&self, "/");
    self.kind->close(&self.stored);
    if (self.outcome != DONE || self.total == 0)
        return self.outcome;
    for (enum flaw flaw = NO_FLAW + 1; flaw < FLAWS; flaw++)
        if (self.counts[flaw] > 0)
            text_advice(stderr, "For a file that %s: %s.", flaws[flaw].text, flaws[flaw].remedy);
    return report_set(report, REFUSED, CAUSE_INVALID_OPERATION,
        "OpenViking cannot read %" PRIu64
        " files. Follow the steps above, stop knarr, and run `" CMD
        "knarr openviking export" CMD_END "` again",
        self.total);
}
