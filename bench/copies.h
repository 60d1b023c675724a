#ifndef BENCH_COPIES_H
#define BENCH_COPIES_H

/*
 * copies - counts the bytes of file bodies that a program copies in user space.
 *
 *     LD_PRELOAD=libcopies.so KNARR_COPIES=FILE knarrd ...
 *
 * The library replaces memcpy, memmove, mempcpy and their checked variants, in the program and in
 * all its libraries (libzmq's encoders, SQLite, the C++ library). The written files contain only
 * the byte COPIES_MARK. Every copied run of at least COPIES_RUN marks counts as body. So the
 * caller, the size of the pieces and other copied data do not matter. FILE has the count after the
 * program ends.
 *
 * Not counted: copies in the kernel (read, write, pwritev), and bodies shorter than COPIES_RUN.
 * libzmq stores short bodies inside the message handle, so they move with the handle.
 */

enum { COPIES_MARK = 0xb7, COPIES_RUN = 64 };

#endif
