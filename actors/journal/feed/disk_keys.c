/*
 * disk_keys - which root keys the backups' disks need, including the disks that are not here.
 *
 * A backup may take turns with several disks, and nobody can examine the one in the drawer. So a drill
 * or an audit of the keys goes by what the catalog has recorded when each disk was last seen.
 */
#include "actors/journal/feed/feed_internal.h"

#include "actors/journal/notes.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

enum { NAME_BYTES = 48 };

struct disk_keys {
    struct catalog *catalog;
    const struct conf_backend *backup;
    bool may_be_away; /* as far as a running server knows */
    struct bytes *packed;
    uint64_t recovery_seq; /* of the present disk, if the catalog may be out of date; else 0 */
};

static void
pack_disk_key(void *context, const struct catalog_backup *row)
{
    const struct disk_keys *keys = context;
    const struct place_record record = place_record_load(keys->catalog, row->id);
    const bool is_other = feed_is_disk_of(row, keys->backup->name);
    const bool is_filled = record.cursor >= record.since && record.older_files == 0;

    if (is_other || strcmp(row->name, keys->backup->name) == 0)
        message_append(&(struct message){ .tag = DISK_KEY,
                           .disk_key = { view_of(keys->backup->name), record.kit_key, is_other,
                               is_other && place_is_long_gone(&record),
                               keys->may_be_away && !is_other && is_filled &&
                                   away_is_in_time(keys->backup, &record),
                               MAX(record.recovery_seq, is_other ? 0 : keys->recovery_seq) } },
            keys->packed);
}

void
journal_pack_disk_keys(struct catalog *catalog, const struct conf *conf, struct bytes *packed)
{
    for (size_t b = 0; b < conf->backup_count; b++)
        catalog_backups(catalog, pack_disk_key,
            &(struct disk_keys){ catalog, &conf->backups[b], true, packed, 0 });
}

void
on_drill_passing(void *arg, struct envelope *envelope)
{
    const struct message *message = envelope_message(envelope);
    struct journal *self = arg;
    struct bytes packed = { NULL, 0, 0 };
    struct body body;

    for (unsigned b = 0; b < self->backup_count; b++) {
        const bool is_excused = away_is_excused(self, b);

        if (is_excused)
            place_record_save(self, b); /* the disk may have left since the last checkpoint */
        catalog_backups(self->catalog, pack_disk_key,
            &(struct disk_keys){ self->catalog, &self->conf->backups[b], is_excused, &packed,
                self->feeds->at[b].record.recovery_seq });
    }
    body_take(&body, &packed);
    host_post(self->host, "supervisor", message, &body);
}

static const char *
audit_name(uint32_t id, char name[NAME_BYTES])
{
    snprintf(name, NAME_BYTES, "audit/%" PRIu32, id);
    return name;
}

void
feed_note_audit(struct journal *self, unsigned b, uint64_t key_set)
{
    char name[NAME_BYTES];

    catalog_note_number(self->catalog, audit_name(self->ids[b], name), key_set);
}

struct audit {
    struct catalog *catalog;
    const char *backup;
    uint64_t key_set;
    struct unaudited_disks disks;
};

static void
count_unaudited(void *context, const struct catalog_backup *row)
{
    struct audit *audit = context;
    const struct place_record record = place_record_load(audit->catalog, row->id);
    char name[NAME_BYTES];

    if (!feed_is_disk_of(row, audit->backup) ||
        catalog_number(audit->catalog, audit_name(row->id, name)) == audit->key_set)
        return;
    if (place_is_long_gone(&record))
        audit->disks.old++;
    else
        audit->disks.recent++;
}

struct unaudited_disks
feed_unaudited_disks(struct journal *self, unsigned b, uint64_t key_set)
{
    struct audit audit = { self->catalog, self->backups[b].name, .key_set = key_set };

    catalog_backups(self->catalog, count_unaudited, &audit);
    return audit.disks;
}

struct removed {
    struct catalog *catalog;
    uint64_t before_s;
    struct bytes *names;
};

static void
name_plain_removed(void *context, const struct catalog_backup *row)
{
    const struct removed *removed = context;
    const uint64_t seen_s = place_record_load(removed->catalog, row->id).seen_s;
    char name[NAME_BYTES];

    if (!row->retired || !row->place_id[0] || strstr(row->name, RETIRED_INFIX) ||
        strcmp(row->name, PROMOTED_NAME) == 0 || seen_s > removed->before_s ||
        catalog_number(removed->catalog, audit_name(row->id, name)) != 0)
        return;
    bytes_add_text(removed->names, removed->names->length > 0 ? ", '" : "'");
    bytes_add_text(removed->names, row->name);
    bytes_add_text(removed->names, "'");
}

void
feeds_name_plain_removed(struct journal *self, uint64_t before_ns, struct bytes *names)
{
    catalog_backups(self->catalog, name_plain_removed,
        &(struct removed){ self->catalog, before_ns / 1000000000, names });
}
