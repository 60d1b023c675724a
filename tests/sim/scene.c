#include "tests/sim/scene.h"

#include "backends/place/marker.h"
#include "tests/sim/bucket/objects.h"
#include "tests/sim/checks/trace.h"
#include "tests/sim/disk/disk.h"
#include "tests/sim/past/ledger.h"
#include "tests/sim/rekey.h"
#include "tests/sim/runtime/arena.h"
#include "tests/sim/runtime/clock.h"
#include "tests/sim/runtime/host.h"
#include "tests/sim/world.h"

#include <ctype.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

enum { MS_NS = 1000000, HOUR_MS = 3600000, AWAIT_MS = 60000, REMOVAL_MS = 3000, LINE_BYTES = 256 };

/* A step that is no request of the client. */
struct cue {
    void (*perform)(unsigned backup); /* NULL: nothing happens */
    unsigned backup;
    const char *point; /* NULL: perform it at once */
    uint64_t passes;   /* how often the point must still be reached */
    unsigned line;
    struct cue *next; /* in `armed` */
};

/* In the arena, so it outlives a crash. NULL in other worlds. */
static struct {
    struct cue cues[ACTIONS_MAX]; /* by the index of their actions */
    struct cue *armed;            /* only the first one watches for its point */
    uint64_t await_until_ns;      /* or 0 */
    const struct step *change;    /* the last one that was answered */
    uint64_t seq;                 /* of that change */
    struct view own_marker;       /* of the bucket that another server has taken over */
    uint64_t taken_ns;            /* since the epoch */
} * self;

/* ---- the steps ------------------------------------------------------------------------------- */

static void
kill_server(unsigned unused)
{
    (void) unused;
    run_end(END_KILL);
}

static void
cut_power(unsigned unused)
{
    (void) unused;
    run_end(END_CUT);
}

static void
cut_out_of_order(unsigned backup)
{
    sim_disk_keep_last_name(world->settings.devices[backup]);
    run_end(END_CUT);
}

static void
await_points(unsigned unused)
{
    (void) unused;
    self->await_until_ns = self->armed ? sim_now_ns() + AWAIT_MS * (uint64_t) MS_NS : 0;
}

static void
rotate_key(unsigned unused)
{
    (void) unused;
    rekey_begin(false);
}

static struct device *
make_faulty(unsigned backup)
{
    struct device *device = sim_device(world->settings.devices[backup]);

    device->bad_until_ns = UINT64_MAX;
    return device;
}

static void
fill_disk(unsigned backup)
{
    struct device *device = make_faulty(backup);

    device->capacity_bytes = device->used_bytes + 1;
    world->filled |= 1U << backup;
    world->may_give_up |= world->filled;
}

static void
fail_disk(unsigned backup)
{
    make_faulty(backup)->errors_per_mille = 1000;
}

static void
delay_removals(unsigned backup)
{
    make_faulty(backup)->slow_removal_ns = REMOVAL_MS * (uint64_t) MS_NS;
}

static void
delay_uploads(unsigned backup)
{
    make_faulty(backup)->has_late_uploads = true;
}

static void
repair_disk(unsigned backup)
{
    struct device *device = sim_device(world->settings.devices[backup]);

    *device = (struct device){ .is_ordered = device->is_ordered, .used_bytes = device->used_bytes };
}

/* Give the bucket's marker another id, as if it were another server's. */
static void
take_over(unsigned backup)
{
    struct object *marker = objects_find(backup, OBJECTS_PREFIX PLACE_MARKER);
    char *text = arena_new(marker->content.length);

    memcpy(text, marker->content.at, marker->content.length);
    text[0] = text[0] == '0' ? '1' : '0';
    self->own_marker = marker->content;
    self->taken_ns = sim_date_ns();
    marker->content.at = text;
}

static void
give_back(unsigned backup)
{
    for (const struct object *object = objects_first(backup); object; object = object->next)
        if (object->made_ns > self->taken_ns)
            world_fail("scene", "%s was written into another server's bucket", object->key);
    objects_find(backup, OBJECTS_PREFIX PLACE_MARKER)->content = self->own_marker;
}

static void
save_rules(void)
{
    world->has_other_conf = world->needs_config_apply = true;
    world_write_conf();
}

static void
add_exclude(unsigned backup)
{
    world->settings.excludes |= 1U << backup;
    save_rules();
}

static void
add_target(unsigned backup)
{
    world->settings.redirects |= 1U << backup;
    world->settings.has_redirected = true;
    save_rules();
}

static void
drop_target(unsigned backup)
{
    world->settings.redirects &= ~(1U << backup);
    save_rules();
}

static void
retire_backup(unsigned backup)
{
    world->settings.left_out |= 1U << backup;
    save_rules();
}

static void
reload(unsigned unused)
{
    (void) unused;
    sim_signal(SIGHUP);
}

static void
expect_version(unsigned backup)
{
    char path[sizeof SIM_PREFIX + PLAN_PATH_BYTES];

    if (!self->change || world->settings.keep_days == 0) {
        world_fail("scene", "`expect` needs keep_days, and a change before it");
        return;
    }
    snprintf(path, sizeof path, SIM_PREFIX "%s", self->change->path);
    ledger_note_acknowledged(backup, path, self->seq);
}

static const struct {
    const char *word;
    void (*perform)(unsigned backup);
    bool names_backup;
} verbs[] = {
    { "kill", kill_server, false },
    { "cut", cut_power, false },
    { "cut_out_of_order", cut_out_of_order, true },
    { "await", await_points, false },
    { "rotate", rotate_key, false },
    { "fill", fill_disk, true },
    { "fail", fail_disk, true },
    { "delay_removals", delay_removals, true },
    { "delay_uploads", delay_uploads, true },
    { "repair", repair_disk, true },
    { "take_over", take_over, true },
    { "give_back", give_back, true },
    { "exclude", add_exclude, true },
    { "redirect", add_target, true },
    { "unredirect", drop_target, true },
    { "retire", retire_backup, true },
    { "reload", reload, false },
    { "expect", expect_version, true },
};

/* ---- performing ------------------------------------------------------------------------------ */

static void
perform(const struct cue *cue)
{
    sim_trace("SCENE: line %u", cue->line);
    if (cue->perform)
        cue->perform(cue->backup);
}

void
scene_perform(const struct action *action)
{
    struct cue *cue = &self->cues[action - world->script.actions], **end = &self->armed;

    while (*end)
        end = &(*end)->next;
    if (cue->point)
        *end = cue;
    else
        perform(cue);
}

void
scene_note_answer(const struct action *action, uint64_t seq)
{
    if (!self)
        return;
    if (seq == 0)
        world_fail("scene", "the change of %s is refused", action->step.path);
    self->change = &action->step;
    self->seq = seq;
}

/* The linker leads each fault_point() here (cmake/sim.cmake). */
void __wrap_fault_reach(const char *name);

void
__wrap_fault_reach(const char *name)
{
    struct cue *cue = self ? self->armed : NULL;

    sim_trace("           %s", name);
    if (!cue || strcmp(name + strlen("point:"), cue->point) != 0 || --cue->passes > 0)
        return;
    self->armed = cue->next;
    if (!self->armed)
        self->await_until_ns = 0;
    perform(cue);
}

bool
scene_holds_client(void)
{
    if (!self || self->await_until_ns == 0)
        return false;
    if (sim_now_ns() > self->await_until_ns)
        world_fail("scene", "line %u: the point %s is never reached", self->armed->line,
            self->armed->point);
    return true;
}

/* ---- reading --------------------------------------------------------------------------------- */

struct parser {
    struct script *script;
    const char *file;
    unsigned line;
    char *rest; /* of the line */
};

static noreturn void
refuse(const struct parser *r, const char *expected, const char *word)
{
    printf("%s:%u: expected %s, not '%s'\n", r->file, r->line, expected, word);
    exit(2);
}

/* Return the next word, or "" at the end of the line. */
static const char *
next_word(struct parser *r)
{
    const char *word = strtok_r(r->rest, " \n", &r->rest);

    return word ? word : "";
}

static uint64_t
number_of(const struct parser *r, const char *word)
{
    char *end;
    const uint64_t number = strtoull(word, &end, 10);

    if (!isdigit((unsigned char) *word) || *end || number == 0)
        refuse(r, "a number above 0", word);
    return number;
}

static uint64_t
read_size(struct parser *r)
{
    const char *word = next_word(r);

    return strcmp(word, "0") == 0 ? 0 : number_of(r, word);
}

static void
read_path(struct parser *r, char path[PLAN_PATH_BYTES])
{
    const char *word = next_word(r);

    if (*word != '/' || strlen(word) >= PLAN_PATH_BYTES)
        refuse(r, "a short path such as /a", word);
    strcpy(path, word);
}

static unsigned
read_backup(struct parser *r)
{
    const char *word = next_word(r);
    const unsigned backup = settings_backup_of(view_of(word));

    if (backup == 0 || backup > r->script->settings.backups)
        refuse(r, "one of the backups, such as b1", word);
    return backup;
}

static void
read_backups(struct parser *r, struct settings *s)
{
    for (const char *kind = next_word(r); *kind; kind = next_word(r)) {
        const bool is_versioned = strcmp(kind, "versioned") == 0;
        const bool is_bucket = is_versioned || strcmp(kind, "bucket") == 0;
        const bool is_worker = strcmp(kind, "worker") == 0;

        if (s->backups == SCRIPT_BACKUPS_MAX ||
            (!is_bucket && !is_worker && strcmp(kind, "disk") != 0))
            refuse(r, "up to four of disk, worker, bucket and versioned", kind);
        s->known_backups = ++s->backups;
        s->in_buckets |= (unsigned) is_bucket << s->backups;
        s->remote |= (unsigned) is_worker << s->backups;
        s->has_versioning |= is_versioned;
    }
}

static unsigned
read_months(struct parser *r)
{
    const char *word = next_word(r);

    if (number_of(r, word) > SCRIPT_MONTHS_MAX)
        refuse(r, "at most three months", word);
    return (unsigned) number_of(r, word);
}

/* Return false if the word is no setting. */
static bool
read_setting(struct parser *r, const char *word)
{
    struct settings *s = &r->script->settings;

    if (strcmp(word, "backups") == 0)
        read_backups(r, s);
    else if (strcmp(word, "keep_days") == 0)
        s->keep_days = (unsigned) number_of(r, next_word(r));
    else if (strcmp(word, "keep_months") == 0)
        s->keep_months = read_months(r);
    else if (strcmp(word, "sync") == 0)
        s->is_sync = true;
    else if (strcmp(word, "encryption") == 0)
        s->encrypts = true;
    else if (strcmp(word, "plain") == 0)
        s->plain |= 1U << read_backup(r);
    else if (strcmp(word, "redirect") == 0)
        s->redirects |= 1U << read_backup(r);
    else
        return false;
    s->has_redirected = s->redirects != 0;
    return true;
}

/* Return false if the word is no change. */
static bool
read_change(struct parser *r, const char *word, struct step *step)
{
    static const enum op_kind kinds[] = { OP_PUT, OP_APPEND, OP_WRITE_AT, OP_TRUNCATE, OP_REMOVE,
        OP_REMOVE_TREE, OP_RENAME, OP_MKDIR };

    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
        if (strcmp(word, op_names[kinds[i]]) != 0)
            continue;
        step->kind = kinds[i];
        read_path(r, step->path);
        if (step->kind == OP_WRITE_AT)
            step->offset = number_of(r, next_word(r));
        if (step->kind == OP_RENAME)
            read_path(r, step->to);
        else if (step->kind != OP_REMOVE && step->kind != OP_REMOVE_TREE && step->kind != OP_MKDIR)
            step->size = read_size(r);
        return true;
    }
    return false;
}

static void
read_cue(struct parser *r, const char *word, struct cue *cue)
{
    if (strcmp(word, "at") == 0) {
        cue->point = arena_text(next_word(r));
        word = next_word(r);
    }
    if (cue->point && isdigit((unsigned char) *word)) {
        cue->passes = number_of(r, word);
        word = next_word(r);
    }
    for (size_t i = 0; i < sizeof verbs / sizeof *verbs; i++)
        if (strcmp(word, verbs[i].word) == 0) {
            cue->perform = verbs[i].perform;
            cue->backup = verbs[i].names_backup ? read_backup(r) : 0;
            return;
        }
    if (*word || !cue->point || !*cue->point)
        refuse(r, "a step", word);
}

static void
read_step(struct parser *r, const char *word)
{
    const size_t index = r->script->count++;
    struct action *action = &r->script->actions[index];

    if (index == ACTIONS_MAX)
        refuse(r, "a shorter scene", word);
    *action = (struct action){ .kind = ACTION_SCENE };
    self->cues[index] = (struct cue){ .passes = 1, .line = r->line };
    if (strcmp(word, "sleep") == 0)
        action->pause_ms = number_of(r, next_word(r));
    else if (strcmp(word, "hours") == 0)
        *action = (struct action){ ACTION_CLOCK, .amount = number_of(r, next_word(r)) * HOUR_MS };
    else if (strcmp(word, "apply") == 0)
        action->kind = ACTION_CONFIG_APPLY;
    else if (read_change(r, word, &action->step))
        action->kind = ACTION_CHANGE;
    else
        read_cue(r, word, &self->cues[index]);
}

void
scene_read(struct script *script, const char *file)
{
    struct parser r = { .script = script, .file = file };
    FILE *lines = fopen(file, "re");
    char line[LINE_BYTES];

    if (!lines)
        refuse(&r, "a readable file", file);
    self = arena_new(sizeof *self);
    settings_make_plain(&script->settings);
    while (fgets(line, sizeof line, lines)) {
        const char *word;

        line[strcspn(line, "#")] = '\0';
        r.line++;
        r.rest = line;
        word = next_word(&r);
        if (*word && (script->count > 0 || !read_setting(&r, word)))
            read_step(&r, word);
        word = next_word(&r);
        if (*word)
            refuse(&r, "the end of the line", word);
    }
    fclose(lines);
    read_step(&r, "await");
}
