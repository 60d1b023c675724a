#!/bin/sh
# cli and gateway > client > transport > base and actors > {transport, backends, conf} > base:
# no include points up or sideways.
set -eu
status=0

only()
{
    layer=$1
    shift
    allowed=$(echo "$layer $*" | tr ' ' '|')
    found=$(grep -rnE '^[[:space:]]*#include "' "$layer" --include='*.[ch]' |
        grep -vE "#include \"($allowed)/") || return 0
    echo "$found"
    status=1
}

only base
only conf base
only transport base
only backends base
only client transport conf base
only gateway client conf base
only actors transport backends conf base
only cli client transport actors conf backends base

# Only the command line uses the libraries for local files, and no other part of the client reads ov.conf.
! grep -rnE '#include "(client/(mirror|restore|tree)|conf)/' client \
    --exclude-dir=mirror --exclude-dir=restore --exclude-dir=tree || status=1
! grep -rnE '#include "client/(mirror|restore|tree)/' gateway || status=1

# One writer puts files into a user's tree, and it knows none of its callers.
! grep -rnE '#include "client/(mirror|restore)/' client/tree || status=1
! grep -rnsE '\b(mkdirat|renameat2?|symlinkat|utimensat|futimens|f?chmod(at)?)\(' client/restore \
    client/mirror/local_target.c client/mirror/tree_copy.c \
    cli/commands/restore cli/commands/get.c cli/commands/recover/tree.c \
    cli/commands/backup/rescue.c | grep . || status=1

# Only the policy matches a rule, and the router does not even ask.
! grep -rn 'policies_match' actors cli client gateway | grep -v '^actors/policy/' || status=1
! grep -rn '#include "actors/policy/' actors/router || status=1

# Among the actors, only encryption uses keys and ciphers. The others may pass a handle on.
ciphers=$(grep -ohE '\b(keys|file_key|cipher|encryptor|decryptor)_[a-z_]+\(' base/crypto/*.h |
    tr -d '(' | sort -u | paste -sd '|')
ciphers="$ciphers|attributes_(en|de)crypt|place_try_keys|HMAC|EVP_(Cipher|Encrypt|Decrypt)\w+"
! grep -rnE "#include \"base/crypto/|\b($ciphers)\b" actors --exclude-dir=encryption || status=1

# The folders of actors/ include each other without a cycle; tsort names a cycle.
grep -r '^#include "actors/' actors |
    sed -E 's,^actors/([a-z]+)/.*#include "actors/([a-z]+)/.*,\1 \2,' | tsort >/dev/null || status=1

# A part of the journal uses only the parts below it in the drawing of journal.h, and no private
# header of another part. Calls are checked, too, because notes.h declares functions of many parts.
cd actors/journal
awk '
    function part_of(path) { sub(/[\/.].*/, "", path); return path }
    function refuse(text) { print "actors/journal/" FILENAME ":" FNR ": " text; bad = 1 }
    FNR == 1 { part = part_of(FILENAME) }
    pass == "drawing" && /^ \*     [a-z]+(\/|\.c)  / { depth[part_of($2)] = ++parts }
    pass == "definitions" && /^[a-z_]+\(/ && previous !~ /^static/ {
        home[substr($0, 1, index($0, "(") - 1)] = part
    }
    pass == "exceptions" && match($0, /^[a-z].*[a-z]\(/) {
        count = split(substr($0, 1, RLENGTH - 1), words, /[ *]/)
        delete home[words[count]]
    }
    { previous = $0 }
    pass != "uses" || part == "notes" { next }
    FNR == 1 && !(part in depth) { refuse("the drawing in journal.h lacks this part") }
    sub(/^#include "actors\/journal\//, "") && sub(/"/, "") && $0 !~ /^(journal|notes)\.h$/ {
        if (part_of($0) != part && (/_internal/ || depth[part_of($0)] < depth[part]))
            refuse($0 " is private, or belongs to a higher part")
    }
    !/^ *(\/\*|\* )/ {
        sub(/\/\*.*/, "")
        for (i = split($0, words, /[^a-z_]+/); i > 0; i--)
            if (words[i] in home && depth[home[words[i]]] < depth[part])
                refuse(words[i] "() belongs to a higher part")
    }
    END { exit bad }
' pass=drawing journal.h pass=definitions *.c */*.c pass=exceptions core/upward.h \
    pass=uses *.[ch] */*.[ch] || status=1
cd ../..
! grep -rn '#include "actors/journal/' actors cli | grep -v -e '^actors/journal/' -e '/journal.h"' \
    -e '/notes.h"' || status=1
exit $status
