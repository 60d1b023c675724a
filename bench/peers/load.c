/*
 * load - the load of bench/peers/run.  Each client has a thread and a connection.
 *
 *     peers_load MODE name=value ...      prints one line of JSON
 *
 * `options` has the names, and `modes` at the end has the modes.
 */

#include "bench/measure.h"
#include "bench/peers/requests.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/rand.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

enum { BLOCK_BYTES = 64 << 10, KEY_BYTES = 1024, ERRORS_MAX = 100, LAG_MAX_S = 15 };
enum { FLAT, TEN_IN_A_DIRECTORY, ONE_IN_A_DIRECTORY };

static struct {
    const char *prefix; /* of the keys */
    long first, count;  /* the numbers of the keys */
    long ring;          /* not 0: the numbers begin again here */
    long nested;        /* FLAT, ... */
    long size, clients, port;
    double seconds;            /* then the run ends early */
    const char *dir;           /* for the modes without a server */
    const char *from;          /* a file with the content; "": random bytes */
    const char *copy, *suffix; /* the replica's file is COPY/KEY, with the suffix */
    long copy_port;            /* not 0: the replica answers a HEAD here instead */
    bool lag;                  /* measure the time from each answer to its copy */
} options;

static struct {
    double began, *times; /* seconds */
    atomic_long next, done, errors;
} run;

struct client {
    pthread_t thread;
    const struct mode *mode;
    struct connection server, replica;
    char key[KEY_BYTES], *body;
};

struct mode {
    const char *name;
    double (*run)(const struct mode *); /* returns the time of the end */
    bool (*step)(struct client *);      /* for one key */
    bool has_noise;
};

static double
now(void)
{
    return (double) now_ns() / 1e9;
}

static bool
has_time(void)
{
    return now() - run.began < options.seconds;
}

/* ---- clients --------------------------------------------------------------------------------- */

static void
client_init(struct client *self, const struct mode *mode)
{
    *self = (struct client){ .mode = mode,
        .server = { options.port, -1, 0 },
        .replica = { options.copy_port, -1, 0 },
        .body = malloc(mode->has_noise ? (size_t) options.size : BLOCK_BYTES) };
    if (!self->body)
        exit_with_error("memory");
    if (mode->has_noise)
        RAND_bytes((unsigned char *) self->body, (int) options.size);
    else if (*options.from)
        options.size = read(open(options.from, O_RDONLY), self->body, BLOCK_BYTES);
}

/*
 * Set the key and the content of an object. The names come in no order. No two blocks are equal, so
 * deduplication gains nothing.
 */
static void
client_turn_to(struct client *self, long nth)
{
    const long number = options.ring ? (options.first + nth) % options.ring : options.first + nth;
    const unsigned name = (unsigned) number * 2654435761U;

    if (options.nested == ONE_IN_A_DIRECTORY)
        snprintf(self->key, KEY_BYTES, "%s/k%08x/data", options.prefix, name);
    else if (options.nested == TEN_IN_A_DIRECTORY)
        snprintf(self->key, KEY_BYTES, "%s/d%04ld/e%02ld/k%08x", options.prefix, number / 500,
            number / 10 % 50, name);
    else
        snprintf(self->key, KEY_BYTES, "%s/k%08x", options.prefix, name);
    for (long at = 0; self->mode->has_noise && at + (long) sizeof nth <= options.size;
         at += BLOCK_BYTES)
        memcpy(self->body + at, &nth, sizeof nth);
}

/* ---- steps ----------------------------------------------------------------------------------- */

static bool
put_object(struct client *self)
{
    return connection_ask(&self->server, "PUT", self->key, self->body, options.size) == 200;
}

static bool
get_object(struct client *self)
{
    return connection_ask(&self->server, "GET", self->key, NULL, 0) == 200 &&
        self->server.received == options.size;
}

static bool
delete_object(struct client *self)
{
    return connection_ask(&self->server, "DELETE", self->key, NULL, 0) == 204;
}

static int
create_with_parents(char *path)
{
    const int fd = creat(path, 0644);

    if (fd >= 0 || errno != ENOENT)
        return fd;
    for (char *slash = strchr(path + 1, '/'); slash; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        mkdir(path, 0755);
        *slash = '/';
    }
    return creat(path, 0644);
}

static bool
write_below(const struct client *self, const char *root)
{
    char path[PATH_MAX];
    int fd;

    snprintf(path, sizeof path, "%s/%s%s", root, self->key, options.suffix);
    fd = create_with_parents(path);
    return write(fd, self->body, (size_t) options.size) == options.size && close(fd) == 0;
}

static bool
write_once(struct client *self)
{
    return write_below(self, options.dir);
}

static bool
write_twice(struct client *self)
{
    return write_below(self, options.dir) && write_below(self, options.copy);
}

static bool
write_durably(struct client *self)
{
    char path[PATH_MAX], temporary[PATH_MAX + sizeof ".tmp"];
    int fd;

    snprintf(path, sizeof path, "%s/%s", options.dir, self->key);
    snprintf(temporary, sizeof temporary, "%s.tmp", path);
    fd = create_with_parents(temporary);
    if (write(fd, self->body, (size_t) options.size) != options.size || fdatasync(fd) != 0 ||
        close(fd) != 0 || rename(temporary, path) != 0)
        return false;
    *strrchr(path, '/') = '\0';
    fd = open(path, O_RDONLY);
    return fsync(fd) == 0 && close(fd) == 0;
}

/*
 * Return true if the replica has the object. A file with a suffix has a format of its own, and so
 * another size.
 */
static bool
is_copied(struct client *self)
{
    char path[PATH_MAX];
    struct stat found;

    if (options.copy_port)
        return connection_ask(&self->replica, "HEAD", self->key, NULL, 0) == 200;
    snprintf(path, sizeof path, "%s/%s%s", options.copy, self->key, options.suffix);
    return stat(path, &found) == 0 && (*options.suffix || found.st_size == options.size);
}

/* ---- runs ------------------------------------------------------------------------------------ */

/*
 * Measure the time until the copy is there. The pauses between the checks grow to 2 % of the wait.
 * The system then becomes idle.
 */
static void
measure_lag(struct client *self)
{
    const double answered = now();

    while (!is_copied(self) && now() - answered < (double) LAG_MAX_S)
        usleep((useconds_t) (50 + (now() - answered) * 2e4));
    run.times[run.done++] = now() - answered;
    usleep((useconds_t) (10000 + rand() % 10000));
}

static void *
client_work(void *context)
{
    struct client *self = context;

    while (has_time() && run.errors < ERRORS_MAX) {
        const long nth = run.next++;
        const double before = now();

        if (nth >= options.count)
            break;
        client_turn_to(self, nth);
        if (!self->mode->step(self))
            run.errors++;
        else if (options.lag)
            measure_lag(self);
        else
            run.times[run.done++] = now() - before;
    }
    return NULL;
}

static double
run_clients(const struct mode *mode)
{
    static struct client clients[THREADS_MAX];

    for (long i = 0; i < options.clients; i++)
        client_init(&clients[i], mode);
    run.began = now();
    for (long i = 0; i < options.clients; i++)
        if (pthread_create(&clients[i].thread, NULL, client_work, &clients[i]) != 0)
            exit_with_error("thread");
    for (long i = 0; i < options.clients; i++)
        pthread_join(clients[i].thread, NULL);
    return now();
}

/* One thread takes a step for each client, and then syncs the file system. */
static double
run_groups(const struct mode *mode)
{
    const int fd = open(options.dir, O_RDONLY);
    static struct client client;

    client_init(&client, mode);
    run.began = now();
    while (has_time() && run.done < options.count) {
        const long end = MIN(options.count, run.done + options.clients);
        const double before = now();

        for (long nth = run.done; nth < end; nth++) {
            client_turn_to(&client, nth);
            run.errors += !mode->step(&client);
        }
        syncfs(fd);
        while (run.done < end)
            run.times[run.done++] = now() - before;
    }
    return now();
}

/*
 * Wait for all copies, the newest key first. The run ends when the last missing key arrives, so the
 * checks cost no time.
 */
static double
run_waits(const struct mode *mode)
{
    static struct client client;
    double arrived;

    client_init(&client, mode);
    arrived = run.began = now();
    for (long nth = options.count - 1; nth >= 0; nth--) {
        bool is_there;

        if (options.copy_port && now() - run.began > options.seconds + 10)
            break;
        client_turn_to(&client, nth);
        for (is_there = mode->step(&client); !is_there && has_time(); arrived = now()) {
            usleep(options.copy_port ? 10000 : 2000);
            is_there = mode->step(&client);
        }
        run.done += is_there;
    }
    run.errors = options.count - run.done;
    return arrived;
}

/* ---- the program ----------------------------------------------------------------------------- */

static const char *
value_of(char **words, const char *name, const char *otherwise)
{
    const size_t length = strlen(name);

    for (; *words; words++)
        if (strncmp(*words, name, length) == 0 && (*words)[length] == '=')
            return *words + length + 1;
    return otherwise;
}

static void
read_options(char **words)
{
    options.prefix = value_of(words, "prefix", "p");
    options.first = atol(value_of(words, "first", "0"));
    options.count = atol(value_of(words, "count", "1"));
    options.ring = atol(value_of(words, "ring", "0"));
    options.nested = atol(value_of(words, "nested", "0"));
    options.size = atol(value_of(words, "size", "1024"));
    options.clients = MIN(atol(value_of(words, "clients", "1")), THREADS_MAX);
    options.port = atol(value_of(words, "port", "0"));
    options.seconds = atof(value_of(words, "seconds", "60"));
    options.dir = value_of(words, "dir", "");
    options.from = value_of(words, "from", "");
    options.copy = value_of(words, "copy", "");
    options.suffix = value_of(words, "suffix", "");
    options.copy_port = atol(value_of(words, "copy_port", "0"));
    options.lag = atol(value_of(words, "lag", "0")) != 0;
    requests_init(value_of(words, "bucket", ""), value_of(words, "access", ""),
        value_of(words, "secret", ""));
}

static int
by_time(const void *a, const void *b)
{
    const double *one = a, *other = b;

    return (*one > *other) - (*one < *other);
}

static void
run_and_print(const struct mode *mode)
{
    double ended;

    run.times = calloc((size_t) options.count + 1, sizeof *run.times);
    if (!run.times)
        exit_with_error("memory");
    ended = mode->run(mode);
    qsort(run.times, (size_t) run.done, sizeof *run.times, by_time);
    printf("{\"n\": %ld, \"errors\": %ld, \"seconds\": %.6f, \"p50\": %.4f, \"p99\": %.4f, "
           "\"cpu\": %.4f}\n",
        run.done, run.errors, ended - run.began, 1e3 * run.times[run.done / 2],
        1e3 * run.times[run.done * 99 / 100], (double) clock() / CLOCKS_PER_SEC);
}

static const struct mode modes[] = {
    { "put", run_clients, put_object, true },
    { "get", run_clients, get_object, false },
    { "delete", run_clients, delete_object, false },
    { "file", run_clients, write_durably, true },
    { "clone", run_clients, write_once, false },
    { "raw", run_groups, write_twice, true },
    { "wait", run_waits, is_copied, false },
};

int
main(int argc, char **argv)
{
    signal(SIGPIPE, SIG_IGN);
    for (size_t i = 0; argc > 1 && i < sizeof modes / sizeof *modes; i++)
        if (strcmp(argv[1], modes[i].name) == 0) {
            read_options(argv + 2);
            run_and_print(&modes[i]);
            return 0;
        }
    fputs("usage: peers_load put|get|delete|file|clone|raw|wait name=value ...\n", stderr);
    return 2;
}
