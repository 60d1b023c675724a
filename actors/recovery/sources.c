/*
 * sources - opens everything that may offer rows or content, and reads the backups. If one fails, we
 * report it and go on without it. sources_catalog.c adds what is left of the workspace.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/backup/backup.h"
#include "actors/encryption/form.h"
#include "actors/encryption/mac.h"
#include "actors/manifest/intake.h"
#include "actors/policy/rules.h"
#include "actors/recovery/decide.h"
#include "actors/recovery/kit_search.h"
#include "base/bucket/escaping.h"
#include "base/health/remedy.h"
#include "base/names/uri.h"

#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

#define SEQ_MAX (UINT64_C(1) << 61) /* only a hostile place has a higher number */

enum {
    FIRST_ANSWER_MS = 10000,
    SILENCE_MS = 30000,
    BUCKET_SILENCE_MS = 300000, /* the backend may need several attempts */
    RECONNECT_MS = 12000,       /* for a worker to notice a new server, and to connect */
    BACKOFF_MS = 200,
};

/* ---- opening ------------------------------------------------------------------------------- */

static bool
is_far(const struct conf_backend *backup)
{
    return !(place_kind(backup->kind)->traits & HAS_NO_NETWORK);
}

static bool
has_manifest(const struct conf_backend *backup)
{
    return backup->receives && !backup->is_standby &&
        (place_kind(backup->kind)->traits & IS_PERSISTENT);
}

static void
add_backup(struct recovery_run *self, const struct conf_backend *backup)
{
    struct recovery_source *source = &self->sources[self->source_count++];
    char name[MAILBOX_NAME_BYTES];
    struct report ignored;

    assert(self->source_count <= SOURCE_BACKUPS + BACKUPS_MAX);
    source->name = backup->name;
    source->backup = backup;
    source->answers = true;
    source->route = (struct proxy_route){ .host = self->host,
        .backup = backup->serial,
        .for_recovery = true,
        .is_far = is_far(backup),
        .is_unassigned = !self->is_beside_server,
        .silence_ms = self->is_beside_server ? SILENCE_MS : FIRST_ANSWER_MS };
    strcpy(source->route.mailbox, backup_mailbox(backup, name));
    source->place.kind = &proxy_kind;
    proxy_kind.open(&source->place.backend,
        &(struct backend_args){ .name = backup->name,
            .route = &source->route,
            .pool = host_pool(self->host) },
        &ignored);
}

static enum outcome
open_redone(struct recovery_source *source, const char *directory, struct report *report)
{
    source->redone.kind = backend_kind_find("local");
    return source->redone.kind->open(&source->redone.backend,
        &(struct backend_args){ .name = source->name, .place = directory, .is_reader = true },
        report);
}

/*
 * Open the backups as sources: first the named one, then the disks, then those across a network. A
 * drill with a name tests that backup alone, because the others would hide what it lacks.
 */
enum outcome
sources_open(struct recovery_run *self, struct view preferred, struct report *report)
{
    const struct conf_backend *const all = self->conf->backups,
                                     *end = all + self->conf->backup_count;
    const char *redone = self->destination ? self->destination->redone_directory
        : self->kit_search                 ? self->kit_search->redone_directory
                                           : NULL;

    self->sources[SOURCE_PRIMARY].name = "primary";
    self->sources[SOURCE_JOURNAL].name = "journal";
    self->source_count = SOURCE_BACKUPS;
    for (const struct conf_backend *backup = all; backup < end; backup++)
        if (view_is(preferred, backup->name) && !backup->is_standby) /* which has no manifest */
            add_backup(self, backup);
    self->named = self->source_count > SOURCE_BACKUPS ? &self->sources[SOURCE_BACKUPS] : NULL;
    if (preferred.length > 0 && !self->named)
        return report_set(report, REFUSED, CAUSE_INVALID_ARGUMENT,
            "there is no backup '%.*s' in %.200s. Without a name, all backups are read",
            VIEW(preferred), self->conf->file);
    if (run_drills_one_backup(self))
        return DONE;
    for (const struct conf_backend *backup = all; backup < end; backup++)
        if (has_manifest(backup) && !view_is(preferred, backup->name) && !is_far(backup))
            add_backup(self, backup);
    for (const struct conf_backend *backup = all; backup < end; backup++)
        if (has_manifest(backup) && !view_is(preferred, backup->name) && is_far(backup))
            add_backup(self, backup);
    return self->named && redone ? open_redone(&self->sources[SOURCE_BACKUPS], redone, report)
                                 : DONE;
}

void
sources_close(struct recovery_run *self)
{
    for (struct recovery_source *source = self->sources;
         source < self->sources + self->source_count; source++) {
        manifest_close(&source->manifest);
        manifest_close(&source->history);
        bytes_free(&source->kit.sealed);
        bytes_free(&source->folder_file);
        if (source->place.backend)
            source->place.kind->close(&source->place.backend);
        if (source->redone.backend)
            source->redone.kind->close(&source->redone.backend);
    }
}

/*
 * Read a file from a bucket that was downloaded to a disk. Each part of its path may be spelled
 * either way:
 *
 *     1. The download has the escaped names of the bucket.
 *     2. The first server that uses it begins to give files and directories their real names.
 *     3. It crashes halfway, so a directory with its real name may hold files with escaped ones.
 *
 * Test: a_downloaded_bucket_gives_its_files_while_only_some_names_are_escaped, in
 * recover_rules_story.py.
 */
static enum outcome
read_escaped(const struct recovery_source *source, struct fiber *fiber, struct reading *reading,
    struct report *report)
{
    const struct blocking place = source_place(source, fiber);
    const char *const path = reading->path;
    char *found = memory_print("%s", "");
    enum outcome outcome;

    for (struct view rest = view_of(path), part; path_next(&rest, &part);) {
        char *name = view_dup(part), *key = escaping_write(source->marker.escaped, name);
        char *next = memory_print("%s/%s", found, key);

        if (strcmp(key, name) != 0 &&
            blocking_lookup(place, &(struct lookup){ .path = next }, report) == REFUSED) {
            free(next);
            next = memory_print("%s/%s", found, name);
        }
        free(found);
        free(name);
        free(key);
        found = next;
    }
    reading->path = found;
    outcome = blocking_read(place, reading, report);
    reading->path = path;
    free(found);
    return outcome;
}

enum outcome
source_read_stored(const struct recovery_source *source, struct fiber *fiber,
    struct reading *reading, struct report *report)
{
    if (source->redone.backend && blocking_read(source->redone, reading, report) == DONE)
        return DONE;
    if (source->backup && !source->backup->bucket && source->marker.escaped[0])
        return read_escaped(source, fiber, reading, report);
    return blocking_read(source_place(source, fiber), reading, report);
}

static bool
lacks_marker(const char *directory)
{
    char *path = memory_print("%s" PLACE_MARKER, directory);
    const bool lacks = access(path, F_OK) != 0 && errno == ENOENT;

    free(path);
    return lacks;
}

/*
 * Return true if a drill excuses the backup as a travelling disk. One that is present and fails has
 * no excuse.
 */
static bool
is_away(const struct recovery_run *self, const struct recovery_source *source, enum cause cause)
{
    struct view rest = bytes_view(&self->disk_keys);
    bool may_be_away = false;

    for (struct message m; message_next(&rest, &m) && m.tag == DISK_KEY;)
        may_be_away |= m.disk_key.may_be_away && view_is(m.disk_key.backup, source->name);
    if (!may_be_away || source == self->named || source->has_rows || source->backup->bucket)
        return false;
    return backup_has_worker(source->backup)
        ? cause == CAUSE_NETWORK || cause == CAUSE_TIMEOUT || cause == CAUSE_NOT_FOUND
        : lacks_marker(source->backup->place);
}

/* Stop asking a backup, and warn once. We do not look at a disk that hangs, or was left out. */
static void
give_up(struct recovery_run *self, struct recovery_source *source, const struct report *failure)
{
    struct report owner;
    const bool has_other_owner = self->destination && !is_far(source->backup) &&
        failure->cause != CAUSE_TIMEOUT && failure->cause != CAUSE_CONFIG &&
        recovery_check_owner(source->backup->place, false, &owner) != DONE;
    const struct report *why = has_other_owner ? &owner : failure;
    const size_t length = strlen(source->name);
    const bool has_name = strncmp(why->text, source->name, length) == 0 &&
        view_begins(view_of(why->text + length), ": ");
    const bool may_be_lost = self->destination &&
        (self->destination->pauses_others || self->destination->is_in_place) &&
        source != self->named && !source->has_rows;
    char *text = memory_print("backup '%s' %s: %s", source->name,
        source->has_rows ? "stopped answering" : "was not seen",
        why->text + (has_name ? length + 2 : 0));

    if (source->answers && is_away(self, source, why->cause))
        summary_note(self, NOTE_AWAY, NULL, source->name);
    else if (source->answers)
        summary_note(self, may_be_lost ? NOTE_UNSEEN : NOTE_BACKUP, NULL, text);
    free(text);
    source->answers = false;
}

/* Return true if the backup has answered before, or if its worker may not have found us yet. */
static bool
may_reconnect(const struct recovery_run *self, const struct recovery_source *source)
{
    return source->has_rows || (!self->is_beside_server && backup_has_worker(source->backup));
}

bool
source_await_retry(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber,
    uint64_t *until_ms, const struct report *why)
{
    if (!source->backup || (why->cause != CAUSE_NETWORK && why->cause != CAUSE_TIMEOUT))
        return false;
    if (*until_ms == 0)
        *until_ms = clock_ms() + RECONNECT_MS;
    if (why->cause == CAUSE_TIMEOUT || clock_ms() >= *until_ms || !may_reconnect(self, source))
        give_up(self, source, why);
    return source->answers &&
        pool_wait(&(struct waiter){ .pool = host_pool(self->host), .fiber = fiber },
            clock_ms() + BACKOFF_MS);
}

/* ---- rows ---------------------------------------------------------------------------------- */

/*
 * Return true if the source may have encrypted files, whose rows have keyed hashes. While plain
 * files are allowed, any backup may have both kinds: its conversion, in either direction, can take
 * days.
 */
static bool
may_be_encrypted(const struct recovery_run *self, const struct recovery_source *source)
{
    const struct conf *conf = self->conf;

    return source->backup && (source->backup->is_encrypted || (conf->keys && conf->allows_plain));
}

/*
 * Add a row to the inventory, unless it is invalid. If there is a root key, we convert the row to
 * its keyed form, so that the temporary file holds no plain secret and equal content has the same
 * hash in all sources. A hash that may be keyed already stays as it is.
 */
void
source_add_row(struct recovery_run *self, struct recovery_source *source, struct message_item row,
    enum row_role role, enum presence presence, const char *at)
{
    const struct form form = form_keyed(self->conf);
    struct fingerprint version = { .size = row.size };
    struct attributes attributes;
    char *path;

    assert(presence != COPY_RECORDED || source->backup); /* only a manifest records a copy */
    if (presence == COPY_RECORDED && source->is_rewound) /* a copy exists only now, or only then */
        presence = COPY_POSSIBLE;
    if (path_flaw(row.path) || row.path.length == 1 || row.seq > SEQ_MAX)
        return;
    path = view_dup(row.path);
    content_hash_from(version.hash, row.hash);
    if (!may_be_encrypted(self, source))
        form_hash(&form, path, &version);
    form_attributes(&form, path, row.attributes, &attributes);
    row_rehash(&row, content_hash_view(version.hash));
    row_take_attributes(&row, attributes_view(&attributes));
    if (row.kind == NO_ROW || path_is_internal(row.path))
        role = ROLE_NONE;
    if (role != ROLE_NONE && role != ROLE_EARLIER && row.seq > source->highest)
        source->highest = row.seq;
    if (role != ROLE_NONE && role != ROLE_EARLIER && run_time(self))
        role = ROLE_UNDONE;
    inventory_add_row(self->inventory, (unsigned) (source - self->sources), row, role, presence,
        at);
    free(path);
}

void
source_add_earlier(struct recovery_run *self, struct recovery_source *source,
    const struct message_item *row)
{
    source_add_row(self, source, *row, ROLE_EARLIER, COPY_ABSENT, NULL);
}

/*
 * Return true if the item is only an old version. fetch_kept() can find its content in the index.
 */
static bool
is_only_history(const struct item *item, const struct message_segment *head)
{
    return item_is_history(item) && !item->row.moved && recovery_role(item, head) == ROLE_NONE;
}

static enum presence
presence_of(const struct item *item)
{
    if (item->row.origin.length == 0 && copy_has(&item->copy, item->row.hash))
        return item->row.state == ITEM_APPLIED && !item->row.holds ? COPY_RECORDED : COPY_POSSIBLE;
    return item->row.kind == PUT && !item->row.excluded ? COPY_POSSIBLE : COPY_ABSENT;
}

/* Note what it means that the source's recovery point lacks this excluded file. */
static void
note_excluded(const struct recovery_run *self, struct recovery_source *source,
    const struct message_item *row)
{
    char *path = view_dup(row->path);

    if (self->named &&
        !rules_exclusion(self->conf, source_index(self, self->named), path, row->size))
        source->excluded_seq = MAX(source->excluded_seq, row->seq);
    source->lacks_snapshot |= !row->holds && path_is_in_snapshot(row->path);
    source->lacks_ended_file |= row->until > 0;
    free(path);
}

/* In a versioned bucket, add the object version of a copy as possible content for its path. */
static void
add_old_object(struct recovery_run *self, struct recovery_source *source, const struct item *item)
{
    char *replaced = item_replaced_version(item);
    const char *at = replaced ? replaced : item->path;
    struct version_id id;
    const char *path = object_version_split(at, &id);

    if (id.text[0])
        source_add_row(self, source,
            (struct message_item){ .path = view_of(path),
                .seq = item->copy.seq,
                .size = item->copy.stored.size,
                .mtime_ns = item->copy.mtime_ns,
                .hash = content_hash_view(item->copy.hash) },
            ROLE_NONE, COPY_POSSIBLE, at);
    free(replaced);
}

/*
 * Return the hash in its keyed form, if source_add_row() would leave it as it is, but the item's
 * copy shows that it is plain. The catalog's hashes are keyed, so this lets us find the copy of a
 * file that has been renamed since. The result may lie in `keyed`.
 */
static struct view
key_if_plain(const struct recovery_run *self, const struct item *item, struct view hash,
    struct fingerprint *keyed)
{
    const struct form form = form_keyed(self->conf);
    char *path;

    if (!self->conf->allows_plain || !copy_has(&item->copy, hash) || !copy_is_plain(&item->copy))
        return hash;
    *keyed = item->copy.stored;
    path = view_dup(item_origin(item));
    form_hash(&form, path, keyed);
    free(path);
    return content_hash_view(keyed->hash);
}

/* Add the content file of a redirected row. */
static void
add_content_file(struct recovery_run *self, struct recovery_source *source, const struct item *item)
{
    const bool is_recorded = item->row.state == ITEM_APPLIED && !item_is_history(item);
    struct message_item row = item->row;
    char *path = view_dup(row.content_path);
    struct fingerprint keyed;

    row_rehash(&row, key_if_plain(self, item, row.hash, &keyed));
    row_relocate(&row, item_origin(item));
    source_add_row(self, source, row, ROLE_NONE, is_recorded ? COPY_RECORDED : COPY_POSSIBLE, path);
    free(path);
}

/*
 * Return the role of the older copy that an item describes. No MAC covers those fields, so with
 * encryption the copy is only a place to look for content, and never a version. Otherwise:
 *
 *     1. A hostile backup puts another file at the path, and describes it as the older copy.
 *     2. It withholds the content of the real row.
 *     3. We fall back on the "older version", which the backup has chosen.
 *
 * Nor is it a version if the backup has merely found it. A power cut may have torn such a file, and
 * even left its size and time. If it is intact, its own row leads to it.
 *
 * Test: another_file_does_not_pass_as_an_older_version, in forged_story.py.
 */
static enum row_role
role_of_copy(const struct recovery_run *self, const struct item *item, enum row_role role)
{
    const bool is_version = role != ROLE_NONE && item->copy.seq < item->row.seq &&
        item->copy.label != LABEL_UNKNOWN && !mac_is_required(self->conf);

    return is_version ? ROLE_LISTED : ROLE_NONE;
}

/*
 * Add the rows of a manifest's item. Besides its own row, an item may describe an older copy that
 * still lies at the path, and the change that ended the row, which we add as a removal.
 */
static void
add_item(struct recovery_run *self, struct recovery_source *source, const struct item *item,
    const struct message_segment *head)
{
    const struct copy *copy = &item->copy;
    const enum row_role role =
        authenticate_item(self, source, item) ? recovery_role(item, head) : ROLE_NONE;
    struct message_item row = item->row;
    uint8_t hash[CONTENT_HASH_BYTES];
    char prior[PRIOR_PATH_BYTES];
    struct fingerprint keyed;

    if (item_is_valid_row(item, head) && row.seq > source->claimed_seq && row.seq <= SEQ_MAX)
        source->claimed_seq = row.seq;
    content_hash_from(hash, row.hash);
    row_rehash(&row, key_if_plain(self, item, row.hash, &keyed));
    row_relocate(&row, item_origin(item));
    if (role == ROLE_IN_POINT && row.kind == PUT && row.excluded)
        note_excluded(self, source, &row);
    source_add_row(self, source, row, role, presence_of(item),
        row.origin.length > 0 ? prior_path(hash, prior) : item->path);
    if (row.kind == PUT && row.content_path.length > 0)
        add_content_file(self, source, item);
    if (copy->exists && !copy_has(copy, item->row.hash))
        source_add_row(self, source,
            (struct message_item){ .path = row.path,
                .seq = copy->seq,
                .size = may_be_encrypted(self, source) ? SIZE_UNKNOWN : copy->stored.size,
                .mode = row.kind == PUT ? row.mode : 0600,
                .mtime_ns = copy->mtime_ns,
                .hash = key_if_plain(self, item, content_hash_view(copy->hash), &keyed),
                .excluded = true,
                .state = ITEM_APPLIED },
            role_of_copy(self, item, role), COPY_POSSIBLE, item->path);
    if (row.until > 0 && role != ROLE_NONE)
        source_add_row(self, source,
            (struct message_item){ .path = row.path, .seq = row.until, .kind = REMOVE },
            ROLE_LISTED, COPY_ABSENT, NULL);
}

/* ---- a backup ------------------------------------------------------------------------------ */

/* Read the marker of a backup. Only the named backup may lack its marker. */
static enum outcome
read_marker(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber,
    struct report *report)
{
    char text[MARKER_TEXT_BYTES];
    struct reading reading = { .path = PLACE_MARKER, .into = text, .length = sizeof text };
    const enum outcome outcome = blocking_read(source_place(source, fiber), &reading, report);
    const struct view found = { text, outcome == DONE ? reading.got : 0 };
    struct marker *marker = &source->marker;

    marker_parse(marker, found);
    if (marker_check_format(marker, source->name, report) != DONE)
        return REFUSED;
    if (marker_add_seq(source_place(source, fiber), marker, found, report) != DONE)
        return RETRY;
    if (marker->seq > SEQ_MAX ||
        (marker->run_count > 0 && marker_last_run(marker)->since > SEQ_MAX))
        marker_parse(marker, view_of(""));
    marker_apply_escaping(marker, source->backup->bucket);
    if (marker->workspace[0] && !marker->name[0] && !run_reads_primary(self))
        return report_set(report, REFUSED, CAUSE_CONFIG,
            "%.200s is a primary, and its list of files is out of date%s", source->backup->place,
            self->destination && self->destination->pauses_others
                ? ". If its server is lost, repeat the command with that --location before you "
                  "start a new one"
                : "");
    if (marker->id[0] ||
        (outcome != DONE && !cause_is_absent(report->cause) && report->cause != CAUSE_DAMAGED))
        return outcome;
    if (source == self->named && (run_takes_unlisted(self) || run_time(self)))
        return DONE;
    if (source != self->named && self->destination && self->destination->pauses_others)
        return report_set(report, REFUSED, CAUSE_NOT_FOUND,
            "%.200s is not a knarr backup. Is its disk mounted?", source->backup->place);
    return report_set(report, REFUSED, CAUSE_NOT_FOUND,
        "%.200s is not a knarr backup. Is its disk mounted? If files are there: " CMD
        "knarr recover --from %s --unlisted" CMD_END,
        source->backup->place, source->name);
}

/* Add the items of the index, except for those of an earlier focus, which may be NULL. */
static void
add_items(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber,
    const char *known_focus)
{
    struct manifest *manifest = &source->manifest;
    struct item_pages pages = { ITEMS_BELOW, .directory = "/" };
    struct report report;

    while (self->outcome == DONE && manifest_next_page(manifest, &pages)) {
        while (item_pages_next(&pages)) {
            if (is_only_history(&pages.item, &manifest->head) ||
                (known_focus && item_is_in_focus(&pages.item, known_focus)))
                continue;
            if (source == &self->sources[SOURCE_BACKUPS] && !known_focus)
                self->summary.done.files++; /* to show progress */
            add_item(self, source, &pages.item, &manifest->head);
            add_old_object(self, source, &pages.item);
            placeholder_add_predecessor(self, source, fiber, &pages.item);
        }
        fiber_pause(fiber);
    }
    item_pages_fini(&pages);
    if (catalog_is_broken(manifest->index, &report))
        run_check(self, RETRY, &report);
}

/* If the manifest holds plain hashes of an encrypted primary's files, we keep its index in memory. */
enum outcome
source_open_manifest(const struct recovery_run *self, const struct recovery_source *source,
    struct fiber *fiber, struct manifest *manifest, struct report *report)
{
    const bool has_secrets = self->conf->primary.is_encrypted && !source->backup->is_encrypted;

    return segments_read(source, fiber, has_secrets ? NULL : "", manifest, report);
}

/*
 * Return the tree whose items are enough for now, or NULL. With encryption we need them all, because
 * the MAC of a recovery point covers all of its files.
 */
static const char *
choose_focus(const struct recovery_run *self)
{
    const char *top = self->kit_search ? self->kit_search->path : run_scope(self);

    return top && top[0] && top[1] && !mac_is_required(self->conf) ? top : nullptr;
}

static void
widen(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber)
{
    struct manifest whole = { .filter.omits_history = source->manifest.filter.omits_history };
    const char *focus = source->manifest.filter.focus;
    struct report report;

    if (!run_check(self, source_open_manifest(self, source, fiber, &whole, &report), &report)) {
        manifest_close(&whole);
        return;
    }
    manifest_close(&source->manifest);
    source->manifest = whole;
    add_items(self, source, fiber, focus);
}

void
sources_widen(struct recovery_run *self, struct fiber *fiber)
{
    struct waiter waiter = { .pool = host_pool(self->host), .fiber = fiber };

    while (self->is_widening)
        if (!pool_wait(&waiter, clock_ms() + BACKOFF_MS))
            return;
    self->is_widening = true;
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count && self->outcome == DONE; i++) {
        struct recovery_source *source = &self->sources[i];

        if (source->answers && source->manifest.index && source->manifest.filter.focus)
            widen(self, source, fiber);
    }
    self->is_widening = false;
}

/* Add a backup's manifest to the inventory. */
static enum outcome
read_manifest(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber,
    struct report *report)
{
    struct manifest *manifest = &source->manifest;
    const struct message_segment *head = &manifest->head;
    enum outcome outcome;
    bool is_outdated;

    manifest_close(manifest);
    manifest->filter.omits_history = !run_time(self);
    manifest->filter.focus = choose_focus(self);
    outcome = source_open_manifest(self, source, fiber, manifest, report);
    /*
     * A manifest from before the place was the primary can only tell us about the past:
     *
     *     1. A backup is promoted, and clients replace its files. Its manifest stays as it was.
     *     2. It becomes a backup again, and the primary dies before the comparison has ended.
     *     3. We would take the old recovery point for real, although its files are long gone.
     *
     * Test: a_manifest_from_before_its_place_was_the_primary_is_not_believed, in
     * recover_rules_story.py.
     */
    is_outdated = !run_time(self) && head->recovery_ns > 0 &&
        marker_was_primary_after(&source->marker, head->recovery_seq);
    source->has_gap = head->series == 0 || head->recovery_seq > SEQ_MAX || is_outdated;
    if (outcome == DONE) {
        source->is_filling = !source->has_gap && head->cursor < head->since;
        source->verified_seq = 0;
        source->recovery_ns = !source->has_gap && head->recovery_ns > 0 &&
                !source_is_narrow(source) && authenticate_point(self, source, fiber)
            ? head->recovery_ns
            : 0;
        source->highest = source->recovery_seq = source->recovery_ns ? head->recovery_seq : 0;
        source->folder_ns = head->folder_ns;
        /*
         * The marker lags, and a removal may leave no row. But the server will count it, and would
         * take the backup to be ahead of this recovery: see inspect_place() in claim.c.
         */
        if (manifest->removed_seq <= SEQ_MAX)
            source->marker.seq = MAX(source->marker.seq, manifest->removed_seq);
    }
    if (outcome == DONE && !is_outdated && manifest->filter.omitted_seq <= SEQ_MAX)
        source->highest = MAX(source->highest, manifest->filter.omitted_seq);
    if (outcome == DONE && !is_outdated)
        add_items(self, source, fiber, nullptr);
    else
        manifest->filter.focus = nullptr; /* there is nothing to widen */
    if (outcome != DONE)
        manifest_close(manifest);
    if (outcome != DONE && report->cause == CAUSE_ARCHIVED)
        return report_set(report, REFUSED, CAUSE_ARCHIVED,
            "its manifest is archived. Retrieve the objects below %.200s" MANIFEST_DIRECTORY
            "/ with the service's RestoreObject, then repeat the command",
            source->backup->place);
    return outcome;
}

static bool
has_intake_log(const struct recovery_source *source, struct fiber *fiber)
{
    struct report ignored;

    return blocking_lookup(source_place(source, fiber), &(struct lookup){ .path = "/" INTAKE_NAME },
               &ignored) == DONE;
}

/*
 * Warn if the manifest is missing, or if changes are still in the intake log. The backup's actor
 * has replayed that log by now, unless the disk is read-only.
 */
static void
warn_of_gaps(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber)
{
    struct report unread = { CAUSE_NONE, "" };

    if (source->has_gap && !run_takes_unlisted(self))
        summary_warn(self, "the manifest of '%s' is %s", source->name,
            source->marker.demoted_seq > 0 ? "not written yet, because it has just been the primary"
                                           : "missing or damaged");
    if (self->is_beside_server || source->backup->is_read_only || !has_intake_log(source, fiber))
        return;
    if (!backup_has_worker(source->backup) && intake_is_flushed(source->backup->place, &unread))
        return;
    source->has_unread_log = true;
    summary_warn(self, "the last changes of '%s' may be only in its log " INTAKE_NAME ": %s",
        source->name,
        unread.cause == CAUSE_UNSUPPORTED ? unread.text
                                          : "make the backup writable, and repeat the command");
}

/*
 * Check the guard, because with a wrong key every file would look damaged. With --at we only note a
 * refusal, and earlier.c decides.
 */
static enum outcome
check_guard(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber,
    struct report *report)
{
    const enum outcome outcome = form_check_guard(self->conf, source_index(self, source),
        source_place(source, fiber), report);

    if (outcome == DONE || !run_time(self))
        return outcome;
    source->guard_refusal = *report;
    return DONE;
}

/*
 * Read a versioned bucket again as it was at the earlier time, because an intruder may have forged
 * its manifest since. We use the present manifest only to learn whether the bucket was lagging, and
 * which changes the recovery undoes.
 */
static enum outcome
rewind_bucket(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber,
    struct report *report)
{
    const struct history_span present = source->manifest.index
        ? earlier_span(self, source)
        : (struct history_span){ .reached_ns = 0 };
    const struct marker marker = source->marker;
    const uint64_t highest = source->highest;
    enum outcome outcome;

    source->backup->bucket->as_of_ns = run_time(self)->at_ns;
    outcome = read_marker(self, source, fiber, report);
    if (outcome == DONE)
        outcome = read_manifest(self, source, fiber, report);
    if (present.point.seq == source->recovery_seq)
        source->idle_until_ns =
            present.next_point.seq == present.point.seq ? present.reached_ns : present.point.end_ns;
    if (strcmp(marker.id, source->marker.id) == 0 &&
        strcmp(marker.workspace, source->marker.workspace) == 0) {
        source->marker = marker;
        source->highest = MAX(source->highest, highest);
    }
    return outcome;
}

enum outcome
source_reach(struct recovery_run *self, struct recovery_source *source, struct fiber *fiber,
    struct report *report)
{
    uint64_t until_ms = 0;
    enum outcome outcome;

    if (self->destination && (self->destination->without >> source_index(self, source) & 1))
        return report_set(report, REFUSED, CAUSE_CONFIG, "you have left it out");
    if (self->worker_failure && backup_has_worker(source->backup))
        return report_set(report, REFUSED, CAUSE_CONFIG, "%s", self->worker_failure);
    do
        outcome = read_marker(self, source, fiber, report);
    while (outcome != DONE && source_await_retry(self, source, fiber, &until_ms, report));
    source->route.silence_ms = source->backup->bucket ? BUCKET_SILENCE_MS : SILENCE_MS;
    return outcome;
}

enum outcome
source_load(struct fiber *fiber, void *run, void *arg, struct report *report)
{
    struct recovery_run *self = run;
    struct recovery_source *source = arg;
    enum outcome outcome;

    source->has_rows = false;
    source->is_rewound = source == self->named && run_time(self) && self->destination->can_rewind;
    outcome = source_reach(self, source, fiber, report);
    if (outcome == DONE)
        outcome = check_guard(self, source, fiber, report);
    if (outcome == DONE && !run_reads_primary(self))
        outcome = read_manifest(self, source, fiber, report);
    if (outcome == DONE && self->destination && !run_reads_primary(self))
        alarms_read(self, source, fiber);
    if (source->is_rewound)
        outcome = rewind_bucket(self, source, fiber, report);
    source->has_rows = outcome == DONE;
    if (outcome != DONE)
        give_up(self, source, report);
    else if (!self->is_recheck)
        warn_of_gaps(self, source, fiber);
    return DONE;
}
