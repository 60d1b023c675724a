#ifndef CONF_ENDPOINT_H
#define CONF_ENDPOINT_H

/*
 * endpoint - checks the settings with the addresses at which the server listens for clients or
 * workers: "ipc:///path" or "tcp://127.0.0.1:1934".
 *
 * The path of a socket has at most 107 bytes. Without keys, tcp is limited to the loopback address.
 */

#include "conf/text/problems.h"

struct endpoint_options {
    const char *socket;   /* the default path, below the workspace */
    const char *keys_key; /* the name of the setting for the directory of keys */
    const char *keys;     /* the value of this setting, or NULL */
    const char *port;     /* the usual port, for messages */
};

/*
 * Return the checked endpoint, or the default if `given` is NULL, on the heap. NULL: it is invalid,
 * and the reader has got an error (conf/text/problems.h).
 */
char *endpoint_resolve(struct conf_reader *, const struct json_path *, const char *given,
    const struct endpoint_options *);

/*
 * Return the endpoint for clients on the server's machine, on the heap. Nobody can connect to "*".
 */
char *endpoint_to_reach(const char *endpoint);

#endif
