#ifndef BENCH_PEERS_REQUESTS_H
#define BENCH_PEERS_REQUESTS_H

/*
 * requests - S3 requests to loopback, with signature version 4 and an unsigned payload.
 *
 * The client shares the cores with the servers, so a request allocates nothing and uses no library
 * for HTTP.
 */

struct connection { /* a connection, which the first request opens */
    long port;
    int fd;        /* or -1 */
    long received; /* bytes in the body of the last answer */
};

void requests_init(const char *bucket, const char *access_key, const char *secret);

/* Send a request, and return the status, or 0. Drop the body of the answer. */
int connection_ask(struct connection *, const char *method, const char *key, char *body, long size);

#endif
