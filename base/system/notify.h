#ifndef BASE_SYSTEM_NOTIFY_H
#define BASE_SYSTEM_NOTIFY_H

/*
 * notify - tell the service manager that the program is ready.
 *
 * systemd waits for the message (Type=notify), so "systemctl start" fails if the program ends
 * earlier. Source of the protocol: sd_notify(3).
 */

/* Does nothing without a service manager, and from the second call on. */
void notify_ready(void);

#endif
