#include "actors/encryption/mac.h"

#include "base/crypto/keys.h"
#include "base/memory.h"
#include "conf/conf.h"

#include <endian.h>
#include <openssl/hmac.h>

#define MAC_ACCOUNT "/mac" /* no real account has a slash */

enum purpose { FOR_ROW = 1, FOR_SHARE, FOR_POINT, FOR_PLAIN_TIME, FOR_FOLDERS };

struct keys *
mac_keys(const struct conf *conf)
{
    return conf->encrypts ? conf->keys : NULL;
}

bool
mac_is_required(const struct conf *conf)
{
    return mac_keys(conf) && !conf->allows_plain;
}

/* ---- the text of a MAC --------------------------------------------------------------------- */

static void
add_number(struct bytes *text, uint64_t number)
{
    const uint64_t big_endian = htobe64(number);

    bytes_add(text, (struct view){ (const char *) &big_endian, sizeof big_endian });
}

static void
add_string(struct bytes *text, struct view string)
{
    add_number(text, string.length);
    bytes_add(text, string);
}

/* Return the first 8 bytes of the text's HMAC-SHA256, with the lowest bit set. Frees the text. */
static uint64_t
conclude(struct keys *keys, unsigned root, struct bytes *text)
{
    uint8_t key[KEY_BYTES], mac[EVP_MAX_MD_SIZE];
    uint64_t first;

    keys_derive(keys, root, view_of(MAC_ACCOUNT), key);
    if (!HMAC(EVP_sha256(), key, sizeof key, (const uint8_t *) text->at, text->length, mac, NULL))
        memory_exhausted();
    explicit_bzero(key, sizeof key);
    bytes_free(text);
    memcpy(&first, mac, sizeof first);
    return be64toh(first) | 1;
}

/* ---- rows ---------------------------------------------------------------------------------- */

/*
 * An excluded row's content id has no MAC: if the primary has lost a file, its target puts the old id
 * into that row, and so keeps the content. Only the hash makes a reader take such content.
 */
static uint64_t
row_mac(struct keys *keys, unsigned root, const struct message_item *row)
{
    const uint64_t numbers[] = { FOR_ROW, row->seq, row->changed_ns, row->kind, row->size,
        row->mode, row->mtime_ns, row->label, row->excluded, row->excluded ? 0 : row->content_id };
    struct bytes text = { NULL, 0, 0 };

    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        add_number(&text, numbers[i]);
    add_string(&text, row->origin.length > 0 ? row->origin : row->path);
    add_string(&text, row->hash);
    add_string(&text, row->attributes);
    return conclude(keys, root, &text);
}

uint64_t
mac_of_row(struct keys *keys, const struct message_item *row)
{
    return row_mac(keys, 0, row);
}

bool
mac_find_root(struct keys *keys, const struct message_item *row, unsigned *root)
{
    for (*root = 0; row->mac != 0 && *root < keys_count(keys); ++*root)
        if (row_mac(keys, *root, row) == row->mac)
            return true;
    return false;
}

bool
mac_fits_row(struct keys *keys, const struct message_item *row)
{
    return mac_find_root(keys, row, &(unsigned){ 0 });
}

static uint64_t
plain_time_mac(struct keys *keys, unsigned root, uint64_t until_ns)
{
    struct bytes text = { NULL, 0, 0 };

    add_number(&text, FOR_PLAIN_TIME);
    add_number(&text, until_ns);
    return conclude(keys, root, &text);
}

uint64_t
mac_of_plain_time(struct keys *keys, uint64_t until_ns)
{
    return plain_time_mac(keys, 0, until_ns);
}

bool
mac_fits_plain_time(struct keys *keys, uint64_t until_ns, uint64_t mac)
{
    for (unsigned root = 0; root < keys_count(keys); root++)
        if (plain_time_mac(keys, root, until_ns) == mac)
            return true;
    return false;
}

/* ---- watched folders ----------------------------------------------------------------------- */

static uint64_t
folders_mac(struct keys *keys, unsigned root, const struct message_folder_record *head,
    struct view alarms, struct view homes)
{
    struct bytes text = {};

    add_number(&text, FOR_FOLDERS);
    add_number(&text, head->seq);
    add_number(&text, head->made_ns);
    add_string(&text, alarms);
    add_string(&text, homes);
    return conclude(keys, root, &text);
}

uint64_t
mac_of_folders(struct keys *keys, const struct message_folder_record *head, struct view alarms,
    struct view homes)
{
    return folders_mac(keys, 0, head, alarms, homes);
}

bool
mac_fits_folders(struct keys *keys, const struct message_folder_record *head, struct view alarms,
    struct view homes)
{
    for (unsigned root = 0; root < keys_count(keys); root++)
        if (folders_mac(keys, root, head, alarms, homes) == head->mac)
            return true;
    return false;
}

/* ---- recovery points ----------------------------------------------------------------------- */

static uint64_t
share_of(struct keys *keys, unsigned root, struct view path, uint64_t seq)
{
    struct bytes text = { NULL, 0, 0 };

    add_number(&text, FOR_SHARE);
    add_number(&text, seq);
    add_string(&text, path);
    return conclude(keys, root, &text);
}

uint64_t
mac_share(struct keys *keys, struct view path, uint64_t seq)
{
    return share_of(keys, 0, path, seq);
}

static uint64_t
point_mac(struct keys *keys, unsigned root, uint64_t seq, uint64_t wall_ns, uint64_t digest)
{
    struct bytes text = { NULL, 0, 0 };

    add_number(&text, FOR_POINT);
    add_number(&text, seq);
    add_number(&text, wall_ns);
    add_number(&text, digest);
    return conclude(keys, root, &text);
}

uint64_t
mac_of_point(struct keys *keys, uint64_t seq, uint64_t wall_ns, uint64_t digest)
{
    return point_mac(keys, 0, seq, wall_ns, digest);
}

/* Append the seq, the path and a NUL. */
void
point_files_add(struct point_files *self, struct view path, uint64_t seq)
{
    bytes_add(&self->packed, (struct view){ (const char *) &seq, sizeof seq });
    bytes_add(&self->packed, path);
    bytes_add(&self->packed, (struct view){ "", 1 });
}

void
point_files_fini(struct point_files *self)
{
    bytes_free(&self->packed);
}

static int
compare_shares(const void *one, const void *other)
{
    const uint64_t a = *(const uint64_t *) one, b = *(const uint64_t *) other;

    return (a > b) - (a < b);
}

/* A repeated file counts once. Otherwise two copies of a foreign row would cancel each other. */
static uint64_t
digest_of(struct keys *keys, unsigned root, const struct point_files *files)
{
    struct bytes all = { NULL, 0, 0 };
    uint64_t *shares, digest = 0;
    size_t count = 0;

    for (size_t at = 0; at < files->packed.length; count++) {
        const char *entry = files->packed.at + at;
        const struct view path = view_of(entry + sizeof(uint64_t));
        uint64_t seq, share;

        memcpy(&seq, entry, sizeof seq);
        share = share_of(keys, root, path, seq);
        bytes_add(&all, (struct view){ (const char *) &share, sizeof share });
        at += sizeof seq + path.length + 1;
    }
    shares = (void *) all.at;
    if (count > 0)
        qsort(shares, count, sizeof *shares, compare_shares);
    for (size_t i = 0; i < count; i++)
        digest ^= i == 0 || shares[i] != shares[i - 1] ? shares[i] : 0;
    bytes_free(&all);
    return digest;
}

bool
mac_fits_point(struct keys *keys, const struct message_segment *head,
    const struct point_files *files)
{
    for (unsigned root = 0; root < keys_count(keys); root++)
        if (point_mac(keys, root, head->recovery_seq, head->recovery_ns,
                digest_of(keys, root, files)) == head->recovery_mac)
            return true;
    return false;
}
