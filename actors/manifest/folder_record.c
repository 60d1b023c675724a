#include "actors/manifest/folder_record.h"

#include "base/names/path.h"
#include "base/privacy.h"

/* A backup may be hostile, and `below` becomes part of a printed command. */
static bool
has_valid_paths(const struct message *m)
{
    if (m->tag == FOLDER_HOME)
        return !path_flaw(m->folder_home.path);
    if (m->tag == FOLDER_OWNER)
        return !path_flaw(m->folder_owner.path) &&
            (m->folder_owner.owner.length == 0 || privacy_is_owner_name(m->folder_owner.owner));
    return !path_flaw(m->alarm.path) && (m->alarm.below.length == 0 || !path_flaw(m->alarm.below));
}

static bool
take_next(struct view *packed, enum message_tag tag, struct message *next)
{
    struct view rest = *packed;

    if (rest.length == 0 || !message_next(&rest, next) || next->tag != tag ||
        !has_valid_paths(next))
        return false;
    *packed = rest;
    return true;
}

bool
packed_homes_next(struct view *homes, struct message_folder_home *home)
{
    struct message next;

    if (!take_next(homes, FOLDER_HOME, &next))
        return false;
    *home = next.folder_home;
    return true;
}

bool
packed_alarms_next(struct view *alarms, struct message_alarm *alarm)
{
    struct message next;

    if (!take_next(alarms, FOLDER_ALARM, &next))
        return false;
    *alarm = next.alarm;
    return true;
}

bool
packed_alarms_find(struct view alarms, const char *path, struct message_alarm *alarm)
{
    while (packed_alarms_next(&alarms, alarm))
        if (view_is(alarm->path, path))
            return true;
    return false;
}

void
packed_alarms_append(struct bytes *alarms, const struct message_alarm *alarm)
{
    message_append(&(struct message){ .tag = FOLDER_ALARM, .alarm = *alarm }, alarms);
}

/* Take the leading messages that have this tag. */
static struct view
take_all(struct view *packed, enum message_tag tag)
{
    const struct view all = *packed;
    struct message next;

    while (take_next(packed, tag, &next))
        ;
    return (struct view){ all.at, all.length - packed->length };
}

bool
packed_owners_next(struct view *homes, struct message_folder_owner *owner)
{
    struct message next;

    take_all(homes, FOLDER_HOME);
    if (!take_next(homes, FOLDER_OWNER, &next))
        return false;
    *owner = next.folder_owner;
    return true;
}

struct folder_record
folder_record_parse(struct view packed)
{
    struct folder_record record = { .alarms = view_of(""), .homes = view_of("") };
    struct message head;

    if (packed.length == 0 || !message_next(&packed, &head) || head.tag != FOLDER_RECORD)
        return record;
    record.head = head.folder_record;
    record.alarms = take_all(&packed, FOLDER_ALARM);
    record.homes = take_all(&packed, FOLDER_HOME);
    record.homes.length += take_all(&packed, FOLDER_OWNER).length;
    return record;
}

struct folder_record
folder_record_parse_file(struct view file)
{
    if (!segment_has_right_checksum(file))
        return folder_record_parse(view_of(""));
    return folder_record_parse((struct view){ file.at, file.length - CONTENT_HASH_BYTES });
}

struct bytes
folder_record_pack(const struct folder_record *self)
{
    struct bytes packed = {};

    message_append(&(struct message){ .tag = FOLDER_RECORD, .folder_record = self->head }, &packed);
    bytes_add(&packed, self->alarms);
    bytes_add(&packed, self->homes);
    return packed;
}

struct bytes
folder_record_pack_file(struct view packed)
{
    static const char zeros[FOLDER_FILE_BYTES];
    const size_t used = (packed.length + CONTENT_HASH_BYTES) % FOLDER_FILE_BYTES;
    uint8_t checksum[CONTENT_HASH_BYTES];
    struct bytes file = {};

    bytes_add(&file, packed);
    bytes_add(&file, (struct view){ zeros, (FOLDER_FILE_BYTES - used) % FOLDER_FILE_BYTES });
    content_hash_of(bytes_view(&file), checksum);
    bytes_add(&file, (struct view){ (const char *) checksum, sizeof checksum });
    return file;
}

bool
folder_record_is_newer(const struct folder_record *self, const struct folder_record *other)
{
    return self->head.seq != other->head.seq ? self->head.seq > other->head.seq
                                             : self->head.made_ns > other->head.made_ns;
}

bool
alarm_cut_at(struct message_alarm *alarm, uint64_t at_ns)
{
    if (at_ns > alarm->undo_ns)
        return true;
    if (alarm->earlier_ns == 0 || at_ns <= alarm->earlier_ns)
        return false;
    alarm->undo_ns = alarm->earlier_ns;
    alarm->end_ns = at_ns;
    alarm->work_ns = alarm->undo_ns;
    alarm->below = view_of("");
    alarm->earlier_ns = 0;
    alarm->overwrites = false;
    return true;
}
