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
only client transport base
only gateway client conf base
only actors transport backends conf base
only cli client transport actors conf backends base

# Only the policy matches a rule, and the router does not even ask.
! grep -rn 'policies_match' actors cli gateway | grep -v '^actors/policy/' || status=1
! grep -rn '#include "actors/policy/' actors/router || status=1

# Among the actors, only encryption uses keys and ciphers. The others may pass a handle on.
ciphers=$(grep -ohE '\b(keys|file_key|cipher|encryptor|decryptor)_[a-z_]+\(' base/crypto/*.h |
    tr -d '(' | sort -u | paste -sd '|')
ciphers="$ciphers|attributes_(en|de)crypt|place_try_keys|HMAC|EVP_(Cipher|Encrypt|Decrypt)\w+"
! grep -rnE "#include \"base/crypto/|\b($ciphers)\b" actors --exclude-dir=encryption || status=1

# The folders of actors/ include each other without a cycle; tsort names a cycle.
grep -r '^#include "actors/' actors |
    sed -E 's,^actors/([a-z]+)/.*#include "actors/([a-z]+)/.*,\1 \2,' | tsort >/dev/null || status=1
exit $status
