#!/bin/sh
# The README has at most 150 lines of at most 120 characters. Details belong in docs/.
set -eu
status=0
lines=$(wc -l <README.md)
if [ "$lines" -gt 150 ]; then
    echo "README.md has $lines lines; the limit is 150"
    status=1
fi
if LC_ALL=C.UTF-8 grep -nE '^.{121}' README.md; then
    echo "These lines of README.md have more than 120 characters"
    status=1
fi
exit $status
