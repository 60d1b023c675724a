#include "cli/commands/backup/regions.h"

#include "base/bytes.h"
#include "base/cleanup.h"
#include "base/clock.h"
#include "cli/output/text.h"
#include "client/backups/lag.h"
#include "conf/gateway/board.h"
#include "conf/served.h"

#include <unistd.h>

enum { WAIT_MS = 3000, POLL_MS = 100 };

static uint64_t
now_s()
{
    return clock_wall_ns() / 1000000000;
}

/* ---- keys ------------------------------------------------------------------------------------ */

struct key_wait {
    uint64_t seq;
    const struct conf_s3_key *key; /* NULL: any */
    const char *account;           /* of all served buckets */
    struct bytes sentences;        /* of the last poll; each ends with a zero */
};

/* A region with an older list of buckets may have any key but one for all buckets. */
static bool
may_have_key(const struct knarr_backup_status *status, const struct conf_s3_key *key,
    const char *account)
{
    AUTO_FREE char **buckets = lag_served(status);

    if (status->may_serve_others)
        return !conf_s3_key_allows(key, "*");
    return served_confines((struct served){ account, buckets }, key);
}

static bool
note_unconfirmed(void *context, const struct knarr_backup_status *status)
{
    struct key_wait *self = context;
    char until[TEXT_FIELD_BYTES];

    if (status->serves_until_s <= now_s() || status->region_seq >= self->seq ||
        (self->key && !may_have_key(status, self->key, self->account)))
        return true;
    AUTO_FREE char *sentence = memory_print("the region '%s' has not confirmed the last change of "
                                            "the keys, and may accept the old ones "
                                            "until %s",
        status->backup, text_time(status->serves_until_s * 1000000000, until));

    bytes_add(&self->sentences, (struct view){ sentence, strlen(sentence) + 1 });
    return true;
}

/* Print nothing if the status fails; the result then has the reason. */
static enum exit_code
await_keys(struct knarr *knarr, struct key_wait self, const char *lead, struct knarr_result *result)
{
    const uint64_t end_ms = clock_ms() + WAIT_MS;
    enum exit_code code = EXIT_DONE;

    while (knarr_status(knarr, nullptr, nullptr, note_unconfirmed, nullptr, &self, result) ==
            KNARR_DONE &&
        self.sentences.length > 0 && clock_ms() < end_ms) {
        knarr_result_clear(result);
        self.sentences.length = 0;
        usleep(POLL_MS * 1000);
    }
    for (size_t at = 0; at < self.sentences.length; at += strlen(self.sentences.at + at) + 1)
        code = call_failed("%s %s", lead, self.sentences.at + at);
    bytes_free(&self.sentences);
    return code;
}

enum exit_code
regions_await_key(struct knarr *knarr, const struct conf *conf, uint64_t seq,
    const struct conf_s3_key *key, const char *lead)
{
    struct knarr_result result;
    const enum exit_code code = await_keys(knarr,
        (struct key_wait){ .seq = seq, .key = key, .account = conf->default_account }, lead,
        &result);

    if (result.outcome != KNARR_DONE)
        call_failed("%s the server cannot tell whether a region still accepts it", lead);
    return call_end(&result) == EXIT_DONE ? code : EXIT_FAILED;
}

/* The value of s3_api.keys lists all keys with their rights, so a new key only lengthens it. */
bool
regions_lose_keys(const struct knarr_reload_item *item)
{
    return strcmp(item->what, "changed") == 0 && view_begins(view_of(item->path), "s3_api.keys") &&
        !view_begins(view_of(item->to), item->from);
}

/* After a reload, `region_seq` is 0 until the region has the new keys. */
enum exit_code
regions_await_reload(struct knarr *knarr)
{
    struct knarr_result result;
    const enum exit_code code =
        await_keys(knarr, (struct key_wait){ .seq = 1 }, "the change is made, but", &result);

    knarr_result_clear(&result);
    return code;
}

/* ---- a removal ------------------------------------------------------------------------------- */

struct sighting {
    const char *backup;
    uint64_t until_s;
};

static bool
note_until(void *context, const struct knarr_backup_status *status)
{
    struct sighting *self = context;

    if (strcmp(status->backup, self->backup) == 0)
        self->until_s = status->serves_until_s;
    return true;
}

static uint64_t
ask_until_s(struct knarr *knarr, const struct conf_backend *backup, uint64_t otherwise_s)
{
    struct sighting found = { backup->name, otherwise_s };
    struct knarr_result result = { .outcome = KNARR_DONE };

    if (knarr)
        knarr_status(knarr, nullptr, nullptr, note_until, nullptr, &found, &result);
    knarr_result_clear(&result);
    return found.until_s;
}

/* Each answer to the region moves the time on. If no server tells, assume that it got one just now. */
uint64_t
region_absent_until_s(struct knarr *knarr, const struct conf_backend *backup)
{
    const uint64_t end_ms = clock_ms() + WAIT_MS;
    const uint64_t until_s =
        ask_until_s(knarr, backup, backup->served ? now_s() + 1 + OUTAGE_MS / 1000 : 0);

    if (until_s <= now_s())
        return 0;
    while (knarr && clock_ms() < end_ms) {
        usleep(POLL_MS * 1000);
        if (ask_until_s(knarr, backup, 0) > until_s)
            return 0;
    }
    return until_s;
}
