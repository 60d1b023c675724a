#include "base/system/rights.h"
#include "base/cleanup.h"
#include "base/disk.h"
#include "base/memory.h"

#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "base/system/mount.h"
#include "base/view.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <linux/magic.h>
#include <pwd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

enum {
    PATH_BYTES = 256, /* a command with a longer path would not fit */
    NAME_BYTES = 64,
    RECORD_BYTES = 16384, /* for an entry of /etc/passwd or /etc/group */
    GROUPS_MAX = 1024,
    FIRST_PERSON = 1000, /* lower user numbers belong to services */
    EXFAT_MAGIC = 0x2011bab0,
    FUSE_MAGIC = 0x65735546,
    NTFS_MAGIC = 0x7366746e,
};

/* The first file or directory of a path without the necessary permissions. */
struct denial {
    char path[PATH_BYTES];
    struct stat stat;
    int lacks;       /* R_OK | W_OK | X_OK; 0: only the owner has the permission */
    bool is_above;   /* a parent directory that needs only x */
    bool is_missing; /* the rest of the path does not exist */
    bool is_inside;  /* the user owns the parent directory */
};

/* ---- users and groups ---------------------------------------------------------- */

struct name {
    char text[NAME_BYTES]; /* the number if no name exists */
    bool is_known;
};

static struct name
name_or_number(const char *text, unsigned number)
{
    struct name name = { .is_known = text != NULL };

    if (text)
        snprintf(name.text, sizeof name.text, "%s", text);
    else
        snprintf(name.text, sizeof name.text, "%u", number);
    return name;
}

char *
rights_user_name(uid_t uid)
{
    char buffer[RECORD_BYTES];
    struct passwd record, *found = NULL;

    getpwuid_r(uid, &record, buffer, sizeof buffer, &found);
    return found ? memory_print("%s", found->pw_name) : NULL;
}

static struct name
user_name(uid_t uid)
{
    AUTO_FREE char *text = rights_user_name(uid);

    return name_or_number(text, uid);
}

static struct name
group_name(gid_t gid)
{
    char buffer[RECORD_BYTES];
    struct group record, *found = NULL;

    getgrgid_r(gid, &record, buffer, sizeof buffer, &found);
    return name_or_number(found ? found->gr_name : NULL, gid);
}

static bool
contains(const gid_t *groups, int count, gid_t gid)
{
    for (int i = 0; i < count; i++)
        if (groups[i] == gid)
            return true;
    return false;
}

static bool
is_member(gid_t gid)
{
    gid_t groups[GROUPS_MAX];

    return gid == getegid() || contains(groups, getgroups(GROUPS_MAX, groups), gid);
}

/* Return true if the user is in the group after the next login. A process has older groups. */
static bool
will_be_member(const char *user, gid_t gid)
{
    gid_t groups[GROUPS_MAX];
    int count = GROUPS_MAX;

    return getgrouplist(user, getegid(), groups, &count) > 0 && contains(groups, count, gid);
}

/* ---- missing permissions ---------------------------------------------------------- */

static bool
lacks(struct denial *self, int rights)
{
    self->lacks = 0;
    for (int right = 1; right <= rights; right <<= 1)
        if ((rights & right) && faccessat(AT_FDCWD, self->path, right, AT_EACCESS) != 0)
            self->lacks |= right;
    return self->lacks != 0;
}

static bool
lacks_at_end(struct denial *self, int error)
{
    if (S_ISDIR(self->stat.st_mode) && lacks(self, R_OK | W_OK | X_OK))
        return true;
    if (S_ISSOCK(self->stat.st_mode))
        return lacks(self, W_OK);
    return lacks(self, R_OK) || lacks(self, W_OK) ||
        (error == EPERM && self->stat.st_uid != geteuid());
}

/*
 * Return true if the file system stores owners. FAT, exFAT and NTFS have no owners. With FUSE,
 * exFAT and NTFS have a block device, and other file systems have none.
 */
static bool
has_owners(const struct denial *denial)
{
    struct statfs found;

    if (statfs(denial->path, &found) != 0)
        return true;
    switch (found.f_type) {
    case MSDOS_SUPER_MAGIC:
    case EXFAT_MAGIC:
    case NTFS_MAGIC: return false;
    case FUSE_MAGIC: return major(denial->stat.st_dev) == 0;
    default: return true;
    }
}

/* Find the first part of the path that denies access. False if the whole path is accessible. */
static bool
find_denial(struct denial *self, struct view path, int error)
{
    for (size_t length = 1; length <= path.length; length++) {
        struct stat found;

        if (length > 1 && length < path.length && path.at[length] != '/')
            continue;
        memcpy(self->path, path.at, length);
        self->path[length] = '\0';
        if (stat(self->path, &found) != 0) {
            char *slash = strrchr(self->path, '/');

            slash[slash == self->path] = '\0';
            self->is_missing = true;
            return lacks(self, W_OK | X_OK) || /* only the owner of the disk may set a time */
                (error == EPERM && self->stat.st_uid != geteuid() && !has_owners(self));
        }
        self->is_inside = length > 1 && self->stat.st_uid == geteuid();
        self->stat = found;
        if (length == path.length)
            return lacks_at_end(self, error);
        self->is_above = lacks(self, X_OK);
        if (self->is_above)
            return true;
    }
    return false;
}

/* ---- advice ----------------------------------------------------------------------- */

/* Quote a path for the shell. False if quotes are not enough. */
static bool
quote(char into[PATH_BYTES + 2], struct view path)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
                                "/._-+,:@%=";
    const char *mark = "";

    for (size_t i = 0; i < path.length; i++) {
        if (path.at[i] == '\'' || (unsigned char) path.at[i] < ' ')
            return false;
        if (!strchr(plain, path.at[i]))
            mark = "'";
    }
    snprintf(into, PATH_BYTES + 2, "%s%.*s%s", mark, VIEW(path), mark);
    return true;
}

/* Print the advice. A text that is too long gives false and "": half a command could do harm. */
static bool __attribute__((format(printf, 2, 3)))
print_line(struct advice *advice, const char *format, ...)
{
    va_list args;
    int length;

    va_start(args, format);
    length = vsnprintf(advice->text, sizeof advice->text, format, args);
    va_end(args);
    if (length < (int) sizeof advice->text)
        return true;
    *advice->text = '\0';
    return false;
}

/*
 * Return true if no command can change the file. A service of systemd also sees /etc as read-only,
 * but its operator does not.
 */
static bool
is_unchangeable(const char *path)
{
    return mount_is_read_only(path) && !getenv("INVOCATION_ID");
}

static bool
by_mount(struct advice *advice, const struct denial *denial, const char *user)
{
    return S_ISREG(denial->stat.st_mode) && is_unchangeable(denial->path) &&
        print_line(advice, RIGHTS_ADVICE "%s; " RIGHTS_AT_SOURCE, user);
}

/* Advise joining a group that has the permission. Services never join the group of a person. */
static bool
by_group(struct advice *advice, const struct denial *denial, const char *user)
{
    const gid_t gid = denial->stat.st_gid;
    const int granted = (int) (denial->stat.st_mode >> 3) & 7;
    const char *again = geteuid() < FIRST_PERSON ? "restart it" : "log in again";
    const bool may_join = gid != 0 && (gid < FIRST_PERSON || geteuid() >= FIRST_PERSON);
    const bool grants_all = denial->lacks != 0 && !(denial->lacks & ~granted);

    if (!may_join || !grants_all || is_member(gid))
        return false;
    if (will_be_member(user, gid))
        return print_line(advice, RIGHTS_ADVICE "%s, who joins the group %s at the next login: %s",
            user, group_name(gid).text, again);
    return print_line(advice,
        RIGHTS_ADVICE "%s; " ADVICE "run: " CMD "sudo usermod -aG %s %s" CMD_END ", and %s", user,
        group_name(gid).text, user, again);
}

/* Advise running the command as the service that owns the files. */
static bool
by_other_user(struct advice *advice, const struct denial *denial, const char *user)
{
    const uid_t owner = denial->stat.st_uid;

    if (geteuid() < FIRST_PERSON || owner >= FIRST_PERSON ||
        (owner == 0 && !S_ISREG(denial->stat.st_mode)))
        return false;
    return print_line(advice,
        RIGHTS_ADVICE "%s; " ADVICE "run this as the user %s: " CMD_AS_IS "sudo -u %s ..." CMD_END,
        user, user_name(owner).text, user_name(owner).text);
}

/*
 * `chown -R` would change a symbolic link, and not the tree behind it. So we name that tree.
 *
 * A directory that may be shared changes only its own owner. But if no user has that owner's
 * number, the directory has come from another machine, and that owner's files need the change, too.
 */
static void
by_chown(struct advice *advice, const struct denial *denial, const char *user)
{
    const bool is_foreign =
        S_ISDIR(denial->stat.st_mode) && !user_name(denial->stat.st_uid).is_known;
    char *tree = denial->is_inside || is_foreign ? realpath(denial->path, NULL) : NULL;
    const char *path = tree ? tree : denial->path;
    char at[PATH_BYTES + 2], options[NAME_BYTES] = "";

    if (denial->is_inside)
        strcpy(options, "-R ");
    else if (is_foreign)
        snprintf(options, sizeof options, "-R --from=%u ", (unsigned) denial->stat.st_uid);
    if (strlen(path) < PATH_BYTES && quote(at, view_of(path)))
        print_line(advice, RIGHTS_ADVICE "%s; " ADVICE "run: " CMD "sudo chown %s%s: %s" CMD_END,
            user, options, user, at);
    free(tree);
}

static void
by_owner(struct advice *advice, const struct denial *denial, const char *user, struct view missing)
{
    char at[PATH_BYTES + 2];

    if (!quote(at, missing.length > 0 ? missing : view_of(denial->path)))
        return;
    if (denial->stat.st_uid == geteuid())
        print_line(advice, RIGHTS_ADVICE "%s; " ADVICE "run: " CMD "chmod u+rwX %s" CMD_END, user,
            at);
    else if (denial->is_above && !denial->is_inside)
        print_line(advice, RIGHTS_ADVICE "%s; " ADVICE "run: " CMD "sudo chmod %s+x %s" CMD_END,
            user, is_member(denial->stat.st_gid) ? "g" : "o", at);
    else if (!has_owners(denial))
        print_line(advice, RIGHTS_ADVICE "%s; mount that disk with -o uid=%s", user, user);
    else if (missing.length > 0)
        print_line(advice,
            RIGHTS_ADVICE "%s; " ADVICE "run: " CMD "sudo install -d -o %s %s" CMD_END, user, user,
            at);
    else
        by_chown(advice, denial, user);
}

struct advice
rights_advice(int error, const char *path)
{
    struct advice advice = { "" };
    struct denial denial = { .lacks = 0 };
    struct view whole = view_of(path), missing = { NULL, 0 };
    const bool is_directory = whole.length > 1 && path[whole.length - 1] == '/';
    const bool is_denied = (error == EACCES || error == EPERM) && geteuid() != 0;
    struct name user;

    whole.length -= is_directory;
    if (!is_denied || *path != '/' || whole.length >= PATH_BYTES ||
        !find_denial(&denial, whole, error))
        return advice;
    user = user_name(geteuid());
    if (is_directory && denial.is_missing)
        missing = whole;
    if (!by_group(&advice, &denial, user.text) && !by_mount(&advice, &denial, user.text) &&
        !by_other_user(&advice, &denial, user.text))
        by_owner(&advice, &denial, user.text, missing);
    return advice;
}

/* ---- a tree from another machine ------------------------------------------------- */

/* The directory may be shared, so the files of third users stay theirs. */
static void
by_tree(struct advice *advice, const char *directory, const struct denial *denial)
{
    const struct name user = user_name(geteuid());
    char *tree = realpath(directory, NULL), at[PATH_BYTES + 2];

    if (!has_owners(denial))
        print_line(advice, RIGHTS_ADVICE "%s; mount that disk with -o uid=%s", user.text,
            user.text);
    else if (tree && strlen(tree) < PATH_BYTES && quote(at, view_of(tree)))
        print_line(advice,
            RIGHTS_ADVICE "%s; " ADVICE "unless the user %s keeps other files there, %srun: " CMD
                          "sudo chown -R --from=%u %s: %s" CMD_END,
            user.text, user_name(denial->stat.st_uid).text,
            mount_is_read_only(tree) ? "mount the disk writable, and " : "",
            (unsigned) denial->stat.st_uid, user.text, at);
    free(tree);
}

static bool
is_denied_to_us(const char *path, int rights)
{
    return faccessat(AT_FDCWD, path, rights, AT_EACCESS) != 0 && errno == EACCES;
}

/* Return true if the tree's sample has another owner, who denies us the rights or hides it. */
static bool
find_foreign_sample(struct denial *self, const char *directory, const char *sample, int rights)
{
    char file[2 * PATH_BYTES];
    struct stat found;

    if (strlen(directory) >= PATH_BYTES || stat(strcpy(self->path, directory), &self->stat) != 0)
        return false;
    snprintf(file, sizeof file, "%s%s", directory, sample);
    if (stat(file, &found) == 0)
        self->stat = found;
    return self->stat.st_uid != geteuid() && is_denied_to_us(file, rights);
}

/* The same for whatever denies us a path, if the tree's top is ours. */
static bool
find_foreign_entry(struct denial *self, const char *directory, const char *path, int error)
{
    struct stat top;

    return stat(directory, &top) == 0 && top.st_uid == geteuid() && strlen(path) < PATH_BYTES &&
        find_denial(self, view_of(path), error) && strlen(self->path) > strlen(directory) &&
        self->stat.st_uid != geteuid();
}

/* The package's service is no foreign owner. Whoever fails at its files should run as that user. */
enum outcome
rights_report_in_tree(struct report *report, int error, struct rights_tree tree, const char *path,
    const char *format, ...)
{
    char text[REPORT_TEXT_BYTES];
    va_list args;
    struct advice advice = { "" };
    struct denial denial = { .lacks = 0 };
    enum outcome outcome;

    if ((error == EACCES || error == EPERM) && geteuid() != 0 &&
        (find_foreign_sample(&denial, tree.top, tree.sample, R_OK | W_OK) ||
            find_foreign_entry(&denial, tree.top, path, error)) &&
        strcmp(user_name(denial.stat.st_uid).text, SERVICE_USER) != 0)
        by_tree(&advice, tree.top, &denial);
    if (!*advice.text)
        advice = rights_advice(error, path);
    va_start(args, format);
    remedy_vformat(text, sizeof text, format, args);
    va_end(args);
    outcome = report_errno(report, error, "%s", text);
    if (strlen(report->text) + strlen(advice.text) < sizeof report->text)
        strcat(report->text, advice.text);
    return outcome;
}

enum outcome
rights_check_tree(struct rights_tree tree, bool writes, struct report *report)
{
    const int rights = writes && !mount_is_read_only(tree.top) ? R_OK | W_OK : R_OK;
    struct advice advice = { "" };
    struct denial denial = { .lacks = 0 };

    if (geteuid() != 0 && find_foreign_sample(&denial, tree.top, tree.sample, rights))
        by_tree(&advice, tree.top, &denial);
    if (!*advice.text)
        return DONE;
    return report_set(report, REFUSED, CAUSE_PERMISSION_DENIED,
        "%.120s has another owner: Permission denied%s", tree.top, advice.text);
}

/* ---- secrets ---------------------------------------------------------------------- */

bool
rights_expose_secret(const struct stat *file)
{
    const bool has_foreign_group =
        file->st_uid == geteuid() && geteuid() != 0 && !is_member(file->st_gid);

    return file->st_mode & (has_foreign_group ? S_IRWXG | S_IRWXO : S_IRWXO);
}

struct advice
rights_advice_for_secret(const char *path, const struct stat *file)
{
    const bool is_shared_by_root =
        file->st_uid == 0 && file->st_gid != 0 && (geteuid() == 0 || is_member(file->st_gid));
    struct advice advice;

    if (is_unchangeable(path))
        print_line(&advice, RIGHTS_AT_SOURCE);
    else if (is_shared_by_root)
        print_line(&advice, "run: " CMD "sudo chmod 640 %s" CMD_END, shell_word(path).text);
    else if (geteuid() == 0 || file->st_uid == geteuid())
        print_line(&advice, "run: " CMD "chmod 600 %s" CMD_END, shell_word(path).text);
    else
        print_line(&advice,
            "run: " CMD "sudo chown %s %s" CMD_END " && " CMD "sudo chmod 600 %s" CMD_END,
            user_name(geteuid()).text, shell_word(path).text, shell_word(path).text);
    if (!*advice.text)
        print_line(&advice, "give it to the server's user, with the mode 600");
    return advice;
}

bool
rights_are_public(const char *path, mode_t right)
{
    char *rest = realpath(path, NULL);
    bool is_public = rest;

    for (struct stat found; is_public && *rest; right = S_IXOTH) {
        is_public = stat(rest, &found) == 0 && found.st_mode & right;
        *strrchr(rest, '/') = '\0';
    }
    free(rest);
    return is_public;
}

mode_t
rights_private_mode(mode_t mode)
{
    const bool keeps_group = mode & S_IWGRP && !(mode & S_IWOTH);

    return mode & ALLPERMS & ~(mode_t) (keeps_group ? S_IRWXO : S_IRWXG | S_IRWXO);
}

void
rights_close_directory(int fd)
{
    struct stat found;

    if (fd < 0 || disk->stat(fd, &found) != 0)
        return;
    const mode_t open = found.st_mode & (found.st_gid == getegid() ? S_IRWXG | S_IRWXO : S_IRWXO);

    if (open != 0)
        disk->chmod(fd, found.st_mode & ALLPERMS & ~open);
}
