/*
 * folder_records - makes the record of the watched folders that each backup gets in its TUNE, and
 * stores (actors/manifest/folder_record.h).
 *
 * The catalog has the newest record, too, so that a recovery can compare it with those of the backups.
 * The recovery leaves the winner there, and its alarms are *unclaimed* until the server watches their
 * folders. Without the old settings, that takes until the operator adds them again. Meanwhile they stay
 * in the record, so that no version expires. The copies of such folders are *unwatched*, with or without
 * an alarm. They stay in the record, too, so that a second recovery does not forget them.
 *
 * A catalog that is new without a recovery knows nothing of all this. So when it *meets* a backup, it takes
 * over the private marks, and the unwatched copies with their alarms, from the record that it will replace.
 *
 * A loss has *settled* when its watcher has had nothing more to send. That time tells the attacker's last
 * files, such as a ransom note, from the user's next ones.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/encryption/mac.h"
#include "actors/journal/alarm/alarm.h"
#include "actors/journal/core/numbers.h"
#include "actors/journal/rows/folder_owners.h"
#include "actors/manifest/folder_record.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "base/names/path.h"
#include "base/privacy.h"

#include <sys/param.h>

#define NEWEST_RECORD "folders/record"
#define UNCLAIMED "folders/unclaimed"
#define UNWATCHED "folders/unwatched"
#define IS_RECOVERED "folders/recovered" /* 1: no server has seen the recovery's record yet */
#define WAS_RECOVERED "folder:recovered" /* 1: a recovery has ever left a record */

#define MET "folder:met:"          /* followed by the name of a backup */
#define SETTLED "folders/settled:" /* followed by the path of a folder's copy */

/* Each prefix is followed by the path of a folder's copy. The numbers are those of FOLDER_HOME. */
#define HOME_MACHINE "folder:home-machine:"
#define HOME_DISK "folder:home-disk:"

/* Of the homes and owners in a record without a MAC, so that a hostile backup cannot bloat ours. */
constexpr size_t UNSIGNED_BYTES_MAX = 64 << 10;

static void
save_home(struct catalog *catalog, const struct message_folder_home *home)
{
    AUTO_FREE char *machine = memory_print(HOME_MACHINE "%.*s", VIEW(home->path));
    AUTO_FREE char *disk = memory_print(HOME_DISK "%.*s", VIEW(home->path));

    catalog_note_number(catalog, machine, home->machine);
    catalog_note_number(catalog, disk, home->disk_depth);
}

/* Return the FOLDER_OWNERs as a list of marks. The caller frees it. */
static struct bytes
marks_of(struct view homes)
{
    struct message_folder_owner owner;
    struct bytes marks = {};

    while (packed_owners_next(&homes, &owner)) {
        AUTO_FREE char *path = view_dup(owner.path), *name = view_dup(owner.owner);

        privacy_append(&marks, (struct privacy_mark){ path, name });
    }
    return marks;
}

/* ---- for a recovery ------------------------------------------------------------------------ */

struct bytes
journal_folder_record(struct catalog *catalog)
{
    return catalog_bytes(catalog, NEWEST_RECORD);
}

struct bytes
journal_unclaimed_alarms(struct catalog *catalog)
{
    return catalog_bytes(catalog, UNCLAIMED);
}

void
journal_note_folder_record(struct catalog *catalog, const struct folder_record *record,
    struct view alarms)
{
    [[gnu::cleanup(bytes_free)]] struct bytes packed = folder_record_pack(record);
    [[gnu::cleanup(bytes_free)]] struct bytes marks = marks_of(record->homes);
    struct view homes = record->homes;
    struct message_folder_home home;

    while (packed_homes_next(&homes, &home))
        save_home(catalog, &home);
    journal_note_privacy_marks(catalog, bytes_view(&marks));
    catalog_note_bytes(catalog, NEWEST_RECORD, bytes_view(&packed));
    catalog_note_bytes(catalog, UNCLAIMED, alarms);
    catalog_note_number(catalog, IS_RECOVERED, true);
    catalog_note_number(catalog, WAS_RECOVERED, true);
}

void
journal_note_unwatched_copies(struct catalog *catalog, struct view homes)
{
    catalog_note_bytes(catalog, UNWATCHED, homes.length > 0 ? homes : view_of(""));
}

bool
journal_has_later_work(struct catalog *catalog, const struct message_alarm *alarm)
{
    AUTO_FREE char *path = view_dup(alarm->path);

    return catalog_has_file_outside(catalog, path, 0, alarm->work_ns);
}

/* ---- homes, and unclaimed alarms ----------------------------------------------------------- */

struct message_folder_home
folder_records_home(struct journal *self, const char *path)
{
    return (struct message_folder_home){ .path = view_of(path),
        .machine = journal_folder_number(self, HOME_MACHINE, path),
        .disk_depth = journal_folder_number(self, HOME_DISK, path) };
}

void
folder_records_note_home(struct journal *self, const struct message_folder_home *home)
{
    AUTO_FREE char *path = view_dup(home->path);
    const struct message_folder_home old = folder_records_home(self, path);

    if (home->machine == old.machine && home->disk_depth == old.disk_depth)
        return;
    save_home(self->catalog, home);
    self->feeds->folder_record.epoch = 0;
}

static struct sent_record *
loaded(struct journal *self)
{
    struct sent_record *sent = &self->feeds->folder_record;

    if (!sent->is_loaded) {
        sent->packed = journal_folder_record(self->catalog);
        sent->unclaimed = journal_unclaimed_alarms(self->catalog);
        sent->unwatched = catalog_bytes(self->catalog, UNWATCHED);
        sent->is_recovered = catalog_number(self->catalog, IS_RECOVERED);
    }
    sent->is_loaded = true;
    return sent;
}

struct view
folder_records_unclaimed(struct journal *self)
{
    return bytes_view(&loaded(self)->unclaimed);
}

void
folder_records_drop_unclaimed(struct journal *self, const char *path)
{
    struct sent_record *sent = loaded(self);
    struct view rest = bytes_view(&sent->unclaimed);
    struct message_alarm alarm;
    struct bytes others = {};

    while (packed_alarms_next(&rest, &alarm))
        if (!view_is(alarm.path, path))
            packed_alarms_append(&others, &alarm);
    bytes_free(&sent->unclaimed);
    sent->unclaimed = others;
    catalog_note_bytes(self->catalog, UNCLAIMED, bytes_view(&others));
}

struct view
folder_records_unwatched(struct journal *self)
{
    return bytes_view(&loaded(self)->unwatched);
}

void
folder_records_drop_unwatched(struct journal *self, struct view path)
{
    struct sent_record *sent = loaded(self);
    struct message_folder_home home;
    struct bytes others = {};

    for (struct view rest = bytes_view(&sent->unwatched); packed_homes_next(&rest, &home);)
        if (!view_equal(home.path, path) && !path_is_under(home.path, path))
            message_append(&(struct message){ .tag = FOLDER_HOME, .folder_home = home }, &others);
    if (others.length < sent->unwatched.length) {
        journal_note_unwatched_copies(self->catalog, bytes_view(&others));
        journal_commit_soon(self);
        sent->epoch = 0;
    }
    bytes_free(&sent->unwatched);
    sent->unwatched = others;
}

bool
folder_records_take_recovered(struct journal *self)
{
    struct sent_record *sent = loaded(self);

    if (!sent->is_recovered)
        return false;
    sent->is_recovered = false;
    catalog_note_number(self->catalog, IS_RECOVERED, false);
    return true;
}

/* ---- the record that a backup has ---------------------------------------------------------- */

bool
folder_records_has_met(struct journal *self, unsigned b)
{
    return self->conf->backups[b].is_narrow || /* which has no record */
        journal_folder_number(self, MET, self->backups[b].name);
}

/* Return the part of a record that we may believe. */
static struct folder_record
believed_record(const struct conf *conf, struct view packed)
{
    struct folder_record record = folder_record_parse(packed);

    if (!mac_is_required(conf))
        record.homes.length = MIN(record.homes.length, UNSIGNED_BYTES_MAX);
    else if (!mac_fits_folders(conf->keys, &record.head, record.alarms, record.homes))
        record = (struct folder_record){};
    return record;
}

static bool
has_home(struct view homes, struct view path)
{
    struct message_folder_home home;

    while (packed_homes_next(&homes, &home))
        if (view_equal(home.path, path))
            return true;
    return false;
}

static void
inherit_alarm(struct journal *self, struct view alarms, struct view copy)
{
    AUTO_FREE char *path = view_dup(copy);
    struct sent_record *sent = loaded(self);
    struct message_alarm alarm;

    if (!packed_alarms_find(alarms, path, &alarm))
        return;
    packed_alarms_append(&sent->unclaimed, &alarm);
    catalog_note_bytes(self->catalog, UNCLAIMED, bytes_view(&sent->unclaimed));
}

static void
inherit_unwatched(struct journal *self, const struct folder_record *record)
{
    struct sent_record *sent = loaded(self);
    struct message_folder_home home;

    for (struct view homes = record->homes; packed_homes_next(&homes, &home);) {
        if (folder_owners_was_configured(self, home.path) ||
            has_home(bytes_view(&sent->unwatched), home.path))
            continue;
        save_home(self->catalog, &home);
        inherit_alarm(self, record->alarms, home.path);
        message_append(&(struct message){ .tag = FOLDER_HOME, .folder_home = home },
            &sent->unwatched);
        sent->epoch = 0;
    }
    if (sent->unwatched.length > 0)
        journal_note_unwatched_copies(self->catalog, bytes_view(&sent->unwatched));
}

/*
 * A worker is heard only once, because it could claim a new disk at any time, and so close any
 * directory. A recovery has taken the unwatched copies from the newest record, and this one may be older.
 */
void
folder_records_meet(struct journal *self, unsigned b, struct view record, bool is_other_disk)
{
    const bool is_first = !folder_records_has_met(self, b);

    if (!is_first && (!is_other_disk || backup_has_worker(&self->conf->backups[b])))
        return;
    const struct folder_record believed = believed_record(self->conf, record);
    [[gnu::cleanup(bytes_free)]] struct bytes marks = marks_of(believed.homes);

    folder_owners_inherit(self, bytes_view(&marks));
    if (is_first && !catalog_number(self->catalog, WAS_RECOVERED))
        inherit_unwatched(self, &believed);
    journal_note_folder_number(self, MET, self->backups[b].name, true);
    limits_send(self, b);
}

/* Test: the_versions_of_a_promoted_primary_stay_private_under_a_new_catalog, in private_folders_story.py. */
void
folder_records_meet_frozen(struct journal *self, struct view record)
{
    [[gnu::cleanup(bytes_free)]] struct bytes marks =
        marks_of(believed_record(self->conf, record).homes);

    folder_owners_inherit(self, bytes_view(&marks));
    host_post(self->host, FROZEN_MAILBOX, &(struct message){ .tag = TUNE }, NULL);
}

/* ---- settled losses ------------------------------------------------------------------------ */

bool
folder_records_settled(struct journal *self, const char *path, struct bytes *packed,
    struct message_alarm *alarm)
{
    AUTO_FREE char *name = memory_print(SETTLED "%s", path);

    *packed = catalog_bytes(self->catalog, name);
    return packed_alarms_find(bytes_view(packed), path, alarm);
}

void
folder_records_note_settled(struct journal *self, const char *path,
    const struct message_alarm *alarm)
{
    AUTO_FREE char *name = memory_print(SETTLED "%s", path);
    [[gnu::cleanup(bytes_free)]] struct bytes old = catalog_bytes(self->catalog, name);
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {};

    if (alarm)
        packed_alarms_append(&packed, alarm);
    if (!view_equal(bytes_view(&packed), bytes_view(&old)))
        catalog_note_bytes(self->catalog, name, alarm ? bytes_view(&packed) : view_of(""));
}

/* Append the alarm with `work_ns` and `below`. */
static void
append_completed(struct journal *self, struct message_alarm alarm, struct bytes *alarms)
{
    AUTO_FREE char *path = view_dup(alarm.path);
    [[gnu::cleanup(bytes_free)]] struct bytes packed = {};
    struct message_alarm settled;

    alarm.work_ns = alarm.end_ns;
    if (folder_records_settled(self, path, &packed, &settled) && settled.undo_ns == alarm.undo_ns) {
        alarm.work_ns = MIN(settled.work_ns, alarm.end_ns);
        alarm.below = settled.below;
    }
    if (alarm.work_ns > alarm.undo_ns + QUICK_LOSS_NS)
        alarm.work_ns = alarm.undo_ns;
    packed_alarms_append(alarms, &alarm);
}

static struct bytes
pack_alarms(struct journal *self)
{
    [[gnu::cleanup(bytes_free)]] struct bytes raised = folder_alarms_pack(self);
    struct message_alarm alarm;
    struct bytes alarms = {};

    for (struct view rest = bytes_view(&raised); packed_alarms_next(&rest, &alarm);)
        append_completed(self, alarm, &alarms);
    bytes_add(&alarms, folder_records_unclaimed(self));
    return alarms;
}

/* ---- the record ---------------------------------------------------------------------------- */

static void
append_owners(struct journal *self, struct bytes *homes)
{
    struct privacy_mark mark;

    for (struct view rest = bytes_view(&self->privacy_marks); privacy_next(&rest, &mark);)
        message_append(&(struct message){ .tag = FOLDER_OWNER,
                           .folder_owner = { view_of(mark.path), view_of(mark.owner) } },
            homes);
}

static struct bytes
pack_homes(struct journal *self)
{
    struct bytes homes = {};

    for (size_t i = 0; i < self->conf->folder_count; i++)
        message_append(
            &(struct message){ .tag = FOLDER_HOME,
                .folder_home = folder_records_home(self, self->conf->folders[i].target) },
            &homes);
    bytes_add(&homes, folder_records_unwatched(self));
    append_owners(self, &homes);
    return homes;
}

/* The new record must be newer than the last one, even if the clock has gone back. */
static void
make_record(struct journal *self, struct view alarms, uint64_t last_ns)
{
    struct sent_record *sent = &self->feeds->folder_record;
    [[gnu::cleanup(bytes_free)]] struct bytes homes = pack_homes(self);
    struct keys *keys = mac_keys(self->conf);
    struct folder_record record = {
        .head = { .seq = journal_done_seq(self), .made_ns = MAX(clock_wall_ns(), last_ns + 1) },
        .alarms = alarms,
        .homes = bytes_view(&homes),
    };

    record.head.mac = keys ? mac_of_folders(keys, &record.head, alarms, record.homes) : 0;
    bytes_free(&sent->packed);
    sent->packed = folder_record_pack(&record);
    sent->made_ns = record.head.made_ns;
    sent->epoch = self->epoch;
    self->has_new_marks = false;
    catalog_note_bytes(self->catalog, NEWEST_RECORD, bytes_view(&sent->packed));
}

struct view
folder_records_current(struct journal *self)
{
    const struct sent_record *sent = loaded(self);
    const struct folder_record last = folder_record_parse(bytes_view(&sent->packed));
    [[gnu::cleanup(bytes_free)]] struct bytes alarms = {};

    if (self->standby ||
        (sent->packed.length == 0 && self->conf->folder_count == 0 && sent->unwatched.length == 0 &&
            self->privacy_marks.length == 0))
        return view_of("");
    alarms = pack_alarms(self);
    if (sent->epoch != self->epoch || self->has_new_marks ||
        !view_equal(bytes_view(&alarms), last.alarms))
        make_record(self, bytes_view(&alarms), last.head.made_ns);
    return bytes_view(&sent->packed);
}

bool
folder_records_alarm(struct journal *self, const char *path, struct message_alarm *alarm)
{
    return packed_alarms_find(folder_record_parse(folder_records_current(self)).alarms, path,
        alarm);
}
