/*
 * attempt - remembers what an unfinished recovery has written, so that the next one may replace it.
 *
 * An ov.conf on this machine wins over the kit. That must not hold for one that we have written:
 *
 *     1. The files do not fit, or the backup with the newest settings is not connected.
 *     2. The operator repeats the command with --dir, or after connecting that backup.
 *     3. The ov.conf of the first attempt would refuse the directory, or hide the newer settings.
 *
 * So a record lies beside ov.conf until a recovery succeeds. It has the options of the attempt, and
 * a hash for each file that it has created. A file that the operator has edited is hers, and so are
 * all files once she has started the server.
 *
 * The record is a JSON object, in which we ignore and keep the fields that we do not know.
 */
#include "cli/commands/recover/recover_internal.h"

#include "actors/catalog/catalog.h"
#include "actors/journal/notes.h"
#include "actors/server/places/workspace.h"
#include "base/disk.h"
#include "base/hex.h"

#include <fcntl.h>
#include <unistd.h>

struct file_id {
    char text[2 * CONTENT_HASH_BYTES + 1];
};

static struct file_id
identify(const char *path, const char *text)
{
    char *both = memory_print("%s\n%s", path, text);
    uint8_t hash[CONTENT_HASH_BYTES];
    struct file_id id = { "" };

    content_hash_of(view_of(both), hash);
    hex_write(id.text, hash, sizeof hash);
    free(both);
    return id;
}

static json_t *
member(const struct recovery *self, const char *name)
{
    return json_object_get(self->attempt.record, name);
}

uint64_t
attempt_kit_ns(const struct recovery *self)
{
    return (uint64_t) json_integer_value(member(self, "kit_ns"));
}

const char *
attempt_survivor(const struct recovery *self)
{
    return json_string_value(member(self, "survivor"));
}

/* ---- the earlier attempt ------------------------------------------------------------------- */

static bool
has_served(const struct recovery *self, const struct conf *conf)
{
    struct catalog *catalog = workspace_read_catalog(conf->workspace);
    const bool has = catalog && catalog_checkpoint_seq(catalog) > 0 &&
        journal_passed_seq(catalog) == 0 && !machine_is_stranger(self, catalog);

    catalog_close(&catalog);
    return has;
}

static void
inherit_options(struct recovery *self)
{
    if (!self->draft.directory && json_is_string(member(self, "dir")))
        self->draft.directory = memory_print("%s", json_string_value(member(self, "dir")));
    if (self->draft.port < 0 && json_is_integer(member(self, "port")))
        self->draft.port = (int) json_integer_value(member(self, "port"));
}

/*
 * Return true if that attempt had a backup of another server. Its ov.conf may seem to name our
 * backup, because the operator has swapped the disks, and we would mix the files of both.
 * Test: an_attempt_with_the_wrong_disk_is_not_continued, in recover_sweep_story.py.
 */
static bool
had_other_server(const struct recovery *self, const char *workspace_id)
{
    const char *wanted = self->place.marker.workspace;

    return workspace_id && workspace_id[0] && wanted[0] && strcmp(workspace_id, wanted) != 0;
}

void
attempt_load(struct recovery *self)
{
    char *path = memory_print("%s" ATTEMPT_ENDING, self->file);
    struct conf *present = settings_load(self->file);
    const char *workspace_id;
    bool has_written;

    attempt_fini(&self->attempt);
    if (present && has_served(self, present))
        attempt_end(self); /* after this recovery, the catalog would no longer show it */
    self->attempt.record = self->probe ? json_load_file(path, 0, NULL) : NULL;
    workspace_id = json_string_value(member(self, "workspace"));
    has_written =
        present && json_object_get(member(self, "files"), identify(self->file, present->text).text);
    self->attempt.is_foreign = has_written && had_other_server(self, workspace_id);
    if (!workspace_id || strcmp(workspace_id, self->place.marker.workspace) != 0) {
        attempt_fini(&self->attempt);
    } else if (has_written) {
        self->attempt.conf = conf_hold(present);
        inherit_options(self);
    }
    self->attempt.has_dir = self->draft.directory != NULL;
    self->attempt.port = self->draft.port;
    conf_free(&present);
    free(path);
}

static void
remove_if_unchanged(const char *path, const char *id)
{
    char *directory = view_dup(path_parent(view_of(path))), *text = memory_new(KIT_BYTES_MAX + 1);
    const char *name = path_name(view_of(path)).at;
    struct report ignored;
    struct pinned parent;
    const int fd = pinned_open(&parent, directory, &ignored) == DONE
        ? disk->openat(parent.fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0)
        : -1;

    if (fd >= 0 && disk_read_all(fd, text, KIT_BYTES_MAX, 0) >= 0 &&
        strcmp(identify(path, text).text, id) == 0)
        disk->unlinkat(parent.fd, name, 0);
    if (fd >= 0)
        disk->close(fd);
    pinned_close(&parent, DONE, &ignored);
    free(directory);
    free(text);
}

void
attempt_remove_files(const struct recovery *self)
{
    const char *id;
    json_t *path;

    json_object_foreach(member(self, "files"), id, path)
    {
        if (json_is_string(path) && strcmp(json_string_value(path), self->file) != 0)
            remove_if_unchanged(json_string_value(path), id);
    }
}

/* ---- this attempt -------------------------------------------------------------------------- */

void
attempt_note_file(struct recovery *self, const char *path, const char *text)
{
    if (self->keeps_file)
        return;
    if (!self->attempt.record)
        self->attempt.record = json_pack("{s{}}", "files");
    json_object_set_new(member(self, "files"), identify(path, text).text, json_string(path));
}

enum outcome
attempt_save(struct recovery *self, const char *settings)
{
    char *path = memory_print("%s" ATTEMPT_ENDING, self->file), *text;
    enum outcome outcome;

    attempt_note_file(self, self->file, settings);
    json_object_update_new(self->attempt.record,
        json_pack("{ss sI ss? si}", "workspace", self->place.marker.workspace, "kit_ns",
            (json_int_t) self->kit.read_ns, "dir",
            self->attempt.has_dir ? self->conf->workspace : NULL, "port", self->attempt.port));
    json_object_del(self->attempt.record, "survivor");
    if (self->extended || recovery_has_primary(self))
        json_object_set_new(self->attempt.record, "survivor",
            json_string(self->extended ? self->extended->text : settings));
    text = json_dumps(self->attempt.record, JSON_INDENT(2));
    outcome = places_exists(path)
        ? conf_replace(path, text, &self->report)
        : files_create(self, path, text, 0600, self->is_service ? OWNER_UNCHANGED : self->owner);
    free(path);
    free(text);
    return outcome;
}

void
attempt_end(const struct recovery *self)
{
    char *path = memory_print("%s" ATTEMPT_ENDING, self->file);

    disk->unlinkat(AT_FDCWD, path, 0);
    free(path);
}

void
attempt_fini(struct earlier_attempt *self)
{
    json_decref(self->record);
    self->record = NULL;
    conf_free(&self->conf);
}
