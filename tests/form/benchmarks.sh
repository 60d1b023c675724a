#!/bin/sh
# Each benchmark can still import its modules.  No test runs the benchmarks, so a renamed module would go unnoticed.
set -eu

for script in $(find bench -type f -executable); do
    python3 -B -c 'import os, runpy, sys; sys.path[0] = os.path.dirname(sys.argv[1]); runpy.run_path(sys.argv[1])' "$script"
done
