#!/usr/bin/python3
"""The root key is in HashiCorp Vault. The Vault here is a strict stand-in, see vault_server.py."""

import base64
import json

import paths  # noqa: F401
from encryption_story import finds_nothing, stored
from envelope import decrypt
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


def start_is_refused(site, *parts):
    done = site.run(name="knarrd")
    same(done.returncode, 1)
    has(done.stderr.decode(), *parts)


def root_of(vault, kept):
    """Decrypt the root key as OpenViking does. The secret's field is the transit engine's ciphertext in base64."""
    text = base64.b64decode(kept).decode()
    return base64.b64decode(vault.transit("POST", "decrypt", "openviking-root-key", {"ciphertext": text})["plaintext"])


def created_and_read(site, kv_version):
    """The first start creates the engine, its key, and the secret. Later starts read the secret."""
    vault = VaultServer(kv_version)
    configure(site, vault)
    site.start()
    put(site, "a", 3, "x", "--wait")
    key = root_of(vault, vault.secrets[SECRET][-1]["encrypted_root_key"])
    same(decrypt(key, "/default/resources/a", stored(site, "one", "a")), b"xxx")
    same(stored(site, "one", "a")[5], 2)  # the provider of the key
    same(site.stop(), 0)
    site.start()
    same(site.knarr("read", ROOT + "a"), "xxx")
    same(len(vault.secrets[SECRET]), 1)
    same(site.stop(), 0)
    vault.stop()


def key_from_openviking(site):
    """A secret that is there is used, and nothing is written."""
    vault = VaultServer(1, has_transit=True)
    root = bytes(range(32))
    text = vault.transit("POST", "encrypt", "openviking-root-key", {"plaintext": base64.b64encode(root).decode()})
    vault.secrets[SECRET] = [{"encrypted_root_key": base64.b64encode(text["ciphertext"].encode()).decode()}]
    vault.may_write = False
    configure(site, vault)
    site.start()
    put(site, "a", 3, "x", "--wait")
    same(decrypt(root, "/default/resources/a", stored(site, "one", "a")), b"xxx")
    same(site.stop(), 0)
    vault.stop()


def no_new_key(site):
    """No file is ever encrypted with a key that Vault lacks."""
    vault = VaultServer(2)
    configure(site, vault)
    vault.may_write = False
    start_is_refused(site, "answers 403 to /v1/secret/data/" + SECRET, "permission denied")
    vault.may_write = True
    site.start()
    put(site, "a", 3, "x", "--wait")
    same(site.stop(), 0)
    vault.is_sealed = True
    start_is_refused(site, "answers 503", "Vault is sealed")
    vault.is_sealed = False
    kept = vault.secrets[SECRET]
    vault.secrets[SECRET] = kept + [None]  # deleted
    start_is_refused(site, "is missing, and the files in", "are encrypted")
    has(site.refused("key", "init"), "is missing, and the files in", "are encrypted")
    vault.secrets[SECRET] = kept + [{"encrypted_root_key": "!"}]
    start_is_refused(site, "there is no encrypted root key in secret/" + SECRET)
    vault.secrets[SECRET] = kept
    vault.keys = {}
    start_is_refused(site, "answers 400 to /v1/transit/decrypt/openviking-root-key", "encryption key not found")
    configure(site, vault, token="hvs.wrong")
    start_is_refused(site, "answers 403", "permission denied")
    vault.stop()
    start_is_refused(site, vault.url, "connect")
    same(len(kept), 1)


def rotated(site):
    """Both keys are in the same secret."""
    vault = VaultServer(2)
    configure(site, vault)
    site.start()
    put(site, "a", 3, "x", "--wait")
    has(site.run("key", "rotate", "--key-only").stdout.decode(), "new root key", "Vault at " + vault.url)
    was, now = vault.secrets[SECRET]
    same(now["knarr_retired"], [was["encrypted_root_key"]])
    assert root_of(vault, now["encrypted_root_key"]) != root_of(vault, was["encrypted_root_key"])
    has(site.knarr("config", "reload", code=1), "encryption.key")  # it takes a restart
    same(site.stop(), 0)
    site.start()
    same(site.knarr("read", ROOT + "a"), "xxx")
    has(site.knarr("key", "audit"), "1 files", "(retired)")
    site.knarr("config", "apply", "--wait")
    assert "retired" not in site.knarr("key", "audit")
    same(decrypt(root_of(vault, now["encrypted_root_key"]), "/default/resources/a", stored(site, "one", "a")), b"xxx")
    same(site.stop(), 0)
    vault.stop()


def token_stays_secret(site):
    """Vault may be down while the server runs. A reload then changes nothing."""
    vault = VaultServer(2)
    configure(site, vault)
    site.start()
    vault.stop()
    put(site, "a", 3, "x", "--wait")
    has(site.knarr("config", "reload", code=2), vault.url)
    same(site.knarr("read", ROOT + "a"), "xxx")
    finds_nothing(site, "data", what=vault.token)
    with open(site.path("log")) as log:
        assert vault.token not in log.read()
    has(site.run("doctor", name="knarrd").stdout.decode(), "Root key", vault.url)


main([
    ("the root key is made in Vault as OpenViking makes it, and read again", lambda site: created_and_read(site, 2)),
    ("the root key also works with version 1 of the KV engine", lambda site: created_and_read(site, 1)),
    ("a root key that OpenViking made is used", key_from_openviking),
    ("without Vault's key, the server neither starts nor creates a key", no_new_key),
    ("a new root key replaces the old key, which stays as a retired key", rotated),
    ("the server runs without Vault after the start, and never stores or logs the token", token_stays_secret),
])
