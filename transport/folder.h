#ifndef TRANSPORT_FOLDER_H
#define TRANSPORT_FOLDER_H

/*
 * folder - the values in the message FOLDER.
 */

enum folder_action { FOLDER_BEGINS, FOLDER_RUNS, FOLDER_HOLDS, FOLDER_ENDS, FOLDER_CONFIRM };
enum { FOLDER_REPORT_MS = 3000, FOLDER_SILENCE_MS = 15000, FOLDER_TROUBLE_BYTES = 768 };

/* The process that saves OpenViking's state reports like the watcher of this bucket. */
#define FOLDER_OF_SNAPSHOTS "openviking-state"

#endif
