#!/bin/sh
# is_current.sh DOCUMENT COMMAND...: a generated document equals the output of its command.
set -eu
document=$1
shift
"$@" | diff -u "$document" - || {
    echo "Make it anew: cmake --build build/dev --target docs" >&2
    exit 1
}
