/*
 * unseen - a backup that does not answer may have acknowledged writes that no other backup has:
 *
 *     1. In sync mode, one of two backups acknowledges a write, and the client gets its answer.
 *     2. The primary dies, and that backup is unreachable.
 *     3. The other backup has never heard of the write, so a recovery from it would look complete.
 *
 * A recovery can be repeated once the backup is back, so it goes on, but warns and fails at the
 * end. A promotion uses up a backup and cannot be repeated, so it refuses.
 *
 * Tests: an_unseen_backup_that_may_have_acknowledged_a_write_fails_the_recovery, in
 * new_machine_story.py; an_unseen_backup_needs_without, in promote_loss_story.py.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/policy/rules.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "base/system/rights.h"
#include "conf/service.h"

#include <pwd.h>

/* A backup of this machine's service has the right owner, and only the command has the wrong user. */
enum outcome
recovery_check_owner(const char *directory, bool writes, struct report *report)
{
    const struct passwd *service;
    struct report refusal;
    struct stat found;

    if (rights_check_tree((struct rights_tree){ directory, PLACE_MARKER }, writes, &refusal) ==
        DONE)
        return DONE;
    service = getpwnam(SERVICE_USER);
    if (service && stat(directory, &found) == 0 && found.st_uid == service->pw_uid)
        return DONE;
    *report = refusal;
    return REFUSED;
}

/* Return what the operator can do to let a recovery read this backup. The caller frees the text. */
static char *
print_way_to(const struct conf_backend *backup)
{
    if (backup_has_worker(backup))
        return memory_print("set \"server\" in /etc/knarr/%s.conf on its worker's machine to the "
                            "address of this machine, and run there: " CMD
                            "sudo systemctl restart knarr-worker@%s" CMD_END,
            backup->name, backup->name);
    return memory_print(backup->bucket ? "check the address and the keys of %.200s in ov.conf"
                                       : "connect its disk at %.200s",
        backup->place);
}

void
unseen_warn(struct recovery_run *self)
{
    const struct recovery_source *const end = &self->sources[self->source_count];
    uint64_t unseen = 0;

    for (const struct recovery_source *source = &self->sources[SOURCE_BACKUPS]; source < end;
         source++)
        if (!source->has_rows && !source->answers)
            unseen |= UINT64_C(1) << source_index(self, source);
    unseen = rules_sole_acknowledgers(self->conf, unseen);
    for (size_t b = 0; b < self->conf->backup_count; b++) {
        const struct conf_backend *backup = &self->conf->backups[b];
        char *way = print_way_to(backup);

        if (unseen >> b & 1)
            summary_warn(self,
                "'%s' may have acknowledged writes that no other backup has. To get them, %s, and "
                "repeat this command before you start the server" HOW_TO_START
                ". To go on without them: " CMD "knarr backup remove %s --force" CMD_END,
                backup->name, way, backup->name);
        free(way);
    }
}

/*
 * If one of the backups is a disk, we use it as the example, because a command looks for disks
 * first.
 */
enum outcome
recovery_refuse_unseen(const struct conf *conf, uint64_t unseen, struct report *report)
{
    const struct conf_backend *example = NULL;
    struct bytes options = { NULL, 0, 0 };
    char *way;

    for (const struct conf_backend *backup = conf->backups;
         backup < conf->backups + conf->backup_count; backup++) {
        if (!(unseen >> (backup - conf->backups) & 1))
            continue;
        if (!example || example->bucket || backup_has_worker(example))
            example = backup;
        bytes_add_text(&options, " --without ");
        bytes_add_text(&options, shell_word(backup->name).text);
    }
    if (!example)
        return DONE;
    if (!example->bucket && !backup_has_worker(example) &&
        recovery_check_owner(example->place, true, report) != DONE)
        return REFUSED;
    way = print_way_to(example);
    report_set(report, REFUSED, CAUSE_NOT_FOUND,
        "the backup '%s' was not seen, and may have writes that no other backup has. To get them, "
        "%s, and repeat this command. To go on without %s, add%s",
        example->name, way, __builtin_popcountll(unseen) > 1 ? "all unseen backups" : "them",
        bytes_text(&options));
    free(way);
    bytes_free(&options);
    return REFUSED;
}

enum outcome
recovery_refuse_second_primary(const char *backup, const struct marker *marker,
    struct report *report)
{
    return report_set(report, REFUSED, CAUSE_CONFLICT,
        "'%s' has already become the primary of the server at %.200s. Use that server. Only if it "
        "is lost, too, and you give up its writes, add --without %s",
        backup, marker->used_by, shell_word(backup).text);
}

enum outcome
unseen_refuse(const struct recovery_run *self, struct report *report)
{
    uint64_t unseen = 0;

    for (unsigned i = SOURCE_BACKUPS; i < self->source_count; i++) {
        const struct recovery_source *source = &self->sources[i];

        if (source->marker.workspace[0] && !source->marker.name[0])
            return recovery_refuse_second_primary(source->name, &source->marker, report);
        if (!source->answers)
            unseen |= UINT64_C(1) << source_index(self, source);
    }
    return recovery_refuse_unseen(self->conf, unseen & ~self->destination->without, report);
}
