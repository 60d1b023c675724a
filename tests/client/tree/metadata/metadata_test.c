/*
 * metadata_test - the lines of a row, and the rights that an ACL gives.
 */
#include "client/tree/metadata/metadata.h"

#include "base/attributes.h"
#include "tests/check.h"

static const struct usual_owners usual = { true, { { 7, "" }, { 8, "" } }, .here = { 7, 8 } };

static struct metadata
parsed(const char *attributes, uint32_t mode, bool is_directory)
{
    return metadata_parse(&(struct knarr_entry){ .is_directory = is_directory,
                              .mode = mode,
                              .attributes = attributes },
        &usual);
}

static void
lines_are_printed_as_they_were_parsed(void)
{
    static const char *const rows[] = {
        "",
        "knarr.owner: 999(post%20gres)\n",
        "knarr.group: 4294967294\nknarr.mode: 3755\n",
        ("knarr.acl: u::rwx,u:1001(bob):r--,g::r-x,g:3:--x,m::r-x,o::r-x\n"
         "knarr.default-acl: u::rwx,g::---,o::---\n"),
        "knarr.xattr: user.a%3Db=AAo=\nknarr.xattr: user.empty=\nknarr.omitted: acl,xattr\n",
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct metadata metadata = parsed(rows[i], 0755, true);
        char *lines = metadata_print(&metadata, &usual, false);

        check(metadata.is_known && strcmp(lines, rows[i]) == 0);
        free(lines);
        metadata_fini(&metadata);
    }
}

static void
a_forged_line_gives_nothing(void)
{
    static const char *const rows[] = {
        "knarr.mode: 7600\n",
        "knarr.acl: u::rwx\n",
        "knarr.acl: u::rwx,g::rwx,o:1:rwx\n",
        "knarr.acl: u::rwx,u:4294967295:rwx,g::rwx,m::rwx,o::rwx\n",
        "knarr.acl: ,,,\n",
        "knarr.default-acl: u::rwx,g::rwx,o::rwx\n",
        "knarr.xattr: security.capability=AQ==\n",
        "knarr.xattr: system.posix_acl_access=AQ==\n",
        "knarr.xattr: user.knarr.sums=AQ==\n",
        "knarr.xattr: user.a%00=AQ==\n",
        "knarr.xattr: user.a=A\n",
        "knarr.xattr: user.a\n",
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct metadata metadata = parsed(rows[i], 06600, false);

        check(metadata.mode == (S_IFREG | 0600));
        check(metadata.access.count + metadata.defaults.count + metadata.xattrs.length == 0);
        metadata_fini(&metadata);
    }
}

static void
a_malformed_owner_is_unknown(void)
{
    static const char *const rows[] = { METADATA_UNKNOWN, "knarr.owner: \n", "knarr.owner: -1\n",
        "knarr.owner: 4294967295\n", "knarr.group: 99999999999999999999\n", "knarr.group: 1(\n" };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check(!parsed(rows[i], 0600, false).is_known);
}

static void
a_missing_name_is_no_change(void)
{
    check(metadata_lines_match("knarr.owner: 1\n", "symlink: true\nknarr.owner: 1(a)\n"));
    check(!metadata_lines_match("knarr.owner: 1(b)\n", "knarr.owner: 1(a)\n"));
    check(!metadata_lines_match("knarr.owner: 1(a)\n", "knarr.owner: 1\n"));
    check(!metadata_lines_match("", "knarr.owner: 1\n") && metadata_lines_match("", NULL));
}

static void
what_does_not_fit_is_left_out_alone(void)
{
    struct metadata metadata = parsed("knarr.owner: 1\nknarr.xattr: user.z=AQ==\n", 0644, false);
    struct bytes text = { NULL, 0, 0 };
    char *lines;

    bytes_add_text(&text, "u::rw-");
    for (int i = 0; i < 400; i++)
        bytes_add_text(&text, ",u:1001:rw-");
    bytes_add_text(&text, ",g::---,m::rw-,o::---");
    check(acl_parse(&metadata.access, bytes_view(&text)) && !metadata_fits(&metadata));
    metadata.mode = S_IFREG | acl_mode(&metadata.access);
    lines = metadata_print(&metadata, &usual, false);
    check(strcmp(lines, "knarr.owner: 1\nknarr.xattr: user.z=AQ==\nknarr.omitted: acl\n") == 0);
    check(metadata_narrow_mode(&metadata) == 0600);
    free(lines);
    bytes_free(&text);
    metadata_fini(&metadata);
}

/* ---- against the algorithm of acl(5) --------------------------------------------------------- */

enum { OWN_GROUP = 1, NAMED_GROUP = 2, NAMED_USER = 1, OTHER_USER = 2 };

/* One right is enough, since each is checked alone. `groups` has the bit 1 << N for the group N. */
static bool
may_read(struct permissions file, uint32_t user, unsigned groups)
{
    const bool is_unmasked = file.mode & S_IRGRP;
    bool is_member = groups >> file.group & 1, may = is_member && file.acl->count == 0;

    for (const struct acl_entry *entry = file.acl->at; entry < file.acl->at + file.acl->count;
         entry++) {
        const uint32_t group = entry->tag == ACL_GROUP_OBJ ? file.group : entry->named.id;

        if (entry->tag == ACL_USER && entry->named.id == user)
            return entry->rights & ACL_READ && is_unmasked;
        if ((entry->tag == ACL_GROUP || entry->tag == ACL_GROUP_OBJ) && groups >> group & 1) {
            is_member = true;
            may |= entry->rights & ACL_READ;
        }
    }
    return is_member ? may && is_unmasked : file.mode & S_IROTH;
}

static bool
somebody_gains(struct permissions one, struct permissions other)
{
    for (uint32_t user = NAMED_USER; user <= OTHER_USER; user++)
        for (unsigned groups = 0; groups < 1 << (NAMED_GROUP + 1); groups++)
            if (may_read(one, user, groups) && !may_read(other, user, groups))
                return true;
    return false;
}

enum { ACLS = 32 };

/* Each bit of the number gives one entry the right to read. */
static struct permissions
numbered(unsigned number, struct acl *acl)
{
    char text[64];

    snprintf(text, sizeof text, "u::rw-,u:1:%c--,g::%c--,g:2:%c--,m::%c--,o::%c--",
        "-r"[number & 1], "-r"[number >> 1 & 1], "-r"[number >> 2 & 1], "-r"[number >> 3 & 1],
        "-r"[number >> 4 & 1]);
    check(acl_parse(acl, view_of(text)));
    return (struct permissions){ OWN_GROUP, acl_mode(acl), acl };
}

static void
a_narrowed_mode_gives_nobody_more_and_is_the_widest_such_mode(void)
{
    const struct acl none = { NULL, 0 };

    for (unsigned number = 0; number < ACLS; number++) {
        struct acl acl;
        const struct permissions with = numbered(number, &acl);
        const mode_t narrowed = acl_narrow(&acl, with.mode);

        check(!somebody_gains((struct permissions){ OWN_GROUP, narrowed, &none }, with));
        for (mode_t bit = S_IROTH; bit <= S_IRGRP; bit <<= 3)
            check(!(with.mode & ~narrowed & bit) ||
                somebody_gains((struct permissions){ OWN_GROUP, narrowed | bit, &none }, with));
        acl_fini(&acl);
    }
}

static void
no_gain_of_a_right_goes_unnoticed(void)
{
    const struct acl none = { NULL, 0 };

    for (unsigned pair = 0; pair < ACLS * ACLS * 8; pair++) {
        struct acl acls[2];
        struct permissions one = numbered(pair % ACLS, &acls[0]);
        struct permissions other = numbered(pair / ACLS % ACLS, &acls[1]);
        const unsigned variant = pair / ACLS / ACLS;

        one.acl = variant & 1 ? &none : one.acl;
        other.acl = variant & 2 ? &none : other.acl;
        one.group = variant & 4 ? 0 : one.group;
        check(permissions_exceed(one, other) || !somebody_gains(one, other));
        check(!permissions_exceed(one, one));
        acl_fini(&acls[0]);
        acl_fini(&acls[1]);
    }
}

static const struct test tests[] = {
    { "lines are printed as they were parsed", lines_are_printed_as_they_were_parsed },
    { "a forged line gives nothing", a_forged_line_gives_nothing },
    { "a malformed owner is unknown", a_malformed_owner_is_unknown },
    { "a missing name is no change", a_missing_name_is_no_change },
    { "what does not fit is left out alone", what_does_not_fit_is_left_out_alone },
    { "a narrowed mode gives nobody more and is the widest such mode",
        a_narrowed_mode_gives_nobody_more_and_is_the_widest_such_mode },
    { "no gain of a right goes unnoticed", no_gain_of_a_right_goes_unnoticed },
};

TEST_MAIN(tests)
