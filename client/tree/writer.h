#ifndef CLIENT_TREE_WRITER_H
#define CLIENT_TREE_WRITER_H

/*
 * writer - puts files into a user's tree, for `restore`, `get`, `recover --to` and `backup rescue`.
 *
 * The commands decide what a tree should hold, and only this folder knows how to get it there. People
 * may be working in the tree meanwhile, and root may be writing into that of a hostile user. Hence:
 *
 *     W1  We never write by path. We open an entry's directory from the top of the tree, without
 *         following a link, and then use only the entry's name (struct tree_file, in local.h).
 *     W2  A file gets its name when it is complete and synced, and has its mode and owner.
 *     W3  A new entry is closed to others until it has its metadata.
 *     W4  A directory stays open to its owner until the end, when it gets its time and its last rights.
 *
 * A command makes each directory before its entries, and ends with the list of directories:
 *
 *     directory_make() ──▶ swap_open() … swap_close() for each file ──▶ directories_finish()
 *
 *     swap.h               a file or a link: write it, and publish it, or set an old one aside
 *     directory.h          directories: make them, and finish them
 *     tasks.h              runs many of these steps at once, so that they share their syncs
 *     metadata/apply.h     the stored owners and ACLs, which only `restore` sets
 *     metadata/access.h    for the other commands: a mode that gives nobody more than the stored one
 */

#include "client/tree/directory.h"
#include "client/tree/swap.h"
#include "client/tree/tasks.h"

#endif
