#ifndef CLI_KNARRD_INIT_INIT_H
#define CLI_KNARRD_INIT_INIT_H

/*
 * init - writes a first configuration, runs doctor, and prints the next three commands.
 *
 * The answers come from options, or from questions on a terminal.  Each answer is checked before
 * the file is written, so a wrong answer leaves nothing behind.  init never replaces a
 * configuration, and accepts only places without files.  Only the owner can read the new file.
 */

/* Run the command, and return the exit status.  `argv` begins with "init". */
int init(int argc, const char **argv);

#endif
