/* Replacing and removing a user's files, while programs change them at the worst moment. */

#include "client/tree/swap.h"

#include "base/cleanup.h"
#include "base/memory.h"
#include "client/session.h"
#include "tests/check.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#define ASIDE ".knarr/replaced/T"

/* One way to get rid of the file "a". */
struct attempt {
    bool is_safe, takes_away, lacks_exchange;
    struct tasks *tasks;
    int error;
    char *moved_to;
};

static char top[sizeof "/tmp/knarr-swap-XXXXXX"];
static int top_fd, writer = -1;
static bool lacks_exchange;
static void (*before_rename)(void); /* runs once, just before "a" moves */

int
renameat2(int from, const char *old, int to, const char *new, unsigned flags)
{
    if (flags == RENAME_EXCHANGE && lacks_exchange) {
        errno = EINVAL;
        return -1;
    }
    if (before_rename && (flags == RENAME_EXCHANGE || strcmp(old, "a") == 0)) {
        before_rename();
        before_rename = nullptr;
    }
    return (int) syscall(SYS_renameat2, from, old, to, new, flags);
}

static void
shell(const char *command)
{
    AUTO_FREE char *line = memory_print("cd %s && %s", top, command);

    check(system(line) == 0);
}

static void
begin(void)
{
    strcpy(top, "/tmp/knarr-swap-XXXXXX");
    check(mkdtemp(top));
    top_fd = open(top, O_PATH | O_DIRECTORY | O_CLOEXEC);
    shell("printf old > a");
}

static void
end(void)
{
    shell("test -z \"$(find . -name '.knarr-tmp-*')\" && rm -r \"$PWD\"");
    close(top_fd);
    if (writer >= 0)
        close(writer);
    writer = -1;
}

static void
open_for_writing(void)
{
    writer = openat(top_fd, "a", O_WRONLY | O_CLOEXEC);
    check(writer >= 0);
}

static void
edit(void)
{
    shell("printf edited > b && mv b a");
}

static void
run_attempt(void *arg, struct knarr *, struct knarr *)
{
    struct attempt *self = arg;
    const struct tree_file file = { top_fd, "a", "a" };
    struct existing_entry existing = { .is_safe = self->is_safe, .time = "T" };
    struct swap swap;

    check(fstatat(top_fd, "a", &existing.found, 0) == 0);
    if (self->takes_away) {
        self->error = swap_take_away(file, &existing, self->tasks);
    } else {
        check(swap_open(&swap, file, self->tasks) && swap_take(&swap, "new", 3, 3));
        check(swap_publish(&swap, &existing) == (swap.error == 0));
        self->error = swap.error;
        swap_close(&swap);
    }
    self->moved_to = existing.moved_to;
}

/* Run `verify` after each of the eight ways, with `disturb` before it or at its last moment. */
static void
try_all(void (*disturb)(void), bool is_late, void (*verify)(const struct attempt *))
{
    for (unsigned way = 0; way < 8; way++) {
        struct knarr unused = {};
        struct attempt attempt = { way & 1, way & 2, way & 4,
            .tasks = tasks_new(&unused, nullptr) };

        begin();
        lacks_exchange = attempt.lacks_exchange;
        before_rename = is_late ? disturb : nullptr;
        if (disturb && !is_late)
            disturb();
        tasks_add(attempt.tasks, "a", 0, run_attempt, &attempt);
        tasks_run(attempt.tasks);
        tasks_free(&attempt.tasks);
        check(!before_rename);
        verify(&attempt);
        free(attempt.moved_to);
        end();
    }
}

static void
verify_done(const struct attempt *attempt)
{
    check(attempt->error == 0);
    shell(attempt->takes_away ? "test ! -e a" : "test $(cat a) = new");
}

static void
verify_kept_unless_safe(const struct attempt *attempt)
{
    const bool is_removed = attempt->is_safe && (attempt->takes_away || !attempt->lacks_exchange);

    verify_done(attempt);
    check(is_removed ? !attempt->moved_to : strcmp(attempt->moved_to, ASIDE "/a") == 0);
    shell(is_removed ? "test ! -e .knarr" : "test $(cat " ASIDE "/a) = old");
}

static void
verify_edit_is_aside(const struct attempt *attempt)
{
    verify_done(attempt);
    check(attempt->moved_to);
    shell("test $(cat " ASIDE "/a) = edited");
}

static void
verify_in_place(const struct attempt *attempt)
{
    check(attempt->error == ETXTBSY && !attempt->moved_to);
    check(swap_has_writer((struct tree_file){ top_fd, "a", "a" }));
    shell("test $(cat a) = old && test $(find . -type f) = ./a");
}

static void
an_old_file_is_set_aside_unless_it_is_safe(void)
{
    try_all(nullptr, false, verify_kept_unless_safe);
}

static void
an_edit_at_the_last_moment_is_set_aside(void)
{
    try_all(edit, true, verify_edit_is_aside);
}

static void
a_file_with_a_writer_stays(void)
{
    try_all(open_for_writing, false, verify_in_place);
    try_all(open_for_writing, true, verify_in_place);
}

static void
giving_up_deletes_one_time_and_follows_no_link(void)
{
    begin();
    shell("mkdir -p d/" ASIDE "/x/y d/" ASIDE "2 keep .knarr && touch keep/f d/" ASIDE "/x/y/f");
    shell("ln -s $PWD/keep d/" ASIDE "/x/link && ln -s $PWD/d/.knarr/replaced .knarr/replaced");
    check(swap_give_up(top_fd, ASIDE) != 0);
    check(swap_give_up(top_fd, "keep") == EINVAL);
    check(swap_give_up(top_fd, "d/.knarr/replaced/..") == EINVAL);
    shell("test -e d/" ASIDE "/x/y/f");
    check(swap_give_up(top_fd, "d/" ASIDE) == 0);
    shell("test $(ls d/.knarr/replaced) = T2 && test -e keep/f");
    check(swap_give_up(top_fd, "d/" ASIDE) == 0 && swap_give_up(top_fd, "e/" ASIDE) == 0);
    end();
}

static void
giving_up_leaves_another_mount_alone(void)
{
    if (unshare(CLONE_NEWNS) != 0 ||
        mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) != 0) {
        puts("left out: needs the right to mount");
        return;
    }
    begin();
    shell("mkdir -p keep " ASIDE "/m && touch keep/f " ASIDE "/f && mount --bind keep " ASIDE "/m");
    check(swap_give_up(top_fd, ASIDE) == EXDEV);
    shell("test -e keep/f && test ! -e " ASIDE "/f && umount " ASIDE "/m");
    end();
}

static const struct test tests[] = {
    { "an old file is set aside unless it is safe", an_old_file_is_set_aside_unless_it_is_safe },
    { "an edit at the last moment is set aside", an_edit_at_the_last_moment_is_set_aside },
    { "a file with a writer stays", a_file_with_a_writer_stays },
    { "giving up deletes one time and follows no link",
        giving_up_deletes_one_time_and_follows_no_link },
    { "giving up leaves another mount alone", giving_up_leaves_another_mount_alone },
};

TEST_MAIN(tests)
