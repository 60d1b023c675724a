#!/bin/sh
# A file past 800 lines and a function past 60 hold two ideas.
set -eu
. tests/form/files.sh
status=0
for file in $(tree_files '*.c' '*.h'); do
    [ ! -f "$file" ] || echo "$file"
done | xargs awk '
    FNR == 1 { start = 0 }
    FNR == 801 { print FILENAME ": more than 800 lines"; bad = 1 }
    /^\{/ { start = FNR }
    /^\}/ { if (start && FNR - start > 61) { print FILENAME ":" start ": a function of " FNR - start " lines"; bad = 1 } start = 0 }
    END { exit bad }
' || status=1

# A struct of the backup actor with more than 30 fields holds two ideas.
for file in actors/backup/*.[ch] actors/backup/*/*.[ch] actors/manifest/*.[ch] \
    actors/journal/feed/*.[ch]; do
    sed -e 's|/\*.*\*/||' -e 's|)(.*);|);|' "$file" | awk -v file="$file" '
        /^struct .*\{$/ { name = $2; fields = 0 }
        /^    [^ ]/ { fields += gsub(/[,;]/, "") }
        /^\};/ { if (name && fields > 30) { print file ": struct " name " has " fields " fields"; bad = 1 } name = "" }
        END { exit bad }
    ' || status=1
done
exit $status
