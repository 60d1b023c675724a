#!/bin/sh
# Every C file is as the formatter prints it.
set -eu
. tests/form/files.sh
if ! "$1" --version | grep -q 'version 14\.'; then
    echo "left out: the format is that of clang-format 14, and other versions break lines differently"
    exit 77
fi
tree_files '*.c' '*.h' | xargs "$1" --dry-run --Werror
