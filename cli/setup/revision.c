#include "cli/setup/revision.h"

#include "base/bucket/credentials.h"
#include "base/bytes.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/path.h"
#include "base/names/shell.h"
#include "base/system/mount.h"
#include "base/system/program.h"
#include "cli/commands/backup/regions.h"
#include "cli/line/options.h"
#include "client/backups/operate.h"
#include "conf/changes.h"
#include "conf/text/edit.h"
#include "conf/text/secrets.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static enum exit_code
lock_and_read(struct revision *self, const char *name)
{
    const bool exists = realpath(name, self->path);
    char *directory = exists ? view_dup(path_parent(view_of(self->path))) : NULL;
    FILE *file = NULL;
    struct report report;
    bool is_read;

    /* For a mount that is in the way, conf_check_replaceable() has better advice than errno. */
    if (exists &&
        (mount_obstacle(name) || (access(directory, W_OK) == 0 && access(self->path, W_OK) == 0)))
        self->directory = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    free(directory);
    if (self->directory >= 0 && flock(self->directory, LOCK_EX) == 0)
        file = fopen(self->path, "re");
    if (!file)
        return call_failed("this command must change %s: %s%s", name, strerror(errno),
            errno == EACCES ? ". Run the command with sudo" : "");
    is_read = getdelim(&self->old, &(size_t){ 0 }, '\0', file) > 0 && !ferror(file);
    fclose(file);
    if (!is_read)
        return call_failed("cannot read %s", name);
    if (conf_check_replaceable(name, self->old, &report) != DONE)
        return call_failed("%s", report.text);
    self->text = memory_print("%s", self->old);
    return EXIT_DONE;
}

bool
revision_open(struct revision *self)
{
    *self = (struct revision){ EXIT_USAGE, call_conf(true), .server.is_for_own_node = true,
        .directory = -1 };
    if (self->conf)
        self->code = lock_and_read(self, self->conf->file);
    return revision_check(self);
}

/* Connect now, because the new text may have a different endpoint. */
bool
revision_begin(struct revision *self)
{
    if (revision_open(self) && call_has_server() && !call_connect(&self->server))
        self->code = self->server.status;
    return self->code == EXIT_DONE;
}

void
revision_edit(struct revision *self, const char *key, const char *value)
{
    struct report report;

    if (self->code == EXIT_DONE && edit_text(&self->text, key, value, &report) != DONE)
        self->code = call_failed("%s", report.text);
}

void
revision_set(struct revision *self, const char *key, json_t *take_value)
{
    char *value = edit_literal(take_value, 0);

    if (self->code == EXIT_DONE && !value)
        self->code = call_failed("the value for %s is missing, or is not UTF-8", key);
    revision_edit(self, key, value);
    free(value);
}

void
revision_ask(struct revision *self, const char *key, const char *question)
{
    char buffer[8192];
    const char *line;
    struct view value;

    if (self->code != EXIT_DONE)
        return;
    line = isatty(STDIN_FILENO) ? getpass(question) : fgets(buffer, sizeof buffer, stdin);
    value = line ? secret_trim(line, line + strcspn(line, "\r\n")) : view_of("");
    if (value.length > 0)
        revision_set(self, key, json_stringn(value.at, value.length));
    else
        self->code = call_failed("give the value of %s as a line on standard input", key);
}

bool
revision_check(struct revision *self)
{
    struct conf *next;

    if (self->code != EXIT_DONE)
        return false;
    conf_problems_free(&self->problems);
    if (conf_parse(&next, self->text, strlen(self->text), self->conf->file, &self->problems) ==
        DONE) {
        conf_free(&self->conf);
        self->conf = next;
    } else {
        conf_problems_print(&self->problems);
        self->code = call_failed("the configuration would be wrong; nothing was changed");
    }
    return next;
}

static bool
save(struct revision *self, const char *text)
{
    struct report report;
    const bool is_saved = conf_replace(self->path, text, &report) == DONE;

    if (!is_saved)
        self->code = call_failed("%s", report.text);
    return is_saved;
}

bool
revision_save(struct revision *self)
{
    struct report report;

    if (!revision_check(self))
        return false;
    if (secrets_have_readers(self->conf) &&
        secrets_hide(&self->text, self->conf, self->old, &report) != DONE)
        self->code = call_failed("%s", report.text);
    return revision_check(self) && save(self, self->text);
}

void
revision_undo(struct revision *self)
{
    if (save(self, self->old))
        call_notice("%s was not changed", self->conf->file);
}

static bool
on_reload_item(void *context, const struct knarr_reload_item *item)
{
    struct revision *self = context;

    self->has_changed_setting |= strcmp(item->what, "changed") == 0;
    self->takes_keys |= regions_lose_keys(item);
    if (strcmp(item->what, "restart") == 0)
        self->code = call_failed("%s needs a restart: stop the server" HOW_TO_STOP
                                 ", and repeat the command",
            item->path);
    else if (strcmp(item->what, "problem") == 0)
        self->code = call_failed("%s", item->text);
    else if (*item->text)
        call_notice("%s", item->text);
    return true;
}

static bool
changes_a_setting(const struct revision *self)
{
    struct conf_problems problems = { 0 };
    struct conf_changes changes = { 0 };
    struct conf *old;
    bool differs;

    if (conf_parse(&old, self->old, strlen(self->old), self->conf->file, &problems) == DONE)
        conf_compare(old, self->conf, &changes);
    differs = changes.count > 0;
    conf_changes_free(&changes);
    conf_problems_free(&problems);
    conf_free(&old);
    return differs;
}

static void
reload(struct revision *self)
{
    struct knarr_result result;

    operate_reload(self->server.knarr, self->is_forced ? RELOAD_PLAIN : RELOAD_KEEPS_COVERAGE,
        on_reload_item, self, &result);
    if (self->lost && strcmp(result.cause, cause_name(CAUSE_CONFLICT)) == 0) {
        call_warn_of_loss(result.reason);
        knarr_result_clear(&result);
        knarr_accept(self->server.knarr, self->lost, true, &result);
        self->has_changed_setting = true;
    }
    if (call_end(&result) != EXIT_DONE)
        self->code = EXIT_FAILED;
    if (self->code == EXIT_DONE && !self->has_changed_setting && changes_a_setting(self))
        call_notice("warning: the server saw no change. Does it use a file other than %s?",
            self->conf->file);
    if (self->code != EXIT_DONE)
        revision_undo(self);
}

static void
advise_other_nodes(const struct conf_cluster *cluster)
{
    struct bytes names = { NULL, 0, 0 };

    for (unsigned node = 0; node < cluster->node_count; node++) {
        bytes_add_text(&names, node > 0 ? ", " : "");
        bytes_add_text(&names, cluster->nodes[node].name);
    }
    call_notice("each node has its own ov.conf: run this command once on each of the nodes %s. To "
                "find a node with other backups, rules or keys: " CMD "knarr status" CMD_END,
        bytes_text(&names));
    bytes_free(&names);
}

bool
revision_apply(struct revision *self)
{
    if (revision_save(self) && self->server.knarr)
        reload(self);
    if (self->code != EXIT_DONE)
        return false;
    if (!self->server.knarr) {
        conf_problems_print(&self->problems);
        call_notice("no server is running; the change takes effect at the next start");
    }
    if (self->conf->cluster.name)
        advise_other_nodes(&self->conf->cluster);
    if (conf_exposes_secrets(self->conf))
        call_notice("warning: every user can read the secrets in %s; run: " CMD
                    "chmod o-r %s" CMD_END,
            self->conf->file, shell_word(self->conf->file).text);
    return true;
}

enum exit_code
revision_end(struct revision *self)
{
    if (self->takes_keys && self->code == EXIT_DONE)
        self->code = regions_await_reload(self->server.knarr);
    knarr_close(&self->server.knarr);
    if (self->directory >= 0)
        close(self->directory);
    conf_free(&self->conf);
    conf_problems_free(&self->problems);
    free(self->old);
    free(self->text);
    return self->code;
}

/* The check runs in a process of its own, because it gives up root, and may hang on a dead disk. */
void
revision_check_backup(struct revision *self, const char *name)
{
    char *program = program_beside("knarrd");
    char *const mode = self->lost ? "lost" : self->is_forced ? "forced" : NULL;
    char *const words[] = { "knarr", "backup", "check", "--config", self->conf->file, "--",
        (char *) (uintptr_t) name, mode, NULL };
    const int input = memfd_create("ov.conf", MFD_CLOEXEC);
    int status = EXIT_FAILED;
    pid_t child;

    if (dprintf(input, "%s", self->text) < 0 ||
        program_spawn(&child, program, words, (struct inheritance){ input, -1, -1, environ, -1 }) !=
            0 ||
        waitpid(child, &status, 0) < 0 || !WIFEXITED(status))
        self->code = call_failed("the program %s could not check the backup", program);
    else if (WEXITSTATUS(status) != EXIT_DONE)
        self->code = EXIT_FAILED;
    close(input);
    free(program);
}
