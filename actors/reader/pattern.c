#include "actors/reader/pattern.h"

#include "base/clock.h"
#include "base/memory.h"
#include "base/system/cutoff.h"

enum {
    DEPTH_LIMIT = 10000,
    HEAP_LIMIT = 4096, /* KiB */
    JIT_STACK_LEAST = 32 << 10,
    JIT_STACK_MOST = 1 << 20,

    CHECK_BYTES = 2 << 20,      /* that the steps can scan between two checks of the clock */
    SET_BYTES = 8,              /* of a long [set] cost as much as one more scan */
    ALLOWED_NS = 100 * 1000000, /* less than the time of a page, which begins a new count */
    ALLOWED_NS_PER_BYTE = 2000,
    TRY_NS = 20 * 1000000, /* several ticks of the kernel's clock */
    FREE_NS = 100 * 1000,  /* of each try: the timer itself takes time */
};

struct pattern {
    pcre2_code *code;
    pcre2_code *plain; /* or NULL */
    bool is_trying;
    pcre2_match_data *found;
    pcre2_match_context *limits;
    pcre2_jit_stack *stack;
    struct pause pause;
    uint64_t used_ns, allowed_ns;
    bool is_timed;     /* the current match has had a callout */
    uint64_t began_ns; /* of the current match, or of its part after a pause */

    /* Since the last check. */
    size_t scanned_bytes; /* an upper bound */
    uint64_t matching_ns;
    uint64_t thread_ns; /* the thread's clock at that check */
};

/*
 * Count the time of the match, and let other work run. Both clocks give upper bounds. The monotonic
 * clock includes other threads of a busy machine, and the thread's clock includes the work between
 * two matches. False: give up.
 */
static bool
check_time(struct pattern *self)
{
    const uint64_t matching_ns = self->matching_ns + clock_ns() - self->began_ns;
    const uint64_t thread_ns = clock_thread_ns() - self->thread_ns;

    self->used_ns += matching_ns < thread_ns ? matching_ns : thread_ns;
    if (self->used_ns > self->allowed_ns ||
        (self->pause.take && !self->pause.take(self->pause.context)))
        return false;
    self->scanned_bytes = 0;
    self->matching_ns = 0;
    self->thread_ns = clock_thread_ns();
    self->began_ns = clock_ns();
    return true;
}

static int
on_callout(pcre2_callout_block *step, void *context)
{
    struct pattern *self = context;

    if (self->is_trying) /* the client has written the callout */
        return 0;
    if (!self->is_timed)
        self->began_ns = clock_ns();
    self->is_timed = true;
    self->scanned_bytes += (step->subject_length + 1) * (step->next_item_length / SET_BYTES + 1);
    return self->scanned_bytes < CHECK_BYTES || check_time(self) ? 0 : PCRE2_ERROR_CALLOUT;
}

struct pattern *
pattern_new(pcre2_code *take_code, uint32_t modes, struct pause pause)
{
    struct pattern *self = memory_new(sizeof *self);

    *self = (struct pattern){ .code = take_code,
        .found = pcre2_match_data_create(1, NULL),
        .limits = pcre2_match_context_create(NULL),
        .stack = pcre2_jit_stack_create(JIT_STACK_LEAST, JIT_STACK_MOST, NULL),
        .pause = pause,
        .allowed_ns = ALLOWED_NS,
        .thread_ns = clock_thread_ns() };
    if (!self->found || !self->limits || !self->stack)
        memory_exhausted();
    pcre2_jit_compile(self->code, modes);
    pcre2_jit_stack_assign(self->limits, NULL, self->stack);
    pcre2_set_match_limit(self->limits, UINT32_MAX); /* the time is the limit */
    pcre2_set_depth_limit(self->limits, DEPTH_LIMIT);
    pcre2_set_heap_limit(self->limits, HEAP_LIMIT);
    pcre2_set_callout(self->limits, on_callout, self);
    return self;
}

/*
 * Keep the expression if PCRE2 can compile it to machine code. Only machine code can be cut off,
 * because the interpreter allocates memory.
 */
void
pattern_add_plain(struct pattern *self, pcre2_code *take_code)
{
    size_t bytes = 0;

    pcre2_jit_compile(take_code, PCRE2_JIT_COMPLETE);
    pcre2_pattern_info(take_code, PCRE2_INFO_JITSIZE, &bytes);
    if (bytes > 0)
        self->plain = take_code;
    else
        pcre2_code_free(take_code);
}

void
pattern_free(struct pattern **self)
{
    if (!*self)
        return;
    pcre2_code_free((*self)->code);
    pcre2_code_free((*self)->plain);
    pcre2_match_data_free((*self)->found);
    pcre2_match_context_free((*self)->limits);
    pcre2_jit_stack_free((*self)->stack);
    free(*self);
    *self = NULL;
}

enum pattern_result
pattern_match(struct pattern *self, struct view text, uint32_t options)
{
    int result;

    self->allowed_ns += (text.length + 1) * ALLOWED_NS_PER_BYTE;
    self->is_timed = false;
    result = pcre2_match(self->is_trying ? self->plain : self->code, (PCRE2_SPTR) text.at,
        text.length, 0, options, self->found, self->limits);
    if (self->is_timed)
        self->matching_ns += clock_ns() - self->began_ns;
    if (result >= 0 || result == PCRE2_ERROR_PARTIAL)
        return PATTERN_MATCHES;
    return result == PCRE2_ERROR_NOMATCH ? PATTERN_FAILS : PATTERN_GAVE_UP;
}

bool
pattern_try(struct pattern *self, void (*compute)(void *), void *arg)
{
    const uint64_t allowed_ns = self->allowed_ns, began_ns = clock_thread_ns();
    uint64_t took_ns;
    bool is_finished;

    if (!self->plain || self->used_ns > allowed_ns)
        return false;
    self->is_trying = true;
    is_finished = cutoff_run(TRY_NS, compute, arg);
    self->is_trying = false;
    took_ns = clock_thread_ns() - began_ns;
    self->used_ns += took_ns > FREE_NS ? took_ns - FREE_NS : 0;
    if (is_finished)
        return true;
    self->allowed_ns = allowed_ns;
    if (self->pause.take)
        self->pause.take(self->pause.context);
    return false;
}
