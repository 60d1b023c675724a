#ifndef BASE_LOG_H
#define BASE_LOG_H

/*
 * log - one line for each event, for people and tools.
 *
 *     LOG(INFO, "backup_down", "backup=%s reason=%s", name, log_quote(text));
 *
 * writes to stderr
 *
 *     2026-11-22T19:30:01.123Z info  backup_down backup=local-az2 reason="No space left"
 *
 * or, in JSON mode, an object with the same keys. The log never has file contents, secret keys or
 * credentials.
 */

enum log_level { LEVEL_DEBUG, LEVEL_INFO, LEVEL_WARN, LEVEL_ERROR };

void log_setup(enum log_level least, int is_json);

/* `pairs` is a printf format: key=value pairs with single spaces between them. */
void log_event(enum log_level, const char *event, const char *pairs, ...)
    __attribute__((format(printf, 3, 4)));

/* The start of a line on stderr: the priority, such as "<4>", for systemd's journal; else "". */
const char *log_priority(enum log_level);

/*
 * Quote and escape a value. Each thread takes turns with eight buffers, so one line can use up to
 * eight results.
 */
const char *log_quote(const char *text);

#define LOG(LEVEL, event, ...) log_event(LEVEL_##LEVEL, event, __VA_ARGS__)

#endif
