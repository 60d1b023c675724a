#!/bin/sh
# environment.sh LIBRARY...: the server adds nothing to its own environment.
# That may free the array while another thread is in getenv(), and libzmq's threads run to the end.
set -eu

if nm -A -u "$@" | grep -Ew 'setenv|putenv'; then
    echo "give the next process a copy of the environment instead"
    exit 1
fi
