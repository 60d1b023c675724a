#include "base/health/assess_internal.h"

#include "base/bytes.h"
#include "base/health/conditions.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/moment.h"
#include "base/names/shell.h"
#include "base/names/size.h"
#include "base/names/url.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

const char *
backup_state_name(enum backup_state state)
{
    static const char *const names[BACKUP_STATES] = { "idle", "filling", "syncing", "behind",
        "stalled", "down", "paused", "away" };

    return names[state];
}

/* ---- sentences ----------------------------------------------------------------------------- */

static const char *
plural(uint64_t count)
{
    return count == 1 ? "" : "s";
}

/* Add an item with the backup's state and backlog. */
static void
add_state(struct health *health, enum health_code code, const struct backup_facts *backup)
{
    const bool has_reason = backup->reason && *backup->reason && backup->state != STATE_PAUSED;
    char backlog[80] = "";

    if (backup->awaits_comparison)
        strcpy(backlog, ", and has not been compared with the primary since the recovery");
    else if (backup->pending > 0)
        snprintf(backlog, sizeof backlog, ", %" PRIu64 " pending for %" PRIu64 " s",
            backup->pending, backup->lag_ms / 1000);
    add(health, code, backup->name, NULL, "backup '%s' is %s%s%s%s", backup->name,
        backup_state_name(backup->state), backlog, has_reason ? ": " : "",
        has_reason ? backup->reason : "");
}

/* Add an item for files that wait for this backup, and have no other backup. */
static void
add_unprotected(struct health *health, enum health_code code, const struct backup_facts *backup,
    struct file_facts files)
{
    if (backup->awaits_comparison)
        add_state(health, code, backup);
    else
        add(health, code, backup->name, files.example,
            "backup '%s' is %s, and lacks %" PRIu64 " %sfile%s that no other backup has",
            backup->name, backup_state_name(backup->state), files.count,
            code == HEALTH_MOVED_WITHOUT_BACKUP ? "renamed " : "", plural(files.count));
}

/* ---- the server and the primary ------------------------------------------------------------ */

/* `where` is "", or " on node 'NAME'" for a standby. */
static void
assess_service(enum health_code code, const char *name, const char *where, const char *verb,
    struct view reason, struct health *health)
{
    char subject[256];

    snprintf(subject, sizeof subject, "%s%s", name, where);
    if (reason.length > 0)
        add(health, code, subject, NULL, "the %s %s: %.*s", subject, verb, VIEW(reason));
}

static void
assess_services(const struct service_facts *facts, const char *where, struct health *health)
{
    assess_service(HEALTH_API_DOWN, "HTTP API", where, "is not available", facts->http, health);
    assess_service(HEALTH_API_DOWN, "S3 API", where, "is not available", facts->s3, health);
    assess_service(HEALTH_NOTIFY_FAILING, NOTIFIER_SUBJECT, where, "cannot send messages",
        facts->notifier, health);
    assess_service(HEALTH_CERTIFICATE_EXPIRES, "TLS certificate", where, "expires soon",
        facts->certificate, health);
}

static void
assess_server(const struct health_facts *facts, struct health *health)
{
    assess_services(&facts->services, "", health);
    if (facts->is_public_without_keys)
        add(health, HEALTH_PUBLIC_WITHOUT_KEYS, "", NULL,
            "server.public_base_url gives HTTP a public address, but the server has no keys");
    if (facts->no_answer)
        add(health, HEALTH_NO_ANSWER, "", NULL, "cannot get the server's status: %s",
            facts->no_answer);
    if (facts->other_version)
        add(health, HEALTH_OTHER_VERSION, "", nullptr, "%s", facts->other_version);
    if (facts->start_refusal)
        add(health, HEALTH_START_REFUSED, "", NULL, "%s", facts->start_refusal);
    if (facts->no_leader)
        add(health, HEALTH_NO_LEADER, "", NULL, "the cluster has no leader: %s", facts->no_leader);
    if (facts->is_leader_alone)
        add(health, HEALTH_LEADER_ALONE, "", NULL,
            "writes are refused: only the leader has all changes");
    if (facts->is_first_leader)
        add(health, HEALTH_NO_STANDBY_YET, "", NULL,
            "writes are on one node only, until a standby has all files");
    for (size_t i = 0; i < facts->silent_etcd_count; i++)
        add(health, HEALTH_ETCD_MEMBER_DOWN, url_public(facts->silent_etcd[i]).text, NULL,
            "the etcd member %s does not answer", url_public(facts->silent_etcd[i]).text);
}

static void
assess_node(const struct node_health *node, const char *leader, struct health *health)
{
    char where[200];

    snprintf(where, sizeof where, " on node '%s'", node->name);
    assess_services(&node->services, where, health);
    if (node->has_other_key)
        add(health, HEALTH_CLUSTER_KEY_DIFFERS, node->name, NULL,
            "the node '%s' does not have the same cluster key as the leader '%s'", node->name,
            leader);
    if (*node->differences)
        add(health, HEALTH_SETTINGS_DIFFER, node->name, NULL,
            "the node '%s' and the leader '%s' have different settings: %s", node->name, leader,
            node->differences);
    if (node->bucket.length > 0)
        add(health, HEALTH_NODE_LACKS_BUCKET, node->name, NULL,
            "the node '%s' cannot use the bucket of backup '%.*s': %.*s", node->name,
            VIEW(node->bucket), VIEW(node->bucket_failure));
    if (*node->keys_failure)
        add(health, HEALTH_WORKER_KEYS_UNSHARED, node->name, NULL,
            "the node '%s' cannot share the workers' keys: %s", node->name, node->keys_failure);
}

#define DISK_IS_FULL "the disk of the primary or of the workspace is full, so writes are refused"
#define UPLOADS_TAKE "unfinished S3 uploads of the account '%s' take %s"

/* No listing of the buckets shows these parts, so "remove files" alone would not help. */
static void
assess_uploads(const struct health_facts *facts, struct health *health)
{
    const char *account = facts->uploads.account;
    char size[SIZE_TEXT_BYTES];
    char *remedy =
        memory_print("to give up these uploads, including those that are still running: " CMD
                     "knarr rm -r s3://.uploads --account %s" CMD_END,
            shell_word(account).text);

    size_text(facts->uploads.bytes, size);
    if (facts->is_full)
        add(health, HEALTH_PRIMARY_FULL, "primary", NULL,
            DISK_IS_FULL "; " UPLOADS_TAKE ". " ADVICE "remove files, or enlarge the disk. Or, %s",
            account, size, remedy);
    else
        add(health, HEALTH_UPLOADS_UNFINISHED, "primary", NULL,
            "the primary's disk is nearly full, and " UPLOADS_TAKE ". " ADVICE "%s", account, size,
            remedy);
    free(remedy);
}

static void
assess_primary(const struct health_facts *facts, struct health *health)
{
    if (facts->detached_primary)
        add(health, HEALTH_PRIMARY_DETACHED, "primary", NULL,
            "the primary's directory %s was unmounted, moved or removed", facts->detached_primary);
    else if (facts->is_full && facts->uploads.bytes > 0)
        assess_uploads(facts, health);
    else if (facts->is_full)
        add(health, HEALTH_PRIMARY_FULL, "primary", NULL, DISK_IS_FULL);
    else if (facts->write_error)
        add(health, HEALTH_PRIMARY_UNWRITABLE, "primary", NULL, "the primary refuses writes: %s",
            facts->write_error);
    else if (facts->uploads.bytes > 0)
        assess_uploads(facts, health);
    if (facts->has_unlisted_directories)
        add(health, HEALTH_UNLISTED_DIRECTORIES, "primary", NULL,
            "knarr has no permission to list some directories on the primary, so they are not "
            "backed up");
    if (facts->is_unverified)
        add(health, HEALTH_PRIMARY_UNVERIFIED, "primary", NULL,
            "the primary's content is not verified yet, after its promotion");
    if (facts->has_unknown_redirects)
        add(health, HEALTH_REDIRECTS_UNKNOWN, "primary", NULL,
            "redirected files may be missing: a backup that stores them did not answer when the "
            "server started");
    if (facts->unreachable.example)
        add(health, HEALTH_REDIRECTS_UNREACHABLE, "primary", facts->unreachable.example,
            "a backup that is no longer in use (%s) has the only copy of redirected files",
            facts->unreachable.backups);
}

/* ---- each backup --------------------------------------------------------------------------- */

/* True if the lag is a problem. A disk that has just come back may lag by its days away. */
static bool
exceeds_lag(const struct health_facts *facts, const struct backup_facts *backup)
{
    const uint64_t allowed_ms = facts->max_lag_ms > 0 ? facts->max_lag_ms : DEFAULT_MAX_LAG_MS;

    return backup->lag_ms > MAX(allowed_ms, backup->away_ms);
}

/* Assess a paused backup. Unless the operator has chosen a lag, no file may wait for the pause. */
static void
assess_paused(const struct health_facts *facts, const struct backup_facts *backup,
    struct health *health)
{
    const bool may_wait = facts->max_lag_ms > 0 && !backup->is_incomplete;

    if (backup->is_of_cluster)
        add(health, HEALTH_LEFT_CLUSTER, backup->name, NULL,
            "backup '%s' is paused, because this server has left its cluster", backup->name);
    else if (backup->awaits_end_of_alarm)
        add(health, HEALTH_BACKUP_PAUSED, backup->name, NULL,
            "backup '%s' is back, but stays paused because a watched folder has lost files",
            backup->name);
    else if (backup->unprotected.count > 0 && !may_wait)
        add_unprotected(health, HEALTH_PAUSE_UNSAFE, backup, backup->unprotected);
    else if (backup->moved.count > 0)
        add_unprotected(health, HEALTH_PAUSE_UNSAFE, backup, backup->moved);
    else if (exceeds_lag(facts, backup))
        add_state(health, HEALTH_PAUSE_UNSAFE, backup);
    else
        add_state(health, HEALTH_BACKUP_PAUSED, backup);
}

/* Assess an absent backup. away_days excuse new changes, but not the loss of an existing copy. */
static void
assess_away(const struct backup_facts *backup, struct health *health)
{
    if (backup->moved.count > 0)
        add_unprotected(health, HEALTH_MOVED_WITHOUT_BACKUP, backup, backup->moved);
    add(health, HEALTH_BACKUP_AWAY, backup->name, NULL, "backup '%s' is %s", backup->name,
        backup->absence);
}

/* Assess a first copy or a comparison. Neither has a time limit, so the lag says nothing. */
static void
assess_filling(const struct backup_facts *backup, struct health *health)
{
    const bool is_needed = backup->unprotected.count > 0;
    const enum health_code code = is_needed ? HEALTH_FIRST_COPY_PENDING : HEALTH_BACKUP_FILLING;

    if (backup->awaits_comparison)
        add(health, code, backup->name, NULL,
            "knarr is still comparing backup '%s' with the primary, after the recovery",
            backup->name);
    else if (is_needed)
        add_unprotected(health, code, backup, backup->unprotected);
    else
        add(health, code, backup->name, NULL, "backup '%s' is not filled yet", backup->name);
}

static void
assess_copying(const struct health_facts *facts, const struct backup_facts *backup,
    struct health *health)
{
    if (exceeds_lag(facts, backup))
        add_state(health, HEALTH_BACKUP_LAGGING, backup);
    else if (backup->moved.count > 0 && backup->state == STATE_BEHIND && facts->max_lag_ms == 0)
        add_unprotected(health, HEALTH_MOVED_WITHOUT_BACKUP, backup, backup->moved);
}

/* Assess whether a backup gets its files in time. */
static void
assess_progress(const struct health_facts *facts, const struct backup_facts *backup,
    struct health *health)
{
    switch (backup->state) {
    case STATE_PAUSED: assess_paused(facts, backup, health); break;
    case STATE_AWAY: assess_away(backup, health); break;
    case STATE_FILLING: assess_filling(backup, health); break;
    case STATE_SYNCING:
    case STATE_BEHIND: assess_copying(facts, backup, health); break;
    default: break; /* idle, or a failure */
    }
}

/* Another attempt cannot help with a name, so it gets its own advice. */
static void
add_failing(struct health *health, struct backup_facts backup)
{
    char *reason = NULL;

    if (backup.refuses_name && backup.purpose == PURPOSE_BACKUP && !remedy_advice(backup.reason))
        backup.reason = reason = memory_print(
            "%s. " ADVICE "Rename such files, or exclude them from this backup. If you no "
            "longer need the backup: " CMD "knarr backup remove %s" CMD_END,
            backup.reason, shell_word(backup.name).text);
    add_state(health, HEALTH_COPIES_FAILING, &backup);
    free(reason);
}

/* Add only the worst failure. A stalled backup without a lag has findings instead. */
static void
assess_failures(const struct backup_facts *backup, struct health *health)
{
    const bool is_down = backup->state == STATE_DOWN;
    const bool is_stuck = backup->state == STATE_STALLED && backup->lag_ms > 0;

    if (backup->is_promoted)
        add(health, HEALTH_SERVER_REPLACED, backup->name, NULL,
            "writes are refused: a new server has taken over from backup '%s'", backup->name);
    else if (backup->is_ahead)
        add(health, HEALTH_NODE_AHEAD, backup->name, NULL,
            "the node '%s' is ahead: the leader lacks some of its acknowledged changes",
            backup->name);
    else if (backup->purpose == PURPOSE_STANDBY && (backup->is_incomplete || is_down))
        add(health, HEALTH_NODE_INCOMPLETE, backup->name, NULL,
            "the node '%s' does not have all changes%s%s", backup->name,
            is_down ? ", and is down: " : "", is_down && backup->reason ? backup->reason : "");
    else if (is_down)
        add_state(health, HEALTH_BACKUP_DOWN, backup);
    else if (backup->stuck > 0 || is_stuck)
        add_failing(health, *backup);
}

static void
assess_region(const struct backup_facts *backup, struct health *health)
{
    if (backup->lacks_s3_api)
        add(health, HEALTH_REGION_NOT_SET_UP, backup->name, nullptr,
            "backup '%s' should serve buckets, but its worker has no section s3_api", backup->name);
    else if (backup->region_trouble && *backup->region_trouble)
        add(health, HEALTH_REGION_FAILING, backup->name, nullptr,
            "the region '%s' cannot serve; its worker says: %s", backup->name,
            backup->region_trouble);
}

static void
assess_backup(const struct health_facts *facts, const struct backup_facts *backup,
    struct health *health)
{
    assess_failures(backup, health);
    if (backup->purpose != PURPOSE_BACKUP)
        return;
    health->backups += !backup->is_narrow;
    health->pending += backup->pending;
    assess_progress(facts, backup, health);
    assess_region(backup, health);
    if (backup->is_paused && backup->state == STATE_DOWN)
        add(health, HEALTH_BACKUP_PAUSED, backup->name, NULL, "backup '%s' is also paused",
            backup->name);
    if (backup->left_out)
        add(health, HEALTH_OLDER_FILES_LEFT_OUT, backup->name, backup->left_out,
            "backup '%s' lacks older files (\"history\": false) that no other backup has",
            backup->name);
    if (backup->shares_disk)
        add(health, HEALTH_SAME_DISK, backup->name, NULL, "backup '%s' is on the primary's disk",
            backup->name);
    if (backup->is_exposed)
        add(health, HEALTH_BACKUP_EXPOSED, backup->name, nullptr,
            "backup '%s' is not encrypted, and is open to every user", backup->name);
    if (backup->is_in_cloud_mount)
        add(health, HEALTH_CLOUD_MOUNT, backup->name, NULL, "backup '%s' " CLOUD_MOUNT_TROUBLE,
            backup->name);
    if (backup->shortened_ns > 0)
        add(health, HEALTH_HISTORY_SHORTENED, backup->name, nullptr,
            "backup '%s' was full, so its history reaches back only to %s", backup->name,
            moment_print_second(backup->shortened_ns, (char[MOMENT_BYTES]){}));
}

/* ---- all backups together ------------------------------------------------------------------ */

/* Add the problem, and say why the configured entries do not count. */
static void
add_no_backup(const struct health_facts *facts, struct health *health)
{
    static const char *const reasons[] = {
        [PURPOSE_BACKUP] = " gets only the buckets that it serves",
        [PURPOSE_CACHE] = " is only in memory",
        [PURPOSE_READ_ONLY] = " receives no writes",
        [PURPOSE_STANDBY] = " is a standby",
    };
    struct bytes others = { NULL, 0, 0 };

    for (size_t b = 0; b < facts->backup_count; b++) {
        bytes_add_text(&others, b == 0 ? ": " : ", ");
        bytes_add_text(&others, facts->backups[b].name);
        bytes_add_text(&others, reasons[facts->backups[b].purpose]);
    }
    add(health, HEALTH_NO_BACKUP, "", NULL, "there is no backup%s", bytes_text(&others));
    bytes_free(&others);
}

static bool
can_acknowledge(const struct backup_facts *backup)
{
    const bool is_closed =
        backup->state == STATE_DOWN || backup->state == STATE_PAUSED || backup->state == STATE_AWAY;

    return backup->purpose == PURPOSE_BACKUP && !is_closed;
}

static void
assess_backups(const struct health_facts *facts, struct health *health)
{
    const char *blocker = NULL;
    uint64_t available = 0;

    for (size_t b = 0; b < facts->backup_count; b++) {
        assess_backup(facts, &facts->backups[b], health);
        available += can_acknowledge(&facts->backups[b]);
        if (facts->backups[b].blocks_writes && !can_acknowledge(&facts->backups[b]))
            blocker = facts->backups[b].name;
    }
    if (available < facts->required_acks)
        add(health, HEALTH_QUORUM_UNREACHABLE, "", NULL,
            "sync writes fail: %" PRIu64 " of %" PRIu64 " required backups can acknowledge",
            available, facts->required_acks);
    else if (blocker)
        add(health, HEALTH_QUORUM_UNREACHABLE, "", NULL,
            "sync writes fail for files that need backup '%s'", blocker);
    if (facts->is_quorum_reduced)
        add(health, HEALTH_QUORUM_REDUCED, "", NULL,
            "sync writes wait for fewer backups than configured, because a backup in memory does "
            "not count");
    if (facts->only_key && health->backups > 0 && facts->has_encryption)
        add(health, HEALTH_ENCRYPTION_KEY_NOT_COPIED, "", nullptr,
            "the root key %s has no tested copy, and no encrypted backup can be read without it",
            facts->only_key);
    else if (facts->only_key && health->backups > 0)
        add(health, HEALTH_KEY_NOT_COPIED, "", NULL,
            "the root key %s has no tested copy, and a new machine needs that key",
            facts->only_key);
    if (facts->knows_all_backups && health->backups == 0)
        add_no_backup(facts, health);
    else if (facts->unguarded)
        add(health, HEALTH_LAST_COPY_EXCLUDED, "", facts->unguarded,
            "every backup excludes some large files of a removed folder, and the primary has no "
            "copy of them");
    else if (facts->excluded)
        add(health, HEALTH_EXCLUDED_EVERYWHERE, "", facts->excluded,
            "some excluded files have no backup at all");
}

/* ---- findings ------------------------------------------------------------------------------ */

/* The words after "b1: 2 files". */
static const char *const finding_phrases[HEALTH_CODES] = {
    [HEALTH_FILES_MISSING] = "missing",
    [HEALTH_FILES_DAMAGED] = "damaged",
    [HEALTH_FILES_DIFFERENT] = "with an unexpected size, time, mode or ETag",
    [HEALTH_FILES_CHANGED] = "changed by another program",
    [HEALTH_FILES_ADDED] = "added by another program",
    [HEALTH_FILES_BLOCKED] = "blocked by another file, link or directory",
    [HEALTH_FILES_UNREADABLE] = "that the server cannot read",
    [HEALTH_KEY_MISSING] = "encrypted with a root key that the server does not have",
    [HEALTH_VERSIONS_DAMAGED] = "damaged among the kept versions",
    [HEALTH_FILES_LOST] = "that the primary has lost",
    [HEALTH_FILES_UNREPLICATED] = "from before a loss that may exist nowhere else",
    [HEALTH_FILES_UNKNOWN] = "that the primary never had",
    [HEALTH_FILES_ARCHIVED] = "archived",
    [HEALTH_FILES_SET_ASIDE] = "set aside by a repair or a restore",
};

/* Neither a repair nor another recovery gets these files onto the same disk. */
static void
add_refused(struct health *health, const char *name, uint64_t count)
{
    const struct health_kind *kind = &health_kinds[HEALTH_FILES_LOST];
    char *text = memory_print("%s: %" PRIu64 " file%s %s, and may be unable to store", name, count,
        plural(count), finding_phrases[HEALTH_FILES_LOST]);
    char *remedy = memory_print(
        "copy them into a new directory on another disk: " CMD "knarr backup rescue %s" CMD_END
        ". Or move the primary to a disk that can store them, stop the server" HOW_TO_STOP
        ", run " CMD "knarr recover --unlisted" CMD_END ", and start the server" HOW_TO_START
        ". To give them up: " CMD "knarr backup accept %s" CMD_END,
        shell_word(name).text, shell_word(name).text);

    health_add(health,
        &(struct health_item){ kind->is_problem, kind->code, name, text, "", remedy, NULL });
    free(text);
    free(remedy);
}

/* During an alarm, a prune would refuse to give these versions up, so only the repair is left. */
static void
add_held_damage(struct health *health, const char *name, uint64_t count)
{
    const struct health_kind *kind = &health_kinds[HEALTH_VERSIONS_DAMAGED];
    char *text = memory_print("%s: %" PRIu64 " file%s %s", name, count, plural(count),
        finding_phrases[HEALTH_VERSIONS_DAMAGED]);
    char *remedy = health_remedy(HEALTH_FILES_DAMAGED, name, NULL);

    health_add(health,
        &(struct health_item){ kind->is_problem, kind->code, name, text, "", remedy, NULL });
    free(text);
    free(remedy);
}

static void
assess_place(const struct place_facts *place, struct health *health)
{
    const char *name = place->name;
    const uint64_t specials = place->findings[HEALTH_FILES_SPECIAL];

    for (enum health_code code = 0; code < HEALTH_CODES; code++) {
        const uint64_t count = place->findings[code];
        const bool has_directories = code == HEALTH_FILES_MISSING && count > 1;

        if (code == HEALTH_FILES_LOST && place->has_refused_files)
            add_refused(health, name, count);
        else if (code == HEALTH_VERSIONS_DAMAGED && count > 0 &&
            health_has(health, HEALTH_FOLDER_LOST_FILES))
            add_held_damage(health, name, count);
        else if (count > 0 && finding_phrases[code])
            add(health, code, name, NULL, "%s: %" PRIu64 " file%s%s %s", name, count, plural(count),
                has_directories ? " or directories" : "", finding_phrases[code]);
    }
    if (specials > 0)
        add(health, HEALTH_FILES_SPECIAL, name, NULL,
            "%s: %" PRIu64 " link%s or special file%s that knarr did not create", name, specials,
            plural(specials), plural(specials));
    if (place->findings[HEALTH_NO_RECOVERY_POINT] > 0)
        add(health, HEALTH_NO_RECOVERY_POINT, name, NULL, "%s: no space for a recovery point",
            name);
    if (place->scan == SCAN_OVERDUE)
        add(health, HEALTH_SCAN_OVERDUE, name, NULL, "%s: the scan is overdue", name);
    else if (place->scan == SCAN_CATCHES_UP)
        add(health, HEALTH_SCAN_LATE, name, NULL, "%s: the scan is late, and is catching up", name);
    if (place->expiry && *place->expiry)
        add(health, HEALTH_BUCKET_EXPIRES, name, NULL, "%s: %s", name, place->expiry);
    if (place->unknown_rule && *place->unknown_rule)
        add(health, HEALTH_BUCKET_RULE_UNKNOWN, name, NULL, "%s: %s", name, place->unknown_rule);
    if (place->archiving && *place->archiving)
        add(health, HEALTH_BUCKET_ARCHIVES, name, NULL, "%s: %s", name, place->archiving);
    if (place->manifest_refusal && *place->manifest_refusal)
        add(health, HEALTH_MANIFEST_UNREADABLE, name, NULL,
            "a backup's manifest or recovery kit is unusable: %s", place->manifest_refusal);
}

static void
assess_snapshots(const struct health_facts *facts, struct health *health)
{
    if (facts->are_snapshots_silent)
        add(health, HEALTH_SNAPSHOTS_STOPPED, "", NULL,
            "the process that saves OpenViking's index has stopped");
    else if (facts->snapshot_failure && *facts->snapshot_failure)
        add(health, HEALTH_SNAPSHOTS_FAILING, "", NULL, "OpenViking's index is not saved: %s",
            facts->snapshot_failure);
}

/* ---- the verdict --------------------------------------------------------------------------- */

struct health
health_assess(const struct health_facts *facts)
{
    struct health health = { .count = 0 };

    assess_server(facts, &health);
    for (size_t i = 0; i < facts->node_count; i++)
        assess_node(&facts->nodes[i], facts->leader, &health);
    assess_primary(facts, &health);
    assess_backups(facts, &health);
    assess_folders(facts, &health);
    for (size_t i = 0; i < facts->place_count; i++) /* after the folders, for their alarms */
        assess_place(&facts->places[i], &health);
    assess_snapshots(facts, &health);
    conditions_add(facts, &health);
    return health;
}
