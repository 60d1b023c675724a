/*
 * All threads share the owner's connection, because only that connection sees the open transaction.
 * A second connection would need a commit for each answered change, and only a checkpoint may
 * commit. Each thread holds the lock for one short statement.
 *
 * The lock alone is not enough, because the owner commits without it. A thread must also wait for the
 * end of `is_exclusive`, or two threads use SQLite's cache at once, which can damage the file.
 */

#include "actors/catalog/files.h"

#include "actors/catalog/catalog_internal.h"
#include "base/clock.h"
#include "base/mtime.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

enum {
    STEPS_MAX = 4 * CHILDREN_MAX, /* rows for one lock, tombstones included */
    WAIT_MS = 2,                  /* of the thread, before the job pauses */
    ROOT_MODE = 0755,
};

/* The columns of SHOWN. */
enum {
    PATH,
    KIND,
    POSITION,
    SIZE,
    MTIME,
    CHANGED,
    PERMISSIONS,
    UNCERTAIN,
    HASH,
    ATTRIBUTES,
    IS_PLACEHOLDER,
    STORED_POSITION,
    CONTENT_ID,
    ETAG,
    CHECKED
};

/* ---- the owner ------------------------------------------------------------------------------ */

static void
lock(struct sharing *self)
{
    mutex_lock(&self->turnstile);
    mutex_lock(&self->lock);
    mutex_unlock(&self->turnstile);
}

void
catalog_lock(struct catalog *self)
{
    if (self->locks++ == 0)
        lock(&self->sharing);
}

void
catalog_unlock(struct catalog *self)
{
    if (--self->locks == 0)
        mutex_unlock(&self->sharing.lock);
}

static void
set_exclusive(struct catalog *self, bool is_exclusive)
{
    catalog_lock(self);
    self->sharing.is_exclusive = is_exclusive;
    catalog_unlock(self);
}

void
catalog_exclude_readers(struct catalog *self)
{
    set_exclusive(self, true);
    self->locks++; /* so that the owner's statements do not take the lock */
}

void
catalog_admit_readers(struct catalog *self)
{
    self->locks--;
    set_exclusive(self, false);
    condition_wake(self->sharing.changed);
}

void
catalog_change_begin(struct catalog *self, const char *path, const char *to)
{
    catalog_lock(self);
    self->sharing.path = path;
    self->sharing.to = to;
    catalog_unlock(self);
}

void
catalog_change_end(struct catalog *self)
{
    catalog_change_begin(self, NULL, NULL);
    condition_wake(self->sharing.changed);
}

void
catalog_hide_lost(struct catalog *self, uint64_t position)
{
    catalog_lock(self);
    self->sharing.lost_position = position;
    catalog_unlock(self);
}

void
files_set_unverified(struct catalog *self, bool is_unverified)
{
    catalog_lock(self);
    self->sharing.is_unverified = is_unverified;
    catalog_unlock(self);
}

void
files_set_recovered(struct catalog *self, uint64_t recovered_ns)
{
    catalog_lock(self);
    self->sharing.recovered_ns = recovered_ns;
    catalog_unlock(self);
}

/* ---- other threads -------------------------------------------------------------------------- */

static bool
affects(const char *changed, const char *path, bool is_listed)
{
    return changed && path_overlaps(view_of(changed), view_of(path)) &&
        (is_listed || strlen(changed) <= strlen(path));
}

static bool
is_changing(const struct sharing *self, const char *path, bool is_listed)
{
    return self->is_exclusive || affects(self->path, path, is_listed) ||
        affects(self->to, path, is_listed);
}

/* Wait until no change affects the path. After DONE, the caller has the lock. */
static enum outcome
enter(struct catalog *catalog, struct fiber *fiber, const char *path, bool is_listed,
    struct report *report)
{
    struct sharing *self = &catalog->sharing;

    while (!fiber_is_cancelled(fiber)) {
        lock(self);
        if (is_changing(self, path, is_listed))
            condition_wait(self->changed, &self->lock, clock_ms() + WAIT_MS);
        if (!is_changing(self, path, is_listed))
            return DONE;
        mutex_unlock(&self->lock);
        fiber_pause(fiber);
    }
    return report_set(report, RETRY, CAUSE_BUSY, "the server is stopping");
}

/*
 * End the statement, and release the lock. Fail if the catalog is broken. A broken catalog may have
 * returned to its last checkpoint.
 */
static enum outcome
leave(struct catalog *self, sqlite3_stmt *statement, struct report *report)
{
    const int error = sqlite3_reset(statement);
    const bool is_broken =
        self->is_broken || (!self->is_read_only && sqlite3_get_autocommit(self->db));

    assert(!self->sharing.is_exclusive);
    mutex_unlock(&self->sharing.lock);
    if (error == SQLITE_OK && !is_broken)
        return DONE;
    return report_set(report, RETRY, CAUSE_IO, "the catalog cannot be read: %s",
        is_broken ? "see the log" : sqlite3_errstr(error));
}

/* Fill the entry from a row. False: a tombstone, or a row whose file a recovery has lost. */
static bool
read_entry(const struct catalog *self, sqlite3_stmt *row, struct entry *entry)
{
    const uint64_t kind = catalog_column_number(row, KIND);

    if (kind == REMOVE || catalog_column_number(row, POSITION) <= self->sharing.lost_position)
        return false;
    *entry = (struct entry){ .is_directory = kind == MKDIR,
        .is_placeholder = catalog_column_number(row, IS_PLACEHOLDER),
        .mode = (uint32_t) catalog_column_number(row, PERMISSIONS),
        .size = kind == MKDIR ? 0 : catalog_column_number(row, SIZE),
        .mtime_ns = catalog_column_number(row, MTIME) };
    if (!catalog_column_number(row, UNCERTAIN))
        entry->stored_position = catalog_column_number(row, STORED_POSITION);
    if (entry->is_directory && entry->mtime_ns == 0)
        entry->mtime_ns = catalog_column_number(row, CHANGED);
    return true;
}

/* ---- one path ------------------------------------------------------------------------------- */

static void
read_file(const struct catalog *self, sqlite3_stmt *row, struct file *file,
    struct attributes *attributes)
{
    struct fingerprint version;
    struct attributes hash;

    file->position = catalog_column_number(row, POSITION);
    file->is_uncertain = catalog_column_number(row, UNCERTAIN);
    if (!read_entry(self, row, &file->entry))
        return;
    file->is_redirected = sqlite3_column_type(row, CONTENT_ID) != SQLITE_NULL;
    file->content_id = catalog_column_number(row, CONTENT_ID);
    file->is_uncertain &=
        file->content_id == 0; /* no failure of the primary touches that content */
    if (!file->is_uncertain)
        file->since_ns = MAX(catalog_column_number(row, CHANGED), self->sharing.recovered_ns);
    catalog_decrypt(self, catalog_column_bytes(row, HASH), &hash);
    version = (struct fingerprint){ .size = file->entry.size, .mtime_ns = file->entry.mtime_ns };
    content_hash_from(version.hash, file->is_uncertain ? view_of("") : attributes_view(&hash));
    file->recorded = version;
    file->object = (struct checked_object){ catalog_column_number(row, ETAG),
        catalog_column_number(row, CHECKED) };
    file->is_unverified =
        self->sharing.is_unverified && file->content_id == 0 && fingerprint_is_known(&version);
    file->entry.version = fingerprint_is_known(&version)
        ? XXH3_64bits(&version, sizeof version) | 1
        : read_version(version.size, version.mtime_ns);
    if (attributes)
        catalog_decrypt(self, catalog_column_bytes(row, ATTRIBUTES), attributes);
}

bool
file_has_version(const struct entry *entry, uint64_t version)
{
    return version == 0 || version == entry->version ||
        version == read_version(entry->size, entry->mtime_ns);
}

enum outcome
files_find(struct catalog *self, struct fiber *fiber, const char *path, struct file *file,
    struct attributes *attributes, struct report *report)
{
    sqlite3_stmt *row = self->statements[SHOWN_GET];

    *file = (struct file){ .position = 0 };
    attributes_fill(attributes, view_of(""));
    if (enter(self, fiber, path, false, report) != DONE)
        return RETRY;
    catalog_bind_path(row, 1, path);
    if (!path[1])
        file->entry = (struct entry){ .is_directory = true, .mode = ROOT_MODE, .version = 1 };
    else if (catalog_step(row))
        read_file(self, row, file, attributes);
    if (leave(self, row, report) != DONE)
        return RETRY;
    return file->entry.version != 0
        ? DONE
        : report_set(report, REFUSED, CAUSE_NOT_FOUND, "%.400s does not exist", path);
}

/*
 * Read the row, and ask the primary if necessary. A file that has vanished before its first hash
 * keeps its row, like a directory without objects.
 */
enum outcome
files_lookup(struct catalog *self, struct blocking primary, const char *path, struct file *file,
    struct attributes *attributes, struct report *report)
{
    struct attributes found;
    struct lookup stored = { .path = path, .attributes = attributes ? &found : NULL };
    enum outcome outcome = files_find(self, primary.fiber, path, file, attributes, report);
    const bool lacks_hash = outcome == DONE && !file->entry.is_directory && file->content_id == 0 &&
        !fingerprint_is_known(&file->recorded);

    if (!file->is_uncertain && !lacks_hash)
        return outcome;
    outcome = blocking_lookup(primary, &stored, report);
    if (is_absent(outcome, report) && (!file->is_uncertain || file->entry.is_directory))
        return DONE;
    if (attributes && outcome == DONE)
        attributes_combine(attributes, attributes_view(&found), attributes_view(attributes));
    stored.entry.version = read_version(stored.entry.size, stored.entry.mtime_ns);
    file->entry = outcome == DONE ? stored.entry : (struct entry){ .version = 0 };
    return outcome;
}

bool
files_is_recorded(void *catalog, const char *path, uint64_t size, uint64_t mtime_ns)
{
    struct catalog *self = catalog;
    sqlite3_stmt *row = self->statements[SHOWN_GET];
    struct report ignored;
    struct entry entry;
    bool fits;

    lock(&self->sharing);
    while (self->sharing.is_exclusive)
        condition_wait(self->sharing.changed, &self->sharing.lock, NO_DEADLINE);
    catalog_bind_path(row, 1, path);
    fits = catalog_step(row) && read_entry(self, row, &entry) && entry.size == size &&
        mtime_is_near(entry.mtime_ns, mtime_ns) && catalog_column_bytes(row, HASH).length > 0 &&
        !catalog_column_number(row, UNCERTAIN);
    return leave(self, row, &ignored) == DONE && fits;
}

bool
file_fits(const struct file *self, const struct entry *stored)
{
    const bool is_certain_file =
        self->entry.version != 0 && !self->is_uncertain && !self->entry.is_directory;

    return is_certain_file && !stored->is_directory && stored->size == self->entry.size &&
        mtime_is_near(stored->mtime_ns, self->entry.mtime_ns);
}

/* ---- a directory ---------------------------------------------------------------------------- */

/* Continue at the first name that is at least `name` with the byte `next` appended. */
static void
seek(sqlite3_stmt *rows, char *least, size_t prefix, struct view name, char next)
{
    memmove(least + prefix, name.at, name.length);
    least[prefix + name.length] = next;
    sqlite3_reset(rows);
    sqlite3_bind_blob(rows, 1, least, (int) (prefix + name.length + 1), SQLITE_TRANSIENT);
}

/* Add a row to the listing. True: the caller wants more names. */
static bool
add_child(const struct catalog *self, sqlite3_stmt *row, struct view name, struct children *into)
{
    struct child *child = &into->at[into->count];

    memcpy(into->after, name.at, name.length);
    into->after[name.length] = '\0';
    if (!read_entry(self, row, &child->entry))
        return true;
    memcpy(child->name, into->after, name.length + 1);
    if (into->attributes) {
        struct attributes hash;

        catalog_decrypt(self, catalog_column_bytes(row, HASH), &hash);
        content_hash_from(child->hash, attributes_view(&hash));
        child->is_complete = !catalog_column_number(row, UNCERTAIN) &&
            (child->entry.is_directory || catalog_column_bytes(row, HASH).length > 0);
        catalog_decrypt(self, catalog_column_bytes(row, ATTRIBUTES),
            &into->attributes[into->count]);
    }
    return ++into->count < into->limit && !(into->ends_at_directory && child->entry.is_directory);
}

/*
 * List the next children. Rows are in the order of their paths. One seek skips the rows below a
 * child: '0' follows '/'.
 */
enum outcome
files_list(struct catalog *self, struct fiber *fiber, const char *path, struct children *children,
    struct report *report)
{
    const size_t prefix = path[1] ? strlen(path) + 1 : 1;
    sqlite3_stmt *rows = self->statements[SHOWN_RANGE];
    char least[PATH_BYTES_MAX + NAME_BYTES_MAX + 2];
    struct catalog_range range;
    size_t steps = 0;

    children->count = 0;
    children->has_more = false;
    if (enter(self, fiber, path, true, report) != DONE)
        return RETRY;
    catalog_bind_below(rows, 1, &range, path, "");
    seek(rows, memcpy(least, range.least, prefix), prefix, view_of(children->after), '\0');
    while (!children->has_more && catalog_step(rows)) {
        struct view name = view_after(catalog_column_bytes(rows, PATH), prefix);
        const char *slash = memchr(name.at, '/', name.length);

        name.length = slash ? (size_t) (slash - name.at) : name.length;
        if (name.length > NAME_BYTES_MAX)
            continue; /* only in a damaged catalog */
        if (slash)
            seek(rows, least, prefix, name, '0');
        else
            children->has_more = !add_child(self, rows, name, children) || ++steps == STEPS_MAX;
    }
    return leave(self, rows, report);
}

enum outcome
files_paths(struct catalog *self, struct fiber *fiber, const char *after, struct bytes *paths,
    struct report *report)
{
    sqlite3_stmt *rows = self->statements[SHOWN_RANGE];
    char path[PATH_BYTES_MAX + 1];

    if (enter(self, fiber, "/", false, report) != DONE)
        return RETRY;
    catalog_bind_path(rows, 2, "0");
    seek(rows, path, 0, view_of(after), '\0');
    for (size_t steps = 0; steps < STEPS_MAX && catalog_step(rows); steps++)
        bytes_add(paths, (struct view){ path, strlen(catalog_column_path(rows, PATH, path)) + 1 });
    return leave(self, rows, report);
}
