#ifndef CLI_OUTPUT_JSON_H
#define CLI_OUTPUT_JSON_H

/*
 * json - a JSON writer without a buffer.
 *
 * Listings may be long, so every value is printed at once.  jansson refuses names that are not
 * UTF-8.  Here, an invalid byte becomes \udc80 to \udcff, as in Python's "surrogateescape":
 * json.loads and os.fsencode restore the byte.
 *
 *     struct json json = { stdout };
 *     json_open(&json, NULL, '{');
 *     json_text(&json, "uri", "viking://resources/a.txt");
 *     json_open(&json, "backups", '[');
 *     json_close(&json, ']');
 *     json_close(&json, '}');
 *     json_end(&json);
 *
 * In an array, the key is NULL.  No function is named like a function of jansson, because knarrd
 * uses both.
 */

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

struct json {
    FILE *out;
    bool needs_comma;
};

void json_open(struct json *, const char *key, char bracket);
void json_close(struct json *, char bracket);
void json_text(struct json *, const char *key, const char *text);
void json_texts(struct json *, const char *key, char *const *texts); /* ends with NULL */
/* Like json_text(), for a message. Removes the marks around commands (base/health/remedy.h). */
void json_sentence(struct json *, const char *key, const char *text);
void json_number(struct json *, const char *key, uint64_t number);
void json_mtime(struct json *, const char *key, uint64_t mtime_ns); /* negative before 1970 */
void json_flag(struct json *, const char *key, bool flag);
void json_nothing(struct json *, const char *key);
void json_end(struct json *); /* ends the value with a newline */

#endif
