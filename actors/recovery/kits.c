/*
 * kits - a drill also tests the way back on a new machine: whether each backup has a recovery kit
 * that the root key opens, and whether the operator has a copy of that key.
 *
 * One key is enough for any disk that has its kit, because the kit contains the retired keys. But a
 * disk that left before a rotation has only the kit of an earlier key. We cannot ask such a disk,
 * so the catalog remembers the last key that it had.
 *
 * A bucket's settings are inside its kit, so a new machine must be able to open it without them.
 */
#include "actors/recovery/recovery_internal.h"

#include "actors/encryption/kit.h"
#include "actors/encryption/root_keys.h"
#include "actors/recovery/location.h"
#include "backends/shorthand.h"
#include "base/cleanup.h"
#include "base/health/remedy.h"
#include "base/names/shell.h"
#include "conf/text/secrets.h"

static void
note_kit(struct recovery_run *self, const struct recovery_source *source, const char *text)
{
    char *detail = memory_print("'%s': %s", source->name, text);

    summary_note(self, NOTE_KIT, NULL, detail);
    free(detail);
}

/* The command for a new machine, and how far it gets. */
struct way_back {
    const struct conf_backend *backup;
    struct keys *keys;
    char *location;
    enum outcome outcome;
    struct report report;
};

static char *
location_of(const struct conf_backend *backup)
{
    const struct bucket *bucket = backup->bucket;
    const char *host = bucket_host(bucket);

    if (bucket->is_path_style)
        return memory_print("%s", backup->place);
    return memory_print("%.*s%s.%s/%s", (int) (host - bucket->server), bucket->server, bucket->name,
        host, bucket->prefix);
}

static bool
skip_name(void *context, const char *name, const struct entry *entry)
{
    (void) context;
    (void) name;
    (void) entry;
    return true;
}

/*
 * Send the same requests as `recover --location`: for the marker, the guard, the list of kits, and
 * one kit.
 */
static enum outcome
read_as_new_machine(const struct backend_args *args, struct keys *keys, struct report *report)
{
    struct blocking bucket = { backend_kind_find("s3"), NULL, NULL };
    struct kit kit = { 0 };
    struct place place;
    enum outcome outcome = place_inspect(bucket.kind, args, &place, report);

    if (outcome == DONE && !place.marker.id[0])
        return report_set(report, REFUSED, CAUSE_CONFIG, "%.200s is not a knarr backup",
            args->place);
    if (outcome == DONE)
        outcome = bucket.kind->open(&bucket.backend, args, report);
    if (outcome == DONE)
        outcome = backend_each(bucket.kind, bucket.backend, "/", skip_name, NULL, report);
    if (outcome == DONE)
        outcome = kit_read(&kit, bucket, keys, report);
    kit_fini(&kit);
    bucket.kind->close(&bucket.backend);
    return outcome;
}

static char *
copy_of(const char *text)
{
    return text ? memory_print("%s", text) : NULL;
}

/* Open the bucket with only what the printed command says. This blocks its thread. */
static void
try_way_back(void *arg)
{
    struct way_back *self = arg;
    const struct bucket *known = self->backup->bucket;
    struct draft draft = { .name = copy_of(self->backup->name),
        .region = copy_of(known->region),
        .access_key = copy_of(known->access_key),
        .secret_key = copy_of(known->secret_key),
        .session_token = copy_of(known->session_token) };
    struct conf *conf = NULL;

    self->outcome = location_find(&draft, self->location, &self->report);
    if (self->outcome == DONE)
        self->outcome = location_parse(&draft, &conf, &self->report);
    if (self->outcome == DONE)
        self->outcome = read_as_new_machine(&(struct backend_args){ .name = draft.name,
                                                .place = conf->backups->place,
                                                .bucket = conf->backups->bucket,
                                                .is_reader = true },
            self->keys, &self->report);
    conf_free(&conf);
    draft_fini(&draft);
}

static void
check_bucket(struct recovery_run *self, const struct recovery_source *source, struct fiber *fiber)
{
    const char *ca_file = source->backup->bucket->ca_file;
    struct way_back way = { source->backup, kit_keys(self->conf), location_of(source->backup),
        .outcome = RETRY };
    char *command = bucket_way_back(source->backup->bucket, way.location), *text;

    pool_call(host_pool(self->host), fiber, try_way_back, NULL, &way);
    if (way.outcome == DONE)
        text = memory_print("'%s': %s", source->name, command);
    else if (ca_file && way.report.cause == CAUSE_CONFIG)
        text = memory_print("%.200s. A new machine lacks the ca_file, so keep a copy of it with "
                            "the root key. There and here, let the system trust it: " CMD
                            "sudo cp %s /usr/local/share/ca-certificates/knarr-%s.crt" CMD_END
                            " && " CMD "sudo update-ca-certificates" CMD_END,
            way.report.text, shell_word(ca_file).text, source->name);
    else
        text = memory_print("%s", way.report.text);
    summary_note(self, way.outcome == DONE ? NOTE_KEY_ADVICE : NOTE_UNREACHABLE, NULL, text);
    free(way.location);
    free(text);
    free(command);
}

enum outcome
kits_read(struct fiber *fiber, void *run, void *arg, struct report *report)
{
    struct recovery_run *self = run;
    struct recovery_source *source = arg;
    struct kit kit;

    if (!kit_keys(self->conf) || source_is_narrow(source))
        return DONE;
    if (kit_read(&kit, source_place(source, fiber), kit_keys(self->conf), report) != DONE) {
        note_kit(self, source, report->text);
        return DONE;
    }
    self->kit_count++;
    source->has_kit = true;
    AUTO_FREE char *settings = secrets_inline(self->conf->file, self->conf->text);

    if (strcmp(kit.settings, settings) != 0)
        note_kit(self, source, "the kit has other settings than ov.conf");
    kit_fini(&kit);
    if (self->key_copy != 0 && source->backup->bucket)
        check_bucket(self, source, fiber);
    return DONE;
}

/*
 * Say why the operator's key would not open a disk that we have not read, or return NULL if it
 * would.
 */
static const char *
judge_absent(const struct recovery_run *self, uint64_t last_key)
{
    const uint64_t present_key = kit_key_id(self->conf);

    if (last_key == 0)
        return root_keys_have_retired(kit_keys(self->conf)) ? "may need an earlier key" : NULL;
    if (last_key == self->key_copy)
        return NULL;
    return last_key == present_key ? "needs the server's key" : "last had an earlier key";
}

static void
note_absent(struct recovery_run *self, const struct message_disk_key *disk)
{
    const char *flaw = judge_absent(self, disk->key);
    char *text;

    if (!flaw)
        return;
    text = memory_print("'%.*s': %s, and %s. Keep that key, too, until the disk has been back",
        VIEW(disk->backup),
        disk->is_old         ? "another disk of this backup left over 90 days ago"
            : disk->is_other ? "another disk of this backup is away"
                             : "the backup is not here",
        flaw);
    summary_note(self, disk->is_old ? NOTE_KEY_ADVICE : NOTE_KEY_COPY, NULL, text);
    free(text);
}

static void
check_disks(struct recovery_run *self, const struct recovery_source *source)
{
    struct message_disk_key present = { .backup = view_of(source->name) };
    struct view rest = bytes_view(&self->disk_keys);
    char *text;

    for (struct message m; message_next(&rest, &m) && m.tag == DISK_KEY;)
        if (view_is(m.disk_key.backup, source->name) && m.disk_key.is_other)
            note_absent(self, &m.disk_key);
        else if (view_is(m.disk_key.backup, source->name))
            present = m.disk_key;
    if (!source->answers) {
        note_absent(self, &present);
    } else if (!source->has_kit || self->key_copy != kit_key_id(self->conf)) {
        text = memory_print("'%s' %s", source->name,
            source->has_kit ? "needs the server's key"
                            : "has no readable kit for the server's key");
        summary_note(self, NOTE_KEY_COPY, NULL, text);
        free(text);
    }
}

static void
check_key_copy(struct recovery_run *self)
{
    struct report report;

    if (self->key_copy != kit_key_id(self->conf))
        summary_note(self, NOTE_KEY_COPY, NULL,
            kit_keys(self->conf) ? "the copy has another key than the server"
                                 : "the server has no root key");
    for (unsigned i = SOURCE_BACKUPS; i < self->source_count && kit_keys(self->conf); i++)
        if (!source_is_narrow(&self->sources[i]))
            check_disks(self, &self->sources[i]);
    self->summary.has_right_key_copy = self->summary.counts[NOTE_KEY_COPY] == 0;
    /* A disk that is away with an earlier key must not keep the status from ever being OK. */
    if (self->key_copy == kit_key_id(self->conf) && self->kit_count > 0 &&
        kit_note_key_copy(self->conf, &report) != DONE)
        summary_note(self, NOTE_KEY_ADVICE, NULL, report.text);
}

void
kits_check_keys(struct recovery_run *self)
{
    const struct conf *conf = self->conf;
    char *advice = NULL;

    if (kit_keys(conf) && self->kit_count == 0 && !(self->named && source_is_narrow(self->named)))
        summary_note(self, NOTE_NO_KIT, NULL, "the server writes a kit when a backup opens");
    if (self->key_copy != 0)
        check_key_copy(self);
    else if (!kit_keys(conf))
        advice = memory_print("without a root key, no backup has the settings. To make a key: " CMD
                              "knarr key init" CMD_END ", then " CMD "knarr config reload" CMD_END);
    else if (kit_lacks_key_copy(conf))
        advice = memory_print("keep a copy of %s on another machine, and test the copy: " CMD
                              "knarr drill --key COPY" CMD_END,
            conf->key_file);
    if (advice)
        summary_note(self, NOTE_KEY_ADVICE, NULL, advice);
    free(advice);
}
