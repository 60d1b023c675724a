/*
 * guide_test - the examples of OpenViking's guide, and the installed ov.conf.
 */
#include "base/memory.h"
#include "conf/policy.h"
#include "tests/check.h"
#include "tests/conf/support/parsed.h"

#include <unistd.h>

/* Parse an example as the guide prints it. `before` and `after` complete a fragment. */
static struct parsed
parse_example(const char *before, const char *name, const char *after)
{
    char *example = read_data(name), *whole = memory_print("%s%s%s", before, example, after);
    struct parsed parsed = parse_text(whole);

    free(example);
    free(whole);
    return parsed;
}

#define IN_STORAGE "{\"storage\":{\"agfs\":"
#define IN_ITEMS "{\"storage\":{\"agfs\":{\"backups\":{\"items\":["

static void
the_minimal_configuration_loads(void)
{
    struct parsed parsed;
    char here[256], wanted[512];

    enter_new_directory();
    check(getcwd(here, sizeof here));
    parsed = parse_example("", "guide-minimal.json", "");
    expect_problems(&parsed, (const char *const[]){ NULL });
    check(parsed.conf->sync_type == SYNC_ASYNC);
    check(parsed.conf->backup_count == 1);
    check(strcmp(parsed.conf->backups[0].name, "local-backup") == 0);
    check(strcmp(parsed.conf->backups[0].kind, "local") == 0);
    check(parsed.conf->backups[0].receives && !parsed.conf->backups[0].serves_reads);
    snprintf(wanted, sizeof wanted, "%s/data/backup", here);
    check(strcmp(parsed.conf->backups[0].place, wanted) == 0);
    snprintf(wanted, sizeof wanted, "%s/data/viking", here);
    check(strcmp(parsed.conf->primary.place, wanted) == 0);
    snprintf(wanted, sizeof wanted, "ipc://%s/data/.knarr/knarr.sock", here);
    check(strcmp(parsed.conf->endpoint, wanted) == 0);
    parsed_free(&parsed);
    leave_directory();
}

static void
an_object_store_loads(void)
{
    struct parsed parsed = parse_example("", "guide-s3.json", "");
    const struct conf_backend *backup;

    expect_problems(&parsed, (const char *const[]){ NULL });
    backup = &parsed.conf->backups[1];
    check(strcmp(backup->kind, "s3") == 0);
    check(strcmp(backup->place, "https://s3.example.com/openviking-backup/openviking") == 0);
    check(backup->bucket->marker == MARKER_EMPTY && backup->bucket->is_path_style);
    parsed_free(&parsed);
}

static void
the_two_sync_modes_load(void)
{
    struct parsed parsed = parse_example(IN_STORAGE, "guide-async.json", "}}");

    expect_problems(&parsed, (const char *const[]){ NULL });
    check(parsed.conf->sync_type == SYNC_ASYNC && parsed.conf->backup_count == 0);
    parsed_free(&parsed);
    parsed = parse_example(IN_STORAGE, "guide-sync.json", "}}");
    expect_problems(&parsed,
        (const char *const[]){ "4: storage.agfs.backups.write_ack_count: 1 is more than the number "
                               "of backups that receive writes: 0",
            NULL });
    parsed_free(&parsed);
}

static void
a_backup_that_only_serves_reads_does_not_receive(void)
{
    struct parsed parsed = parse_example(IN_ITEMS, "guide-read-item.json", "]}}}}");

    expect_problems(&parsed, (const char *const[]){ NULL });
    check(strcmp(parsed.conf->backups[0].kind, "memory") == 0);
    check(parsed.conf->backups[0].serves_reads && parsed.conf->backups[0].read_priority == 10);
    check(!parsed.conf->backups[0].receives);
    parsed_free(&parsed);
}

static void
a_redirect_to_an_object_store_loads(void)
{
    struct parsed parsed = parse_example("", "guide-redirect.json", "");

    expect_problems(&parsed, (const char *const[]){ NULL });
    check(strcmp(parsed.conf->backups[0].bucket->region, "us-east-1") == 0);
    parsed_free(&parsed);
}

static void
the_cache_excludes_files_by_size_and_extension(void)
{
    struct parsed parsed = parse_example(IN_ITEMS, "guide-exclude-item.json", "]}}}}");
    const struct policies *excludes;
    const uint64_t mib = 1 << 20;

    expect_problems(&parsed, (const char *const[]){ NULL });
    excludes = parsed.conf->backups[0].excludes;
    check(!policies_match(excludes, view_of("/a/b.pdf"), 50 * mib));
    check(strcmp(policies_match(excludes, view_of("/a/b.pdf"), 50 * mib + 1)->text,
              "excludes[0]: FileOverSizePolicy 50 MiB") == 0);
    check(strcmp(policies_match(excludes, view_of("/a/b.MP4"), 0)->text,
              "excludes[1]: FileExtensionPolicy '(mp4|zip)'") == 0);
    parsed_free(&parsed);
}

static void
each_backup_is_encrypted_or_not(void)
{
    struct parsed parsed = parse_example("", "guide-encryption.json", "");

    expect_problems(&parsed, (const char *const[]){ NULL });
    check(parsed.conf->encrypts && parsed.conf->primary.is_encrypted);
    check(strstr(parsed.conf->key_file, "/.openviking/master.key"));
    check(!parsed.conf->backups[0].is_encrypted && parsed.conf->backups[1].is_encrypted);
    parsed_free(&parsed);
}

/* Uncomment the examples.  An example line is a comment that begins like JSON. */
static void
switch_examples_on(char *text)
{
    for (char *at = text; (at = strstr(at, "//")); at += 2)
        if (strchr("{\"}", at[2 + strspn(at + 2, " ")]))
            memset(at, ' ', 2);
}

static void
the_installed_configuration_loads_with_and_without_its_examples(void)
{
    char *text = read_data("../../../packaging/ov.conf");
    struct parsed parsed = parse_text(text);

    expect_problems(&parsed, (const char *const[]){ NULL });
    check(strcmp(parsed.conf->workspace, "/var/lib/knarr") == 0 && parsed.conf->backup_count == 0);
    parsed_free(&parsed);
    switch_examples_on(text);
    parsed = parse_text(text);
    expect_problems(&parsed, (const char *const[]){ NULL });
    check(parsed.conf->backup_count == 3 && parsed.conf->curve_dir);
    check(parsed.conf->worker_curve_dir);
    parsed_free(&parsed);
    free(text);
}

static const struct test tests[] = {
    { "the minimal configuration loads", the_minimal_configuration_loads },
    { "an object store loads", an_object_store_loads },
    { "the two sync modes load", the_two_sync_modes_load },
    { "a backup that only serves reads does not receive",
        a_backup_that_only_serves_reads_does_not_receive },
    { "a redirect to an object store loads", a_redirect_to_an_object_store_loads },
    { "the cache excludes files by size and extension",
        the_cache_excludes_files_by_size_and_extension },
    { "each backup is encrypted, or not", each_backup_is_encrypted_or_not },
    { "the installed configuration loads, with and without its examples",
        the_installed_configuration_loads_with_and_without_its_examples },
};

TEST_MAIN(tests)
