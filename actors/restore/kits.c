/*
 * kits - a drill also tests the way back on a new machine: each backup has a recovery kit that the
 * root key opens, and the operator has a copy of that key.
 */
#include "actors/restore/restore_internal.h"

#include "actors/encryption/kit.h"

static void
note_kit(struct restore_run *self, const struct restore_source *source, const char *text)
{
    char *detail = memory_print("'%s': %s", source->name, text);

    summary_note(self, NOTE_KIT, NULL, detail);
    free(detail);
}

enum outcome
kits_read(struct fiber *fiber, void *run, void *arg, struct report *report)
{
    struct restore_run *self = run;
    const struct restore_source *source = arg;
    struct kit kit;

    if (!kit_keys(self->conf))
        return DONE;
    if (kit_read(&kit, source_place(source, fiber), kit_keys(self->conf), report) != DONE) {
        note_kit(self, source, report->text);
        return DONE;
    }
    self->kit_count++;
    if (strcmp(kit.settings, self->conf->text) != 0)
        note_kit(self, source, "the kit has other settings than ov.conf");
    kit_fini(&kit);
    return DONE;
}

static void
check_key_copy(struct restore_run *self)
{
    struct report report;

    if (self->key_copy != kit_key_id(self->conf))
        summary_note(self, NOTE_KEY_COPY, NULL,
            kit_keys(self->conf) ? "the copy has another key than the server"
                                 : "the server has no root key");
    else if (self->kit_count > 0 && kit_note_key_copy(self->conf, &report) != DONE)
        summary_note(self, NOTE_KEY_ADVICE, NULL, report.text);
    self->summary.has_right_key_copy = self->summary.counts[NOTE_KEY_COPY] == 0;
}

void
kits_check_keys(struct restore_run *self)
{
    const struct conf *conf = self->conf;
    char *advice = NULL;

    if (kit_keys(conf) && self->kit_count == 0)
        summary_note(self, NOTE_NO_KIT, NULL, "the server writes a kit when a backup opens");
    if (self->key_copy != 0)
        check_key_copy(self);
    else if (!kit_keys(conf))
        advice = memory_print("without a root key, no backup has the settings. To make a key: "
                              "knarr key init, then knarr reload");
    else if (kit_lacks_key_copy(conf))
        advice = memory_print("keep a copy of %s on another machine, and test the copy: knarr "
                              "drill --key COPY",
            conf->key_file);
    if (advice)
        summary_note(self, NOTE_KEY_ADVICE, NULL, advice);
    free(advice);
}
