#!/bin/sh
# symbols.sh LIBRARY...: no name is defined twice in the libraries of one program.
# The linker would take the first definition without a word.
set -eu

twice=$(nm -g --defined-only "$@" | awk 'NF == 3 && $2 ~ /[TDRB]/ { print $3 }' | sort | uniq -d)
if [ -n "$twice" ]; then
    echo "defined twice:" $twice
    exit 1
fi
