#!/bin/sh
# COUNT worlds that no earlier run has seen, from all scenarios in turn.
# KNARR_SEED chooses the worlds; ./check --long sets the variable.
#
#     fresh_seeds.sh knarr-sim COUNT
set -eu

exec nice "$1" --scenario all --seeds "$2" --from "$((${KNARR_SEED:-$(date +%s)} * 1000000))"
