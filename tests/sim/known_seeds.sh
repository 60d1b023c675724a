#!/bin/sh
# One half of the worlds in seeds.txt, so that two processors can share them.
#
#     known_seeds.sh knarr-sim 0|1
set -eu

seeds=$(awk -v half="$2" '/^[0-9]/ && count++ % 2 == half' "$(dirname "$0")/seeds.txt")
printf '%s\n' "$seeds" | "$1" --file /dev/stdin
