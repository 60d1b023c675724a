#include "conf/gateway/listener.h"

#include "base/disk.h"
#include "base/memory.h"

#include <errno.h>
#include <openssl/pem.h>
#include <string.h>
#include <time.h>

enum { PEM_BYTES_MAX = 256 << 10 };

const char *
conf_listener_scheme(const struct conf_listener *self)
{
    return self->key_file ? "https" : "http";
}

static enum outcome
read_pem(const char *path, char **text, struct report *report)
{
    *text = disk_read_file(path, PEM_BYTES_MAX, NULL);
    return *text ? DONE : report_errno(report, errno, "cannot read %s for TLS", path);
}

/*
 * Return true if the key fits the certificate, and set `expires_s`.  The empty password keeps
 * OpenSSL from asking at the terminal.
 */
static bool
check_pair(struct tls *self)
{
    BIO *public = BIO_new_mem_buf(self->certificate, -1), *secret = BIO_new_mem_buf(self->key, -1);
    X509 *certificate = PEM_read_bio_X509(public, NULL, NULL, "");
    EVP_PKEY *key = PEM_read_bio_PrivateKey(secret, NULL, NULL, "");
    struct tm end;
    const bool is_pair = certificate && key && X509_check_private_key(certificate, key) == 1 &&
        ASN1_TIME_to_tm(X509_get0_notAfter(certificate), &end);

    self->expires_s = is_pair ? timegm(&end) : 0;
    EVP_PKEY_free(key);
    X509_free(certificate);
    BIO_free(secret);
    BIO_free(public);
    return is_pair;
}

enum outcome
tls_init(struct tls *self, const struct conf_listener *listener, struct report *report)
{
    *self = (struct tls){ 0 };
    if (!listener->key_file)
        return DONE;
    if (read_pem(listener->certificate_file, &self->certificate, report) != DONE ||
        read_pem(listener->key_file, &self->key, report) != DONE)
        return REFUSED;
    if (check_pair(self))
        return DONE;
    return report_set(report, REFUSED, CAUSE_CONFIG,
        "%s and %s are not a certificate and its key in PEM, without a password",
        listener->certificate_file, listener->key_file);
}

void
tls_fini(struct tls *self)
{
    if (self->key)
        OPENSSL_cleanse(self->key, strlen(self->key));
    free(self->key);
    free(self->certificate);
}
