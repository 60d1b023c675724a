#!/bin/sh
# A seed gives the same world each time, and in each build: the same messages at the same times.
#
#     same_again.sh knarr-sim [another build of it]
set -eu

first=$1
second=${2:-$1}
for seed in 1 11 21 31; do
    one=$("$first" --seeds 10 --from $seed --all | grep '^sum')
    other=$("$second" --seeds 10 --from $seed --all | grep '^sum')
    if [ "$one" != "$other" ]; then
        printf 'of ten seeds from %s on one is not the same again:\n%s\n%s\n' $seed "$one" "$other"
        exit 1
    fi
done
