#!/bin/sh
# COUNT worlds that no earlier run has seen, from all scenarios in turn.
# KNARR_SEED chooses the worlds; ./check --long sets the variable.
# Batch 1 begins where batch 0 ends, and so on.
#
#     fresh_seeds.sh knarr-sim COUNT [BATCH]
set -eu

exec "$1" --scenario all --seeds "$2" --from "$((${KNARR_SEED:-$(date +%s)} * 1000000 + $2 * ${3:-0}))"
