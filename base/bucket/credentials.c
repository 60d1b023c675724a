#include "base/bucket/credentials.h"

#include "base/memory.h"

#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { LINE_BYTES = 4096 };

static char *
copy_of(const char *text)
{
    return text && *text ? memory_print("%s", text) : NULL;
}

static char *
trim(char *text)
{
    size_t length;

    text += strspn(text, " \t");
    length = strlen(text);
    while (length > 0 && strchr(" \t\r\n", text[length - 1]))
        text[--length] = '\0';
    return text;
}

static void
take(struct credentials *into, const char *name, const char *value)
{
    const struct {
        const char *name;
        char **into;
    } rows[] = {
        { "aws_access_key_id", &into->access_key },
        { "aws_secret_access_key", &into->secret_key },
        { "aws_session_token", &into->session_token },
    };

    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        if (strcmp(name, rows[i].name) == 0 && !*rows[i].into)
            *rows[i].into = copy_of(value);
}

static void
read_profile(FILE *file, const char *profile, struct credentials *into)
{
    char line[LINE_BYTES], section[LINE_BYTES + 2];
    bool is_ours = false;

    snprintf(section, sizeof section, "[%s]", profile);
    while (fgets(line, sizeof line, file)) {
        char *text = trim(line), *value = strchr(text, '=');

        if (*text == '[')
            is_ours = strcmp(text, section) == 0;
        if (!is_ours || !value || *text == '#' || *text == ';')
            continue;
        *value = '\0';
        take(into, trim(text), trim(value + 1));
    }
    OPENSSL_cleanse(line, sizeof line);
}

void
secret_free(char *secret)
{
    if (secret)
        OPENSSL_cleanse(secret, strlen(secret));
    free(secret);
}

bool
secret_is_unset(const char *secret)
{
    static const char signs[] = "{}_0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

    return secret && secret[0] == '$' && secret[1 + strspn(secret + 1, signs)] == '\0';
}

void
credentials_forget(struct credentials *self)
{
    free(self->access_key);
    secret_free(self->secret_key);
    secret_free(self->session_token);
    *self = (struct credentials){};
}

bool
credentials_read(const char *path, const char *profile, struct credentials *into)
{
    FILE *file = fopen(path, "re");

    *into = (struct credentials){};
    if (file) {
        read_profile(file, profile, into);
        fclose(file);
    }
    if (into->access_key && into->secret_key)
        return true;
    credentials_forget(into);
    return false;
}
