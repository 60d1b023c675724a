#include "client/backups/numbers.h"

#define FIELD(name) #name, offsetof(struct knarr_backup_status, name)

const struct status_number status_numbers[] = {
    { FIELD(pending), NUMBER_GAUGE, "knarr_backup_pending_changes",
        "Changes that the backup lacks." },
    { FIELD(pending_bytes), NUMBER_GAUGE, "knarr_backup_pending_bytes",
        "Bytes of the changes that the backup lacks." },
    { FIELD(quarantined), NUMBER_GAUGE, "knarr_backup_quarantined_paths",
        "Paths in quarantine after too many failures." },
    { FIELD(refused), NUMBER_GAUGE, "knarr_backup_refused_paths",
        "Paths that the backup refuses." },
    { FIELD(applied), NUMBER_COUNTER, "knarr_backup_applied_total",
        "Changes that the backup has." },
    { FIELD(superseded), NUMBER_COUNTER, "knarr_backup_superseded_total",
        "Changes that a newer one of the same path has replaced." },
    { FIELD(failures), NUMBER_COUNTER, "knarr_backup_failures_total",
        "Attempts that have failed." },
    { FIELD(excluded), NUMBER_COUNTER, "knarr_backup_excluded_total",
        "Changes that a rule excludes from the backup." },
    { FIELD(promised), NUMBER_COUNTER, NULL, NULL },
    { FIELD(older), NUMBER_GAUGE, NULL, NULL },
    { FIELD(unknown), NUMBER_GAUGE, "knarr_backup_unknown_files",
        "Files that the primary never had; knarr backup prune lists them." },
    { FIELD(set_aside), NUMBER_GAUGE, NULL, NULL },
    { FIELD(missing), NUMBER_GAUGE, "knarr_backup_missing_files",
        "Files that are gone from the primary, though no client removed them." },
    { FIELD(faults), NUMBER_GAUGE, NULL, NULL },
    { FIELD(scanned_s), NUMBER_GAUGE, NULL, NULL },
    { FIELD(left_out), NUMBER_GAUGE, NULL, NULL },
    { FIELD(keep_days), NUMBER_GAUGE, NULL, NULL },
    { FIELD(keep_months), NUMBER_GAUGE, NULL, NULL },
    { FIELD(versions_bytes), NUMBER_GAUGE, "knarr_backup_versions_bytes",
        "Size of the earlier versions." },
    { .key = NULL },
};

uint64_t
status_number_at(const struct knarr_backup_status *status, size_t offset)
{
    return *(const uint64_t *) ((const char *) status + offset);
}
