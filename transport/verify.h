#ifndef TRANSPORT_VERIFY_H
#define TRANSPORT_VERIFY_H

/*
 * verify - what `knarr verify` asks the server to do: the field `work` of the message VERIFY
 * (transport/messages/client.def). A command first asks for one of the three scans, which compare
 * the places with the rows. It may then have the findings repaired or adopted, and ends its run.
 */

enum verify_work {
    VERIFY_REPORT,  /* start nothing, and only report */
    VERIFY_ENTRIES, /* scan names, sizes and times */
    VERIFY_KEYS,    /* also check which root key each file has */
    VERIFY_CONTENT, /* also read the content */
    VERIFY_REPAIR,  /* as `knarr verify --repair` */
    VERIFY_ADOPT,   /* as `knarr verify --adopt` */
    VERIFY_END
};

#endif
