#include "base/system/rights.h"

#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/outcome.h"
#include "tests/check.h"

#include <errno.h>
#include <grp.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

enum { SERVICE = 949, PERSON = 54321, GROUP = 4322 }; /* unused ids */

static char directory[] = "/tmp/knarr-rights-XXXXXX";

static void
make(const char *name, mode_t mode, uid_t uid, gid_t gid)
{
    char *path = memory_print("%s/%s", directory, name);
    FILE *file;

    if (path[strlen(path) - 1] == '/') {
        check(mkdir(path, 0700) == 0);
    } else {
        file = fopen(path, "w");
        check(file);
        fclose(file);
    }
    check(chown(path, uid, gid) == 0 && chmod(path, mode) == 0);
    free(path);
}

/* The advice, without the test directory in its paths. */
static char *
advice_for(int error, const char *name)
{
    char *path = memory_print("%s/%s", directory, name);
    char *text = remedy_plain(memory_print("%s", rights_advice(error, path).text)), *at;

    free(path);
    while ((at = strstr(text, directory)))
        memmove(at, at + strlen(directory), strlen(at + strlen(directory)) + 1);
    return text;
}

/* Check the advice in a process of user `uid`, with the extra group `also` unless it is 0. */
static void
says(uid_t uid, gid_t also, int error, const char *name, const char *wanted)
{
    int status = 1;

    if (fork() == 0) {
        check(setgroups(also != 0, &also) == 0 && setgid(uid) == 0 && setuid(uid) == 0);
        if (strcmp(advice_for(error, name), wanted) == 0)
            _exit(0);
        fprintf(stderr, "%s:%s\nnot:%s\n", name, advice_for(error, name), wanted);
        _exit(1);
    }
    check(wait(&status) > 0 && status == 0);
}

static void
a_service_gets_its_directory(void)
{
    make("disk/", 0755, 0, 0);
    make("a b/", 0755, 0, 0);
    make("foreign/", 0700, PERSON, PERSON);
    make("home/", 0750, PERSON, PERSON);
    make("keys/", 0700, 0, SERVICE);
    make("own/", 0755, SERVICE, SERVICE);
    make("own/tree/", 0755, 0, 0);
    make("own/closed/", 0700, 0, 0);
    says(SERVICE, 0, EACCES, "disk/", " for the user 949; run: sudo chown 949: /disk");
    says(SERVICE, 0, EACCES, "disk/file", " for the user 949; run: sudo chown 949: /disk");
    says(SERVICE, 0, EACCES, "disk/x/y/",
        " for the user 949; run: sudo install -d -o 949 /disk/x/y");
    says(SERVICE, 0, EACCES, "a b/", " for the user 949; run: sudo chown 949: '/a b'");
    says(SERVICE, 0, EACCES, "foreign/",
        " for the user 949; run: sudo chown -R --from=54321 949: /foreign");
    says(SERVICE, 0, EACCES, "home/x/", " for the user 949; run: sudo chmod o+x /home");
    says(SERVICE, 0, EACCES, "keys/x", " for the user 949; run: sudo chmod g+x /keys");
    says(SERVICE, 0, EACCES, "own/closed/x",
        " for the user 949; run: sudo chown -R 949: /own/closed");
    says(SERVICE, 0, EACCES, "own/tree/x", " for the user 949; run: sudo chown -R 949: /own/tree");
    check(chdir(directory) == 0 && symlink("../disk", "own/link") == 0 && chdir("/") == 0);
    says(SERVICE, 0, EACCES, "own/link/x", " for the user 949; run: sudo chown -R 949: /disk");
}

static void
a_change_that_only_the_owner_may_make_gets_advice(void)
{
    make("shared/", 0777, 0, 0);
    says(SERVICE, 0, EPERM, "shared", " for the user 949; run: sudo chown 949: /shared");
    says(SERVICE, 0, EACCES, "shared", "");
}

static void
a_person_joins_the_group(void)
{
    make("etc/", 0750, 0, GROUP);
    make("etc/ov.conf", 0640, 0, GROUP);
    make("etc/secret", 0600, 0, GROUP);
    make("etc/socket", 0600, SERVICE, GROUP);
    says(PERSON, 0, EACCES, "etc/ov.conf",
        " for the user 54321; run: sudo usermod -aG 4322 54321, and log in again");
    says(PERSON, GROUP, EACCES, "etc/secret",
        " for the user 54321; run this as the user root: sudo -u root ...");
    says(PERSON, GROUP, EACCES, "etc/socket",
        " for the user 54321; run this as the user 949: sudo -u 949 ...");
}

static void
there_is_no_advice_where_no_command_would_help(void)
{
    char *longer = memory_print("%0300d/", 0);

    make("free", 0666, 0, 0);
    make("it's/", 0755, 0, 0);
    says(SERVICE, 0, ENOENT, "disk/", "");
    says(SERVICE, 0, EACCES, "free", "");
    says(SERVICE, 0, EACCES, "it's/", "");
    says(SERVICE, 0, EACCES, longer, "");
    check(!*rights_advice(EACCES, "relative").text);
    check(!*rights_advice(EACCES, directory).text); /* root may do everything */
    free(longer);
}

/* Many errors use report_errno_at(), which adds the whole advice after strerror's text, or none. */
static void
a_report_has_all_of_the_command_or_nothing(void)
{
    struct report report;
    int status = 1;

    if (fork() == 0) {
        char *path = memory_print("%s/disk/", directory);

        check(setgid(SERVICE) == 0 && setuid(SERVICE) == 0);
        report_errno_at(&report, EACCES, path, "cannot open it");
        check(strstr(remedy_plain(report.text),
            "cannot open it: Permission denied for the user 949; run: sudo"));
        report_errno_at(&report, EACCES, path, "%0450d", 0);
        check(strstr(report.text, ": Permission denied") && !strstr(report.text, "949"));
        _exit(0);
    }
    check(wait(&status) > 0 && status == 0);
}

static void
begin(void)
{
    if (geteuid() != 0) {
        puts("skipped: only root can be other users");
        exit(0);
    }
    check(mkdtemp(directory) && chmod(directory, 0755) == 0);
}

static void
end(void)
{
    char *command = memory_print("rm -rf %s", directory);

    check(system(command) == 0);
    free(command);
}

static const struct test tests[] = {
    { "", begin },
    { "a service gets its directory", a_service_gets_its_directory },
    { "a change that only the owner may make gets advice",
        a_change_that_only_the_owner_may_make_gets_advice },
    { "a person joins the group", a_person_joins_the_group },
    { "there is no advice where no command would help",
        there_is_no_advice_where_no_command_would_help },
    { "a report has all of the command or nothing", a_report_has_all_of_the_command_or_nothing },
    { "", end },
};

TEST_MAIN(tests)
