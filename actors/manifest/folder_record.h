#ifndef ACTORS_MANIFEST_FOLDER_RECORD_H
#define ACTORS_MANIFEST_FOLDER_RECORD_H
/*
 * folder_record - what every backup stores about the watched folders: the raised alarms, each
 * folder's *home*, which is the machine and the disk that it lies on, and the owners of the private
 * copies. All functions are pure.
 *
 * After ransomware, people reinstall the machine, and the catalog goes with it. The backups' newest
 * files are then the attacker's. Only this record says so, and knows the time before the attack.
 *
 *     a record   FOLDER_RECORD  FOLDER_ALARM ...  FOLDER_HOME ...  FOLDER_OWNER ...
 *     its file   the record, zeros up to a multiple of FOLDER_FILE_BYTES, and a SHA-256 of both
 *
 * The journal makes a new record at each start, and whenever an alarm begins, changes or ends. So one
 * without an alarm is news, too, and the newest record of any backup replaces all others. A server that
 * has never watched a folder makes none.
 *
 * The record has a file of its own, and not a field in the segments, because an attack may fill the
 * backup. The file exists before that, and its zeros hold the space for an alarm.
 */
#include "actors/manifest/manifest.h"

/* Readers take a name that begins with a hexadecimal digit for that of a segment. */
#define FOLDER_FILE MANIFEST_DIRECTORY "/watched-folders"

constexpr size_t FOLDER_FILE_BYTES = 4096;
constexpr size_t FOLDER_FILE_BYTES_MAX = 1 << 20;

/* A loss that takes longer is mixed with the user's work, so its `work_ns` is its `undo_ns`. */
constexpr uint64_t QUICK_LOSS_NS = UINT64_C(3'600'000'000'000);

struct folder_record {
    struct message_folder_record head; /* zeros: there is no record */
    struct view alarms, homes;         /* packed; the owners follow the homes */
};

/* Bytes that are no record give one without a head. The result points into the bytes. */
struct folder_record folder_record_parse(struct view packed);
struct folder_record folder_record_parse_file(struct view file);
/* The caller frees the results. */
struct bytes folder_record_pack(const struct folder_record *);
struct bytes folder_record_pack_file(struct view packed);

/* Return true if the first record comes from a server with newer changes, or else was made later. */
bool folder_record_is_newer(const struct folder_record *, const struct folder_record *other);

/* Take the next of some packed messages. Returns false at their end. */
bool packed_homes_next(struct view *homes, struct message_folder_home *);
bool packed_owners_next(struct view *homes, struct message_folder_owner *); /* skips the homes */
bool packed_alarms_next(struct view *alarms, struct message_alarm *);
bool packed_alarms_find(struct view alarms, const char *path, struct message_alarm *);
void packed_alarms_append(struct bytes *alarms, const struct message_alarm *);

/* Reduce the alarm to the losses that the folder's state of this time shows. False: it shows none. */
bool alarm_cut_at(struct message_alarm *, uint64_t at_ns);

#endif
