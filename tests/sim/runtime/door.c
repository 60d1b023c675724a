/*
 * Replaces the thread that counts connections (actors/runtime/door.c). A world has few connections.
 */
#include "actors/runtime/door.h"

struct door *
door_open(void *socket, size_t connections_max)
{
    (void) socket, (void) connections_max;
    return NULL;
}

void
door_welcome(struct door *door, int descriptor)
{
    (void) door, (void) descriptor;
}

void
door_allow(struct door *door, size_t connections_max)
{
    (void) door, (void) connections_max;
}

void
door_close(struct door **door)
{
    *door = NULL;
}
