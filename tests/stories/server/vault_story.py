#!/usr/bin/python3
"""The root key is in HashiCorp Vault. The Vault here is a strict stand-in, see vault_server.py."""

import base64
import json

import paths  # noqa: F401
from encryption_story import finds_nothing, stored
from envelope import unseal
from redirect_story import ROOT, put
from support import backup, has, main, same
from vault_server import VaultServer

SECRET = "openviking-encrypted-root-key"


def configure(site, vault, **more):
    site.configure([backup("one", site.path("one"))])
    with open(site.conf) as file:
        conf = json.load(file)
    conf["encryption"] = {"enabled": True, "provider": "vault", "vault": {
        "address": vault.url, "token": vault.token, "kv_version": vault.kv_version, **more}}
    site.write_conf(json.dumps(conf))


def refuses(site, *parts):
    done = site.run(name="knarrd")
    same(done.returncode, 1)
    has(done.stderr.decode(), *parts)


def root_of(vault, kept):
    """As OpenViking reads it: the secret's field is base64 of the text that the transit engine gave."""
    text = base64.b64decode(kept).decode()
    return base64.b64decode(vault.transit("POST", "decrypt", "openviking-root-key", {"ciphertext": text})["plaintext"])


def made_and_kept(site, kv_version):
    """The first start makes the engine, its key, and the secret as OpenViking has it; the next ones read it."""
    vault = VaultServer(kv_version)
    configure(site, vault)
    site.start()
    put(site, "a", 3, "x", "--wait")
    key = root_of(vault, vault.secrets[SECRET][-1]["encrypted_root_key"])
    same(unseal(key, "/default/resources/a", stored(site, "one", "a")), b"xxx")
    same(stored(site, "one", "a")[5], 2)  # who keeps the key
    same(site.stop(), 0)
    site.start()
    same(site.knarr("read", ROOT + "a"), "xxx")
    same(len(vault.secrets[SECRET]), 1)
    same(site.stop(), 0)
    vault.stop()


def what_openviking_made(site):
    """A secret that is there is used, and nothing is written."""
    vault = VaultServer(1, has_transit=True)
    root = bytes(range(32))
    text = vault.transit("POST", "encrypt", "openviking-root-key", {"plaintext": base64.b64encode(root).decode()})
    vault.secrets[SECRET] = [{"encrypted_root_key": base64.b64encode(text["ciphertext"].encode()).decode()}]
    vault.may_write = False
    configure(site, vault)
    site.start()
    put(site, "a", 3, "x", "--wait")
    same(unseal(root, "/default/resources/a", stored(site, "one", "a")), b"xxx")
    same(site.stop(), 0)
    vault.stop()


def no_new_key(site):
    """Whatever Vault says, files are never sealed with a key that it does not have."""
    vault = VaultServer(2)
    configure(site, vault)
    vault.may_write = False
    refuses(site, "answers 403 to /v1/secret/data/" + SECRET, "permission denied")
    vault.may_write = True
    site.start()
    put(site, "a", 3, "x", "--wait")
    same(site.stop(), 0)
    vault.is_sealed = True
    refuses(site, "answers 503", "Vault is sealed")
    vault.is_sealed = False
    kept = vault.secrets[SECRET]
    vault.secrets[SECRET] = kept + [None]  # deleted
    refuses(site, "is missing, and what is stored at", "is encrypted")
    has(site.refused("key", "init"), "is missing, and what is stored at", "is encrypted")
    vault.secrets[SECRET] = kept + [{"encrypted_root_key": "!"}]
    refuses(site, "there is no encrypted root key in secret/" + SECRET)
    vault.secrets[SECRET] = kept
    vault.keys = {}
    refuses(site, "answers 400 to /v1/transit/decrypt/openviking-root-key", "encryption key not found")
    configure(site, vault, token="hvs.wrong")
    refuses(site, "answers 403", "permission denied")
    vault.stop()
    refuses(site, vault.url, "connect")
    same(len(kept), 1)


def rotated(site):
    """A new key, with the old one beside it in the same secret, until no file needs it."""
    vault = VaultServer(2)
    configure(site, vault)
    site.start()
    put(site, "a", 3, "x", "--wait")
    has(site.run("key", "rotate", name="knarrd").stdout.decode(), "new root key", "Vault at " + vault.url)
    was, now = vault.secrets[SECRET]
    same(now["knarr_retired"], [was["encrypted_root_key"]])
    assert root_of(vault, now["encrypted_root_key"]) != root_of(vault, was["encrypted_root_key"])
    has(site.knarr("reload", code=1), "encryption.key")  # it takes a restart
    same(site.stop(), 0)
    site.start()
    same(site.knarr("read", ROOT + "a"), "xxx")
    has(site.knarr("key", "audit"), "1 files", "(retired)")
    site.knarr("plan", "--apply", "--wait")
    assert "retired" not in site.knarr("key", "audit")
    same(unseal(root_of(vault, now["encrypted_root_key"]), "/default/resources/a", stored(site, "one", "a")), b"xxx")
    same(site.stop(), 0)
    vault.stop()


def told_nowhere(site):
    """The token and the key are in no log, and Vault may be away while the server runs; a reload then changes nothing."""
    vault = VaultServer(2)
    configure(site, vault)
    site.start()
    vault.stop()
    put(site, "a", 3, "x", "--wait")
    has(site.knarr("reload", code=2), vault.url)
    same(site.knarr("read", ROOT + "a"), "xxx")
    finds_nothing(site, "data", what=vault.token)
    with open(site.path("log")) as log:
        assert vault.token not in log.read()
    has(site.run("doctor", name="knarrd").stdout.decode(), "Root key", vault.url)


main([
    ("the root key is made in Vault as OpenViking makes it, and read again", lambda site: made_and_kept(site, 2)),
    ("where its KV engine has version 1, too", lambda site: made_and_kept(site, 1)),
    ("a root key that OpenViking made is used", what_openviking_made),
    ("without the key that Vault has, nothing starts, and no other one is made", no_new_key),
    ("a new root key takes over from one that is kept until nobody needs it", rotated),
    ("Vault is needed at the start only, and no secret is told", told_nowhere),
])
