#include "gateway/ovpack/temp_files.h"

#include "base/clock.h"
#include "base/disk.h"
#include "base/memory.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/random.h>

enum { FILES_MAX = 32, LIFETIME_MS = 12 * 3600 * 1000 };

struct file {
    char id[TEMP_FILE_ID_BYTES]; /* "": a free slot */
    char *account, *user;
    struct upload upload;
    uint64_t offset, length;
    uint64_t since_ms;
};

struct temp_files {
    pthread_mutex_t mutex;
    struct file files[FILES_MAX];
};

struct temp_files *
temp_files_new(void)
{
    struct temp_files *self = memory_new(sizeof *self);

    pthread_mutex_init(&self->mutex, NULL);
    return self;
}

static void
drop(struct file *file)
{
    if (!file->id[0])
        return;
    upload_fini(&file->upload);
    free(file->account);
    free(file->user);
    *file = (struct file){ .id = "" };
}

static void
drop_expired(struct temp_files *self)
{
    for (size_t i = 0; i < FILES_MAX; i++)
        if (self->files[i].since_ms + LIFETIME_MS < clock_ms())
            drop(&self->files[i]);
}

static bool
belongs_to(const struct file *file, const char *account, const char *user)
{
    return strcmp(file->account, account) == 0 && strcmp(file->user, user) == 0;
}

/*
 * Return the number of files of the same user, including a new file of `who`.  No slot may be free.
 */
static size_t
share_of(const struct temp_files *self, const struct file *file, const struct identity *who)
{
    size_t count = belongs_to(file, who->account, who->user);

    for (size_t i = 0; i < FILES_MAX; i++)
        count += belongs_to(&self->files[i], file->account, file->user);
    return count;
}

/* Return a free slot.  If necessary, drop the oldest file of the user with the most files. */
static struct file *
take_slot(struct temp_files *self, const struct identity *who)
{
    struct file *chosen = &self->files[0];
    size_t max = 0;

    for (size_t i = 0; i < FILES_MAX; i++)
        if (!self->files[i].id[0])
            return &self->files[i];
    for (size_t i = 0; i < FILES_MAX; i++) {
        const size_t share = share_of(self, &self->files[i], who);

        if (share > max || (share == max && self->files[i].since_ms < chosen->since_ms)) {
            chosen = &self->files[i];
            max = share;
        }
    }
    drop(chosen);
    return chosen;
}

void
temp_files_add(struct temp_files *self, struct upload *take_upload, uint64_t offset,
    uint64_t length, const struct identity *who, char id[TEMP_FILE_ID_BYTES])
{
    unsigned char bytes[(TEMP_FILE_ID_BYTES - 1) / 2];
    struct file *file;

    if (getrandom(bytes, sizeof bytes, 0) != sizeof bytes)
        memory_exhausted();
    for (size_t i = 0; i < sizeof bytes; i++)
        snprintf(id + 2 * i, 3, "%02x", bytes[i]);
    pthread_mutex_lock(&self->mutex);
    drop_expired(self);
    file = take_slot(self, who);
    *file = (struct file){ .account = memory_copy(who->account, strlen(who->account)),
        .user = memory_copy(who->user, strlen(who->user)),
        .upload = *take_upload,
        .offset = offset,
        .length = length,
        .since_ms = clock_ms() };
    strcpy(file->id, id);
    pthread_mutex_unlock(&self->mutex);
    upload_init(take_upload);
}

static struct file *
find(struct temp_files *self, const char *id)
{
    for (size_t i = 0; i < FILES_MAX; i++)
        if (*id && strcmp(self->files[i].id, id) == 0)
            return &self->files[i];
    return NULL;
}

bool
temp_files_find(struct temp_files *self, const char *id, const char *account, struct upload *upload,
    uint64_t *offset, uint64_t *length)
{
    const struct file *file;

    upload_init(upload);
    pthread_mutex_lock(&self->mutex);
    drop_expired(self);
    file = find(self, id);
    if (file && strcmp(file->account, account) == 0) {
        upload->stored = file->upload.stored;
        memcpy(upload->key, file->upload.key, sizeof upload->key);
        upload->fd = fcntl(file->upload.fd, F_DUPFD_CLOEXEC, 0);
        *offset = file->offset;
        *length = file->length;
    }
    pthread_mutex_unlock(&self->mutex);
    return upload->fd >= 0;
}

void
temp_files_drop(struct temp_files *self, const char *id)
{
    struct file *file;

    pthread_mutex_lock(&self->mutex);
    file = find(self, id);
    if (file)
        drop(file);
    pthread_mutex_unlock(&self->mutex);
}
