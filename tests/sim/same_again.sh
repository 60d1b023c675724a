#!/bin/sh
# A seed gives the same world each time, and in each build: the same messages at the same times.
#
#     same_again.sh "1 11" knarr-sim [another build of it]      ten worlds from each of these seeds on
set -eu

first=$2
second=${3:-$2}
for seed in $1; do
    one=$("$first" --seeds 10 --from $seed --all | grep '^sum')
    other=$("$second" --seeds 10 --from $seed --all | grep '^sum')
    if [ "$one" != "$other" ]; then
        printf 'of ten seeds from %s on one is not the same again:\n%s\n%s\n' $seed "$one" "$other"
        exit 1
    fi
done
