#ifndef CLI_COMMANDS_RECOVER_RECOVER_INTERNAL_H
#define CLI_COMMANDS_RECOVER_RECOVER_INTERNAL_H

/*
 * recover_internal - the state and the steps of one run of `knarr recover` (recover.h).
 *
 * The operator names one backup, the *origin*. We read its marker, the file that says whose backup
 * it is, and open its recovery kit. From the kit we make the ov.conf and the keys for this machine.
 * With --to, we only extract the files into a directory. These files share the work:
 *
 *     recover.c       the options, and the order of the steps
 *     origin.c        the backup: its marker, the key, and the kit
 *     suspect.c       a kit that an intruder may have written: saves its text, and says what to do
 *     bare.c          reads that text without obeying it
 *     newest_kit.c    the kit of another backup, if that is newer
 *     attempt.c       what an unfinished recovery has written
 *     settings.c      the ov.conf for this machine
 *     survivor.c      the named place is a surviving primary, and not a backup
 *     primary_dir.c   the directory of the new primary
 *     files.c         the root key and the other files that ov.conf names
 *     machine.c       the package's service, and the workspace
 *     backup_owner.c  the owner of the backup's directory
 *     folders.c       what to do about the watched folders afterwards
 *     extract.c       --to
 *     outdir.c        the directory of --to, and the workspace in it
 *     tree.c          the files in that directory
 *     join.c          `knarr cluster join`: the kit comes from a leader, and no backup takes part
 *
 * `knarr promote --location` sets its machine up with the same steps (promote/location.c).
 */

#include "actors/encryption/kit.h"
#include "actors/recovery/recovery.h"
#include "backends/place/place.h"
#include "base/memory.h"
#include "cli/setup/draft.h"
#include "cli/setup/install.h"
#include "cli/setup/pinned.h"

#include <jansson.h>
#include <popt.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/types.h>

#define KEY_FILE_SETTING "encryption.local.key_file"
#define OTHERS_UNKNOWN                                                                          \
    "Without the old settings, knarr cannot ask other backups. If you had another one, it may " \
    "have later changes. To get them, "

enum { DIRECTORY_MODE = 0750 }; /* of those that we make for the server */

/* The search for a newer kit on the other backups. */
struct newest_kit {
    json_t *answers; /* by name: whether an asked backup has answered; null if the search failed */
    char *backup;    /* whose kit we have taken; NULL: that of --location */
    struct report failure; /* newer settings were not taken; or an empty text */
    /*
     * For --to, a bit for each of the old server's backups: it has later changes, or it may have.
     */
    uint64_t ahead, uncompared;
};

/* What an interrupted run of the command has left on this machine. */
struct earlier_attempt {
    json_t *record;    /* or NULL */
    struct conf *conf; /* the present ov.conf, if it is as that attempt wrote it; else NULL */
    bool has_dir;      /* --dir and --port, of that attempt or of this one */
    int port;
    bool is_foreign; /* ov.conf is from an attempt with a backup of another server */
};

/* What the recovery has learnt about the watched folders (actors/manifest/folder_record.h). */
struct recovered_folders {
    struct bytes record;
    struct bytes alarms, with_later_work; /* those that the server will raise; some of these */
    struct bytes later_files;             /* of those, if they are few: paths, each with a NUL */
};

struct recovery {
    /* The options. The draft (conf/draft.h) has the backup's location, --dir and --port. */
    struct draft draft;
    char *location, *from, *to, *key, *vault_settings, *config, *at;
    int uses_vault, is_consistent, takes_unlisted, is_unverified, trusts_kit, overwrites;
    int fences, is_step, wants_json;
    uint64_t at_ns;
    const char *only;     /* the PATH of --to, as typed; or NULL */
    bool promotes;        /* the backup will be the primary, so the old primary does not matter */
    const char **without; /* the backups that a promotion does not read; or NULL */

    /* origin.c */
    struct conf *probe;        /* settings with the origin as the only backup; NULL in a join */
    struct bucket *configured; /* --to: the backup's bucket, as ov.conf has it; or NULL */
    struct place place;
    struct keys *keys;  /* NULL: the files are plain, and no kit is open */
    struct kit kit;     /* lacks `settings` if no kit is open, or if the kit is suspect */
    char *suspect_text; /* the settings of a suspect kit, which nothing obeys; or NULL */

    /* settings.c */
    char *file, *text; /* the new ov.conf */
    struct conf *conf;
    bool is_service;
    bool keeps_file;       /* the present ov.conf has this backup, and counts instead of the kit */
    bool replaces_package; /* the present ov.conf is the unedited file of the package */
    bool replaces_worker;  /* with `keeps_file`: the backup is remote there, and becomes local */
    struct conf *extended; /* the present ov.conf, if its primary gets this backup; or NULL */
    uid_t owner;           /* the user of the server */

    char *old_primary; /* the kit's directory for the primary; or NULL */
    char *own_item;    /* the backup's entry in the settings of the first kit; or NULL */

    struct recovered_folders folders;
    struct newest_kit newest;
    struct earlier_attempt attempt;
    bool is_set_up; /* the keys and ov.conf are in place */
    struct report report;
};

#define recovery_refuse(self, ...) report_set(&(self)->report, REFUSED, CAUSE_CONFIG, __VA_ARGS__)

/* Return true if the recovery may follow an attack. An intruder on the server can write any kit. */
static inline bool
recovery_suspects_kit(const struct recovery *self)
{
    return self->at && !self->trusts_kit;
}

/* Return true if the named place is not a backup, but a primary. */
static inline bool
recovery_has_primary(const struct recovery *self)
{
    return self->probe && self->place.marker.id[0] && !self->place.marker.name[0];
}

/* Return true if that primary is what an interrupted recovery has left. No server has used it. */
static inline bool
recovery_has_partial_primary(const struct recovery *self)
{
    return recovery_has_primary(self) && !self->place.marker.workspace[0] &&
        !self->place.marker.used_by[0];
}

static inline bool
recovery_leaves_out(const struct recovery *self, const char *backup)
{
    for (const char **each = self->without; each && *each; each++)
        if (strcmp(*each, backup) == 0)
            return true;
    return false;
}

/* Return the stream for explanations. With --json, standard output has only the result. */
static inline FILE *
recovery_out(const struct recovery *self)
{
    return self->wants_json ? stderr : stdout;
}

/* Return the last sentence of a refusal: a way to the files without a server. */
static inline const char *
recovery_hint(const struct recovery *self)
{
    return self->probe && !self->promotes ? ". To get only the files, add --to DIR" : "";
}

/* origin.c */
enum outcome origin_open(struct recovery *);
/* For --to: open a backup of this machine's ov.conf, with its keys. NULL: the only backup. */
enum outcome origin_take_configured(struct recovery *, const struct conf *,
    const struct conf_backend *);
/* Give settings made from the draft all parameters of a bucket in this machine's ov.conf. */
void origin_share_bucket(const struct recovery *, struct conf *);
/* Find the key, and open the kit. `present` is the ov.conf of this machine, or NULL. */
enum outcome origin_unlock(struct recovery *, const struct conf *present);
/*
 * Refuse a kit that may be outdated or forged, because it would switch the verification of files
 * off. `conf` has the kit's other backups, or is NULL.
 */
enum outcome origin_check_kit(struct recovery *, const struct conf *);

/* newest_kit.c */
/*
 * Ask the backups that can answer by now. True: we have another kit, so prepare the settings again.
 */
bool newest_kit_take(struct recovery *);
/* Return the backups that we have asked in vain, a bit for each. */
uint64_t newest_kit_unanswered(const struct recovery *);
/*
 * Return false, and say why, if we could not take the newest settings. `has_read_all` means that
 * the recovery has read every backup.
 */
bool newest_kit_confirm(struct recovery *, bool has_read_all);
/* For --to: find out which other backups of the old settings have later changes at this path. */
void newest_kit_compare(struct recovery *, const char *path, const char *redone_directory);

/* attempt.c */
void attempt_load(struct recovery *); /* its --dir and --port count, unless they are given again */
uint64_t attempt_kit_ns(const struct recovery *); /* the date of its kit; or 0 */
/* Return the settings for a surviving primary that it has written or extended; or NULL. */
const char *attempt_survivor(const struct recovery *);
void attempt_remove_files(const struct recovery *); /* those from its kit, but not ov.conf */
/* Remember a file that we write from the kit, so that a later attempt can remove it. */
void attempt_note_file(struct recovery *, const char *path, const char *text);
enum outcome attempt_save(struct recovery *, const char *settings); /* before ov.conf itself */
void attempt_end(const struct recovery *);
void attempt_fini(struct earlier_attempt *);

/* suspect.c */
enum outcome suspect_save(struct recovery *); /* beside the new ov.conf */
void suspect_add_folders(struct recovery *);  /* to the new text, all as external ones */
void suspect_advise(const struct recovery *);

/* settings.c */
struct conf *settings_load(const char *file); /* NULL: missing or invalid */
struct conf *settings_parse_quietly(const char *text, const char *file); /* NULL: invalid */
/* Return the kit's settings; without them, this machine's ov.conf if it has the backup; or NULL. */
struct conf *settings_of_old_server(const struct recovery *);
/* Return true if this primary or backup lies at the place of the recovery's backup. */
bool settings_lead_here(const struct recovery *, const struct conf_backend *);
/* Return the item of these settings that stands for the backup, or NULL. */
const struct conf_backend *settings_find_backup(const struct recovery *, const struct conf *);
enum outcome settings_choose_file(struct recovery *); /* the first step of settings_prepare() */
enum outcome settings_prepare(struct recovery *);
/*
 * Change one setting of the new text; NULL removes the setting. Call settings_parse() afterwards.
 */
enum outcome settings_set(struct recovery *, const char *key, const char *text);
enum outcome settings_parse(struct recovery *);
void settings_show(const struct recovery *);
void settings_show_warnings(const struct recovery *); /* among them each unset variable */
enum outcome settings_save(struct recovery *);

/* survivor.c */
/* Check the options for a surviving primary. This may choose the workspace. */
enum outcome survivor_open(struct recovery *);
enum outcome survivor_check_workspace(struct recovery *);
enum outcome survivor_refuse_promotion(struct recovery *); /* with the command that works */
/* Return true if these settings were written for the surviving primary of the recovery's backup. */
bool survivor_awaits_backup(const struct recovery *, const struct conf *present);
enum outcome survivor_adapt_settings(struct recovery *); /* gives the new text that primary */
enum outcome survivor_save_settings(struct recovery *);  /* those that a kit replaces */
void survivor_advise(const struct recovery *);

/* primary_dir.c */
enum outcome primary_dir_adapt(struct recovery *, const char *workspace); /* changes the new text */
void primary_dir_explain(const struct recovery *); /* if the operator may expect another disk */

/* files.c */
enum outcome files_choose_paths(struct recovery *); /* may change the settings */
enum outcome files_save(struct recovery *);
/* Create a file. Its missing parents go to the server's user. */
enum outcome files_create(struct recovery *, const char *path, const char *text, mode_t,
    uid_t owner);
bool files_remove_tree(const char *path); /* false: see errno */
/* Call `each` for the names in an open directory, up to a failure. False: see errno. */
bool files_each(int directory, bool (*each)(void *context, int directory, const char *name),
    void *context);

/* machine.c */
enum outcome machine_check(struct recovery *);
bool machine_keeps_catalog(const struct recovery *); /* the workspace has one, and it will stay */
/* Return true if the catalog has the files of another server. */
bool machine_is_stranger(const struct recovery *, struct catalog *);
enum outcome machine_prepare(struct recovery *);

/* backup_owner.c */
void backup_owner_change(const struct recovery *); /* only root can */

/* folders.c */
void recovery_read_folders(struct recovery *, const struct conf *); /* before a server starts */
void recovery_advise_folders(const struct recovery *, const struct conf *);

/* recover.c */
extern struct recovery recovery_given;             /* by the command line */
extern const struct poptOption location_options[]; /* the key, the bucket's address, and --port */

/* Return the mistake in these options, or NULL. */
const char *recovery_key_mistake(const struct recovery *);
/* The steps on a new machine, in this order. Only the last two change anything. */
enum outcome recovery_open_backup(struct recovery *);
enum outcome recovery_plan(struct recovery *);
enum outcome recovery_set_up(struct recovery *);
/* Record that the operator has a copy of the root key, if she has given one. */
void recovery_note_key_copy(struct recovery *);
/* Say what to do once the files are back. */
void recovery_advise_start(const struct recovery *, const struct conf *);
/*
 * Print a line of explanation. A text of the backup may be hostile, so no control character passes.
 */
void recovery_say(const struct recovery *, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void recovery_fini(struct recovery *);

/* extract.c */
enum outcome extract(struct recovery *);

/* outdir.c */
#define OUTDIR_WORKSPACE INTERNAL_PREFIX "-unfinished" /* in the directory */
#define OUTDIR_RECORDS "delivered" /* in the workspace: what one run tells the next */

struct outdir {
    struct pinned top, workspace;
};

/* Make or check both directories, and lock the workspace. Start with two descriptors of -1. */
enum outcome outdir_open(struct recovery *, struct outdir *);
/* Remove an entry of the workspace, or all of it. False: see errno. */
bool outdir_remove(const struct outdir *, const char *name);
bool outdir_remove_workspace(struct outdir *);
enum outcome outdir_close(struct outdir *, enum outcome, struct report *); /* as pinned_close() */

/* tree.c */
struct tree;

enum outcome tree_open(struct tree **, const struct outdir *, struct report *);
void tree_close(struct tree **); /* also after a failed open */
bool tree_find(void *tree, struct fiber *, const char *path, struct present_file *);
/* Return true if the disk ignores case, and has the path or a parent in another spelling. */
bool tree_collides(void *tree, const char *path);
/*
 * Move the files of a recovered workspace into the tree. Each failure is printed, and sets *has_all
 * to false.
 */
enum outcome tree_deliver(struct tree *, const char *workspace, const char *path, bool *has_all,
    struct report *);

#endif
