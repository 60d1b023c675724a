#ifndef TESTS_ACTORS_SUPPORT_BACKUP_FIXTURE_H
#define TESTS_ACTORS_SUPPORT_BACKUP_FIXTURE_H
/* backup_fixture - a worker's backup in a directory. The test acts as the journal and the reader. */
#include "actors/backup/backup.h"
#include "actors/manifest/manifest.h"

enum { HOUR_MS = 3600000, ROWS_MAX = 256 };

/* The messages of the backup so far. */
struct reported {
    uint64_t session, followed, cursor, saved, recovery_seq;
    uint64_t resends, reports;
    uint64_t scan_reports, bad_versions, unexplained_files;
    uint64_t series; /* of the manifest that the session has found; 0 after a gap */
    uint64_t pull;   /* the ticket of an unanswered PULL */
    uint64_t offset; /* of that PULL */
    uint64_t failed; /* the position of a failed path of an earlier session */
    struct {
        bool has_ended, is_orphaned;
        enum outcome outcome;
    } rows[ROWS_MAX]; /* by position */
    bool is_open, is_down, has_newer, was_accessed, is_scan_over;
    enum outcome access;
    char read[8];
};

extern struct reported reported;
extern bool has_later_rows;      /* an OFFERED does not reach the end of the catalog */
extern bool is_batch_open;       /* no OFFERED follows a row, so it waits for the next row */
extern bool is_in_server;        /* from the next start on, the backup is no worker */
extern uint64_t unended_changes; /* so far is the seq of an OFFERED behind its row */
extern const struct backend_kind *backup_kind; /* for the next start; NULL: "local" */
extern char backup_directory[64];
extern uint64_t backup_keep_days, backup_keep_months, offered_series; /* for the next start */
extern uint64_t deadline_ms; /* for the answer to the last message */
/* For the next start. end_backup() resets both. */
extern const struct backend_kind *backup_kind; /* NULL: "local" */
extern bool has_second_run;                    /* the primary's marker also lists SECOND_RUN */
#define SECOND_RUN "life 51c07be2d4a9f301 1"

static const struct message_offer plain, inlined = { .inlined = true },
                                         moved = { .inlined = true, .moved = true };

void send_to_backup(struct message message, struct view bytes);
void receive_report(void);
void start_backup(void);
void stop_backup(void);
void offer_row(struct message_item row, const char *content, struct message_offer m);
struct message_item row_at(uint64_t position, const char *path, uint64_t kind);
/* Without content, the row is a tombstone. */
void offer_file(uint64_t position, const char *path, const char *content, struct message_offer m);
enum outcome result_of(uint64_t position);
/* False: the row has ended without a transfer. */
bool offer_row_pulls(struct message_item row, const char *content);
bool offer_pulls(uint64_t position, const char *path, const char *content);
void supply_content(const char *content);
enum outcome ask_backup(uint64_t kind, const char *path);
uint64_t count_bad_versions(void); /* with a scan */
bool in_place(const char *what);
/* The state that a start after a crash would find. */
bool manifest_says(const char *path, uint64_t position, enum item_state state);
bool manifest_has_valid_row(const char *path); /* a recovery would consider the row */
/* Row 1 is the file /a with the content "old". */
void begin_backup(void);
void end_backup(void);

#endif
