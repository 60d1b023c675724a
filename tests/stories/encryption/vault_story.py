"""The root key is in HashiCorp Vault. The Vault here is a strict stand-in, see vault_server.py."""

import base64
import json

from support import ROOT, backup, has
from support.encryption import finds_nothing, stored
from support.envelope import decrypt
from support.redirects import put
from support.vault_server import VaultServer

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
    assert done.returncode == 1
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
    assert decrypt(key, "/default/resources/a", stored(site, "one", "a")) == b"xxx"
    assert stored(site, "one", "a")[5] == 2  # the provider of the key
    assert site.stop() == 0
    site.start()
    assert site.knarr("read", ROOT + "a") == "xxx"
    assert len(vault.secrets[SECRET]) == 1
    assert site.stop() == 0
    vault.stop()


def test_the_root_key_is_made_in_vault_as_openviking_makes_it_and_read_again(site):
    created_and_read(site, 2)


def test_the_root_key_also_works_with_version_1_of_the_kv_engine(site):
    created_and_read(site, 1)


def test_a_root_key_that_openviking_made_is_used(site):
    """A secret that is there is used, and nothing is written."""
    vault = VaultServer(1, has_transit=True)
    root = bytes(range(32))
    text = vault.transit("POST", "encrypt", "openviking-root-key", {"plaintext": base64.b64encode(root).decode()})
    vault.secrets[SECRET] = [{"encrypted_root_key": base64.b64encode(text["ciphertext"].encode()).decode()}]
    vault.may_write = False
    configure(site, vault)
    site.start()
    put(site, "a", 3, "x", "--wait")
    assert decrypt(root, "/default/resources/a", stored(site, "one", "a")) == b"xxx"
    assert site.stop() == 0
    vault.stop()


def test_without_vaults_key_the_server_neither_starts_nor_creates_a_key(site):
    """No file is ever encrypted with a key that Vault lacks."""
    vault = VaultServer(2)
    configure(site, vault)
    vault.may_write = False
    start_is_refused(site, "answers 403 to /v1/secret/data/" + SECRET, "permission denied")
    vault.may_write = True
    site.start()
    put(site, "a", 3, "x", "--wait")
    assert site.stop() == 0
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
    assert len(kept) == 1


def test_a_new_root_key_replaces_the_old_key_which_stays_as_a_retired_key(site):
    """Both keys are in the same secret."""
    vault = VaultServer(2)
    configure(site, vault)
    site.start()
    put(site, "a", 3, "x", "--wait")
    has(site.run("key", "rotate", "--key-only").stdout.decode(), "new root key", "Vault at " + vault.url)
    was, now = vault.secrets[SECRET]
    assert now["knarr_retired"] == [was["encrypted_root_key"]]
    assert root_of(vault, now["encrypted_root_key"]) != root_of(vault, was["encrypted_root_key"])
    has(site.knarr("config", "reload", code=1), "encryption.key")  # it takes a restart
    assert site.stop() == 0
    site.start()
    assert site.knarr("read", ROOT + "a") == "xxx"
    has(site.knarr("key", "audit"), "1 files", "(retired)")
    site.knarr("config", "apply", "--wait")
    assert "retired" not in site.knarr("key", "audit")
    assert decrypt(root_of(vault, now["encrypted_root_key"]), "/default/resources/a", stored(site, "one", "a")) == b"xxx"
    assert site.stop() == 0
    vault.stop()


def test_the_server_runs_without_vault_after_the_start_and_never_stores_or_logs_the_token(site):
    """Vault may be down while the server runs. A reload then changes nothing."""
    vault = VaultServer(2)
    configure(site, vault)
    site.start()
    vault.stop()
    put(site, "a", 3, "x", "--wait")
    has(site.knarr("config", "reload", code=2), vault.url)
    assert site.knarr("read", ROOT + "a") == "xxx"
    finds_nothing(site, "data", what=vault.token)
    with open(site.path("log")) as log:
        assert vault.token not in log.read()
    has(site.run("doctor", name="knarrd").stdout.decode(), "Root key", vault.url)
