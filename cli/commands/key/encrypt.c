#include "cli/commands/key/encrypt.h"

#include "actors/encryption/kit.h"
#include "actors/server/keyring.h"
#include "base/health/health.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "cli/commands/commands.h"
#include "cli/line/options.h"
#include "cli/output/text.h"
#include "cli/setup/admin.h"
#include "cli/setup/revision.h"
#include "conf/service.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#define KEY_LEGACY KEY_KNARR ".legacy_plaintext"

static int is_forced, is_key_only;

const struct poptOption key_encrypt_options[] = {
    { "force", 0, POPT_ARG_NONE, &is_forced, 0,
        "finish without the backups that are away; the server won't use them until you run this "
        "command again",
        NULL },
    POPT_TABLEEND,
};

const struct poptOption key_rotate_options[] = {
    { "key-only", 0, POPT_ARG_NONE, &is_key_only, 0,
        "only create the new key; 'knarr key encrypt' converts the files later", NULL },
    POPT_TABLEEND,
};

static enum outcome
create_key(struct conf *conf, const struct call *call, struct report *report)
{
    (void) call;
    return keyring_init(conf, report);
}

static enum outcome
replace_key(struct conf *conf, const struct call *call, struct report *report)
{
    (void) call;
    return keyring_rotate(conf, report);
}

enum exit_code
run_key_init(struct call *call)
{
    return admin_run(call, AS_SERVER_USER, create_key);
}

/* Create or replace the key in a child process, so that this process stays root. */
static bool
write_key_quietly(struct call *call,
    enum outcome (*write_key)(struct conf *, const struct call *, struct report *))
{
    pid_t child;
    int status;

    fflush(NULL);
    child = fork();
    if (child == 0 && freopen("/dev/null", "w", stdout))
        _exit((int) admin_run(call, AS_SERVER_USER, write_key));
    if (child == 0)
        _exit(EXIT_FAILED);
    if (child < 0)
        call_failed("cannot start a process: %s", strerror(errno));
    return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}

/* Make a missing key file for a running server, which may be unable to write the key's directory. */
static bool
provide_key(const struct conversion *self, const struct conf *next)
{
    return next->keys || next->key_provider != KEY_LOCAL || self->is_stopped ||
        write_key_quietly(self->call, create_key);
}

/* Turn encryption on in ov.conf, and restart. After a refusal, ov.conf is as before. */
static bool
change_settings(struct conversion *self, bool allows_plain)
{
    enum restart_result restart = RESTART_REFUSED;
    struct revision revision;

    if (revision_begin(&revision) && !revision.conf->encrypts)
        revision_edit(&revision, "encryption.enabled", "true");
    if (revision.code == EXIT_DONE && revision.conf->allows_plain != allows_plain)
        revision_edit(&revision, KEY_LEGACY, allows_plain ? "\"allow\"" : "\"refuse\"");
    if (revision_check(&revision) && provide_key(self, revision.conf) && revision_save(&revision)) {
        restart = conversion_restart(self, false);
        if (restart == RESTART_REFUSED)
            revision_undo(&revision);
    }
    if (restart == RESTART_DONE) {
        conf_free(&self->conf);
        self->conf = conf_hold(revision.conf);
    }
    revision_end(&revision);
    return restart == RESTART_DONE;
}

static void
print_key(const struct conf *conf, const char *which)
{
    if (conf->key_provider == KEY_LOCAL)
        text_line(stdout, "The %s is in %s. Without this key, the files are lost.", which,
            conf->key_file);
    else
        printf("The %s is in Vault. Without Vault's storage, the files are lost.\n", which);
    printf("Keep a copy of %s on another machine.\n",
        conf->key_provider == KEY_LOCAL ? "it" : "that storage");
    fflush(stdout);
}

/* The record of a test belongs to one key, so we read the settings and the key again. */
static void
advise_key_copy(void)
{
    [[gnu::cleanup(conf_free)]] struct conf *conf = call_conf(false);

    if (!conf || !conf->encrypts || !kit_lacks_key_copy(conf))
        return;
    puts("The status fails until you have tested a copy of the root key. Keep the copy away from "
         "this machine, for example on a USB stick:");
    text_advice(stdout, "    %scp %s COPY", service_sudo(), shell_word(conf->key_file).text);
    text_advice(stdout, "    " CMD "knarr drill --key COPY" CMD_END);
}

static void
print_places(const struct conversion *self, const struct audit *audit)
{
    const bool has_commands = remedy_has_command(audit->text, "knarr backup prune") ||
        remedy_has_command(audit->text, "knarr rm");
    char *rest = audit->text;

    for (const char *line; (line = strsep(&rest, "\n")) && *line;)
        text_advice(stdout, "%s", line);
    if (has_commands && self->is_stopped)
        text_advice(stdout, "Before you run these commands, start the server" HOW_TO_START);
}

static enum exit_code
print_end(const struct conversion *self, const struct audit *audit, bool is_complete)
{
    if (audit->has_old_history) {
        call_notice("not finished, because the primary's former history lacks the current key. To "
                    "give it up: " CMD "knarr backup prune primary" CMD_END ". Then run: " CMD
                    "knarr key encrypt" CMD_END);
        return self->is_rotation ? EXIT_DONE : EXIT_FAILED;
    }
    if (is_complete && !self->conf->allows_plain) {
        puts("Done. The server accepts only encrypted files.");
        return EXIT_DONE;
    }
    if (self->conf->allows_plain)
        return call_failed(
            "not finished: new files are encrypted, but the server still accepts plain files. "
            "Resume or attach each backup, or follow its advice above, and run again: " CMD
            "knarr key encrypt" CMD_END "%s",
            is_forced ? "" : ". If a disk is gone for good, add --force");
    if (self->is_rotation) { /* the new key is in use; `key audit` decides about the old key */
        call_notice("some backups still use the old key, so keep it. When they are back, run " CMD
                    "knarr key encrypt" CMD_END);
        return EXIT_DONE;
    }
    call_notice("the server accepts only encrypted files, but some backups are not fully encrypted "
                "yet. When they are back, run again: " CMD "knarr key encrypt" CMD_END);
    return is_forced ? EXIT_DONE : EXIT_FAILED;
}

/* Convert all files. If all places are then encrypted, stop accepting plain files. */
static enum exit_code
convert_and_finish(struct conversion *self)
{
    enum convert_result converted;
    struct audit audit;
    bool is_complete, may_finish;

    text_advice(stdout,
        "Converting the existing files. To go on after an interruption: " CMD
        "knarr key encrypt" CMD_END);
    fflush(stdout);
    converted = conversion_convert(self);
    if (converted == CONVERT_FAILED)
        return call_failed(
            "not finished; remove the cause, and run again: " CMD "knarr key encrypt" CMD_END);
    if (conversion_audit(self, &audit))
        print_places(self, &audit);
    free(audit.text);
    is_complete = converted == CONVERT_DONE && audit.is_complete;
    /* The server would close a backup with plain files, and then no prune could remove them. */
    may_finish = is_complete || (is_forced && !audit.has_open_plain);
    if (self->conf->allows_plain && may_finish && !change_settings(self, false))
        return call_failed(
            "not finished; remove the cause, and run again: " CMD "knarr key encrypt" CMD_END);
    return print_end(self, &audit, is_complete);
}

/*
 * Encrypt all files. If ov.conf has the final settings already, accept plain files again only if a
 * place has such files: the settings may be edited by hand, or a plain disk may have come back.
 */
static enum exit_code
encrypt_all(struct conversion *self)
{
    const bool is_final = self->conf->encrypts && !self->conf->allows_plain;
    const enum restart_result restart = is_final ? conversion_restart(self, true) : RESTART_REFUSED;
    struct audit audit = { .has_plain = true };
    enum exit_code code = EXIT_FAILED;

    if (restart == RESTART_FAILED || (restart == RESTART_DONE && !conversion_audit(self, &audit))) {
        free(audit.text);
        return EXIT_FAILED;
    }
    if (!audit.has_plain || change_settings(self, true)) {
        puts("Encryption is on. It hides the content of files, but their names stay readable.");
        print_key(self->conf, "root key");
        if (audit.has_plain || audit.has_retired || audit.may_have_plain_rows) {
            code = convert_and_finish(self);
        } else {
            print_places(self, &audit);
            code = print_end(self, &audit, audit.is_complete);
        }
    }
    free(audit.text);
    return code;
}

/* Return true if this is a single server. Otherwise print the reason. */
static bool
is_possible(const struct conf *conf)
{
    if (conf->cluster.name)
        call_failed("this command cannot change a cluster, because each node has its own ov.conf "
                    "and key file. Encrypt the single server before you form the cluster");
    return !conf->cluster.name;
}

enum exit_code
run_key_encrypt(struct call *call)
{
    struct conversion self = { call, .conf = call_conf(true) };
    enum exit_code code = self.conf ? EXIT_FAILED : EXIT_USAGE;

    if (self.conf && is_possible(self.conf)) {
        self.is_stopped = !call_has_server();
        code = encrypt_all(&self);
        conversion_stop_private_server(&self);
        advise_key_copy();
    }
    conf_free(&self.conf);
    return code;
}

static enum exit_code
rotate(struct conversion *self)
{
    if (!write_key_quietly(self->call, replace_key))
        return EXIT_FAILED;
    print_key(self->conf, "new root key");
    puts(OLD_KIT_WARNING);
    if (conversion_restart(self, false) != RESTART_DONE)
        return call_failed(
            "the files still have the old key; to go on, run " CMD "knarr key encrypt" CMD_END);
    return convert_and_finish(self);
}

/*
 * Without encryption there are no files to convert, and in a cluster each node needs a copy of the
 * key first. In both cases we only create the key, and name the next step.
 */
enum exit_code
run_key_rotate(struct call *call)
{
    struct conversion self = { call, .conf = call_conf(false), .is_rotation = true };
    enum exit_code code;

    if (is_key_only || !self.conf || !self.conf->encrypts || self.conf->cluster.name) {
        code = admin_run(call, AS_SERVER_USER, replace_key);
    } else {
        self.is_stopped = !call_has_server();
        code = rotate(&self);
        conversion_stop_private_server(&self);
        advise_key_copy();
    }
    conf_free(&self.conf);
    return code;
}
