/*
 * leftovers - names the plain data that the conversion leaves, with the commands that remove it.
 *
 * The command removes none of it, because each piece may be the last copy of something. The server
 * adds the advice about kept versions and removed backups (actors/journal/scans/verify.c).
 */
#include "cli/commands/key/encrypt.h"

#include "backends/s3/s3.h"
#include "base/bucket/bucket.h"
#include "base/health/remedy.h"
#include "base/memory.h"
#include "base/names/object.h"
#include "base/names/shell.h"
#include "cli/output/text.h"
#include "transport/message.h"

#include <glob.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>

enum { LINE_BYTES = 2048 };

void
audit_add_line(struct bytes *text, const char *place, const char *format, ...)
{
    char sentence[LINE_BYTES], *line;
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(sentence, sizeof sentence, format, arguments);
    va_end(arguments);
    line = memory_print("  %s: %s\n", place, sentence);
    bytes_add_text(text, line);
    free(line);
}

/* knarr's own keys should have no right to delete versions, so this takes another tool. */
static void
name_noncurrent_objects(const struct bucket *bucket, const char *place, struct bytes *text)
{
    char *remote = memory_print(":s3,provider=Other,env_auth,region=%s,endpoint=\"%s\":%s/%s",
        bucket->region, bucket->server, bucket->name, bucket->prefix);

    audit_add_line(text, place,
        "the bucket's own versioning may have kept plain versions. To give up all versions there, "
        "put keys that may delete them in $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY, "
        "and run last: rclone backend cleanup-hidden %s",
        shell_word(remote).text);
    free(remote);
}

/*
 * On a plain disk, the parts of an S3 upload share one file (backends/local/local_slots.c). The
 * conversion gives each part a file of its own, but the shared file stays until the upload ends.
 */
static void
name_uploads(const struct conf *conf, struct bytes *text)
{
    char *pattern = memory_print("%s/*/" BUCKETS_SCOPE "/" UPLOADS_BUCKET "/*/.knarr-parts-*",
        conf->primary.place);
    struct view last = view_of("");
    glob_t found;

    glob(pattern, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        const char *below = found.gl_pathv[i] + strlen(conf->primary.place) + 1;
        const struct view account = { below, strcspn(below, "/") };

        if (!view_equal(account, last))
            audit_add_line(text, "primary",
                "unfinished S3 uploads keep plain parts until they end. To abort all uploads of "
                "the account: " CMD "knarr rm -r s3://" UPLOADS_BUCKET " --account %.*s" CMD_END,
                VIEW(account));
        last = account;
    }
    globfree(&found);
    free(pattern);
}

void
leftovers_of_place(const struct conf *conf, const struct conf_backend *place,
    const struct message_verified *m, struct bytes *text)
{
    const char *name = place == &conf->primary ? "primary" : place->name;
    const struct backend_args args = { .name = name, .bucket = place->bucket };

    if (m->plain_extras > 0)
        audit_add_line(text, name,
            "%" PRIu64 " plain file%s set aside or unknown to the primary. "
            "To list them, and then give them up: " CMD "knarr backup prune %s" CMD_END,
            m->plain_extras, m->plain_extras == 1 ? " is" : "s are", name);
    if (place->bucket && (m->unseen.length > 0 || !s3_was_never_versioned(&args)))
        name_noncurrent_objects(place->bucket, name, text);
    if (!place->bucket && place == &conf->primary)
        name_uploads(conf, text);
}

void
leftovers_elsewhere(const struct conf *conf, struct bytes *text)
{
    for (size_t i = 0; i < conf->folder_count; i++)
        audit_add_line(text, conf->folders[i].path,
            "this watched folder stays plain; knarr encrypts only its copies");
    if (conf->openviking_workspace)
        audit_add_line(text, conf->openviking_workspace,
            "OpenViking's own index stays plain; knarr encrypts only its snapshots");
    audit_add_line(text, "each disk",
        "free blocks may still hold plain content. On most SSDs, fstrim discards them");
}
