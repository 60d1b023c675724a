#!/bin/sh
# COUNT new worlds, from the number FIRST on.  Each state of the sources has worlds of its own, which are
# the same on every machine: a failure in CI can be repeated anywhere.
#
#     new_seeds.sh knarr-sim FIRST COUNT
#
# open.txt lists the worlds with a known, open defect: the script reports them and goes on.
set -eu

simulate=$1 first=$2 left=$3
root=$(cd "$(dirname "$0")/../.." && pwd)
state=$(cd "$root" && find actors backends base cli conf transport tests/history tests/sim -name '*.[ch]' |
    LC_ALL=C sort | xargs cat | cksum | cut -d ' ' -f 1)
from=$((state * 1000000 + first))
said=$(mktemp)
trap 'rm -f "$said"' EXIT

while [ "$left" -gt 0 ]; do
    status=0
    nice "$simulate" --seeds "$left" --from "$from" >"$said" || status=$?
    cat "$said"
    [ "$status" -ne 0 ] || exit 0
    broken=$(sed -n 's/^seed \([0-9]*\) breaks.*/\1/p' "$said" | head -n 1)
    grep "^${broken:-none} " "$root/tests/sim/open.txt" || exit "$status"
    echo "    is known, and open"
    left=$((left - (broken + 1 - from)))
    from=$((broken + 1))
done
