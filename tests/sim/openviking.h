#ifndef TESTS_SIM_OPENVIKING_H
#define TESTS_SIM_OPENVIKING_H

/*
 * openviking - OpenViking, which runs while the server is stopped.
 *
 * OpenViking leaves only its state file.  So the next start takes the files and the maps over
 * again, and must find the same files as before.
 */

#include "conf/conf.h"

void openviking_run(const struct conf *);

#endif
