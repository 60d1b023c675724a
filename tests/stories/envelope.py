"""envelope - encrypts and decrypts files as docs/reference/envelope.md specifies, without knarr's code.

Version 1 is OpenViking's format, so the output of encrypt_v1() stands for OpenViking's files.
"""

import os
import struct

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

HEADER = 84


def account_key(root, account):
    return HKDF(SHA256(), 32, b"openviking-kek-salt-v1", b"openviking:kek:v1:" + account.encode()).derive(root)


def key_id(root):
    return HKDF(SHA256(), 8, b"knarr-key-id-v1", b"").derive(root)


def account_of(path):
    parts = path.strip("/").split("/")
    return parts[0] if len(parts) > 1 else "_system"


def seal(root, path, plain):
    file_key, wrap_nonce, nonce = os.urandom(32), os.urandom(12), os.urandom(12)
    wrapped = AESGCM(account_key(root, account_of(path))).encrypt(wrap_nonce, file_key, None)
    return (b"OVE1" + struct.pack(">BBHHH", 1, 1, 48, 12, 12) + wrapped + wrap_nonce + nonce +
            AESGCM(file_key).encrypt(nonce, plain, None))


def unseal(root, path, sealed):
    assert sealed[:4] == b"OVE1", sealed[:4]
    key = AESGCM(account_key(root, account_of(path)))
    if sealed[4] == 1:
        file_key = key.decrypt(sealed[60:72], sealed[12:60], None)
        return AESGCM(file_key).decrypt(sealed[72:84], sealed[84:], None)
    assert sealed[4] == 2 and sealed[8:16] == key_id(root), sealed[:16]
    file_key = AESGCM(key.decrypt(sealed[24:36], sealed[36:84], sealed[:24]))
    bound = b"OVE1" + bytes((2, 0, sealed[6], 0))
    step = (1 << sealed[6]) + 16
    parts = [sealed[at:at + step] for at in range(HEADER, len(sealed), step)]
    return b"".join(file_key.decrypt(sealed[16:23] + struct.pack(">IB", i, i == len(parts) - 1), part, bound)
                    for i, part in enumerate(parts))


def opens(root, path, sealed):
    try:
        unseal(root, path, sealed)
        return True
    except (InvalidTag, AssertionError):
        return False
