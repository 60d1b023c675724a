"""The S3 API with the programs that people use: rclone, mc, s3cmd, aws, boto3, restic and s3fs.

Clients repeat no request where they have such an option, because a second attempt would hide a fault.
"""

import glob
import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import urllib.request

from support import TIMEOUT_SECONDS, LeftOut, content_of, has, project_path, needs_root, until
from support.packed import fits_inode
from support.s3_endpoint import Endpoint, files, same_files

# "sub-a" and "sub0" sort around "sub/".
NAMES = ("empty", "a b.txt", "wörld & <x>", "100%", "plus+plus", "semi;colon=?", ".hidden", "sub-a", "sub0", "sub/a",
         "sub/sub sub/a")
LARGE_BYTES = (11 << 20) + 1  # three parts of 5 MiB, or two of 8 MiB
OLD = 1500000000


def put(path, content):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "wb") as out:
        out.write(content)


def make_files(site):
    for i, name in enumerate(NAMES):
        put(site.path("files", name), os.urandom(i * 1000))
    put(site.path("files/large"), os.urandom(LARGE_BYTES))
    return site.path("files")


def change_files(top):
    os.remove(top + "/plus+plus")
    put(top + "/sub/a", b"changed")
    put(top + "/new", b"new")


def environment(s3, **more):
    """Debian's programs, and no settings of the user."""
    return {"PATH": "/usr/bin:/bin", "HOME": s3.site.directory, "LANG": "C.UTF-8", "TZ": "UTC",
            "AWS_ACCESS_KEY_ID": s3.key, "AWS_SECRET_ACCESS_KEY": s3.secret, "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_EC2_METADATA_DISABLED": "true", "AWS_MAX_ATTEMPTS": "1", "PYTHONDONTWRITEBYTECODE": "1", **more}


def client(s3, *first, **variables):
    """A function that runs the program with more words, and returns its output."""
    def call(*words, code=0, text=""):
        done = subprocess.run([*first, *words], cwd=s3.site.directory, env=environment(s3, **variables), text=True,
                              input=text, capture_output=True, timeout=TIMEOUT_SECONDS)
        assert done.returncode == code, "%s\n%s%s" % (words, done.stdout, done.stderr)
        return done.stdout + done.stderr
    return call


def fetch(link):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(link.strip(), timeout=TIMEOUT_SECONDS) as answer:
        return answer.read()


def header(s3, path, name):
    status, headers, _ = s3.ask("HEAD", path)
    assert status == 200, path
    return {key.lower(): value for key, value in headers.items()}[name]


def test_rclone_copies_checks_hashes_syncs_sets_times_moves_and_cleans_up(site):
    s3, top = Endpoint(site), make_files(site)
    rclone = client(s3, "rclone", "--config", "", "--s3-provider", "Other", "--s3-env-auth", "--s3-endpoint", s3.url,
                    "--retries", "1", "--low-level-retries", "1", "--s3-upload-cutoff", "5M", "--s3-list-chunk", "4")
    rclone("copy", top, ":s3:photos/a")
    same_files(s3.stored("photos", "a"), files(top))
    has(header(s3, "/photos/a/large", "etag"), '-3"')
    output = rclone("check", top, ":s3:photos/a")
    has(output, "%d matching files" % len(files(top)))
    assert "could not be checked" not in output, output
    rclone("copy", ":s3:photos/a", "back", "--multi-thread-cutoff", "1M")
    same_files(files(site.path("back")), files(top))

    put(top + "/sub0", os.urandom(len(files(top)["sub0"])))
    has(rclone("check", top, ":s3:photos/a", code=1), "sub0: md5 differ")
    change_files(top)
    os.utime(top + "/100%", (OLD, OLD))
    output = rclone("-v", "sync", top, ":s3:photos/a")
    assert sorted(re.findall("INFO  : (.*): Copied", output)) == ["new", "sub/a", "sub0"], output
    rclone("touch", "--timestamp", "2017-07-14T02:40:00", ":s3:photos/a/large")
    times = {one["Path"]: one["ModTime"][:19] for one in json.loads(rclone("-q", "lsjson", ":s3:photos/a"))}
    assert [times["100%"], times["large"]] == ["2017-07-14T02:40:00"] * 2

    rclone("move", ":s3:photos/a", ":s3:moved/b")
    assert s3.stored("photos") == {}
    same_files(s3.stored("moved", "b"), files(top))
    assert s3.ask("POST", "/moved/unfinished", "uploads=")[0] == 200
    has(rclone("backend", "list-multipart-uploads", ":s3:moved"), "unfinished")
    rclone("backend", "cleanup", ":s3:moved", "-o", "max-age=0s")
    assert b"unfinished" not in s3.ask("GET", "/moved", "uploads=")[2]
    rclone("purge", ":s3:moved")
    assert (s3.stored("moved"), rclone("-q", "lsf", ":s3:")) == ({}, "photos/\n")


def mc_of(s3):
    """mc with the aliases "k", and "anyone" without a key."""
    program = shutil.which("mc")
    if not program or b"github.com/minio/mc" not in content_of(program):
        raise LeftOut("needs MinIO's mc, such as minio-client of conda-forge")
    return client(s3, program, "--config-dir", "mc", MC_HOST_anyone=s3.url,
                  MC_HOST_k="http://%s:%s@127.0.0.1:%d" % (s3.key, s3.secret, s3.port))


def test_mc_opens_and_closes_directories_for_readers_without_a_key(site):
    s3 = Endpoint(site)
    mc, aws = mc_of(s3), client(s3, "aws", "--endpoint-url", s3.url, "--no-sign-request", "s3")
    for name in "public/a", "public/sub/b", "docs/c", "docs-secret/d", "secret":
        put(site.path("files", name), name.encode())
    mc("mb", "k/photos")
    mc("mirror", "files", "k/photos")
    for directory in "public", "docs/":
        mc("anonymous", "set", "download", "k/photos/" + directory)
        has(mc("anonymous", "get", "k/photos/" + directory), "`download`")
    assert sorted(mc("anonymous", "list", "k/photos").splitlines()) == ["photos/docs/* => readonly", "photos/public* => readonly"]
    assert [json.loads(line)["key"] for line in mc("ls", "--json", "anyone/photos/public/").splitlines()] == ["a", "sub/"]
    assert mc("cat", "anyone/photos/docs/c") == "docs/c"
    aws("sync", "s3://photos/public", "back")
    same_files(files(site.path("back")), files(site.path("files/public")))
    for closed in "", "docs", "docs-secret/":
        has(aws("ls", "s3://photos/" + closed, code=254), "AccessDenied")
    has(mc("anonymous", "set", "upload", "k/photos/inbox", code=1), "cannot enforce this Action")
    mc("anonymous", "set", "none", "k/photos/public")
    has(aws("ls", "s3://photos/public/", code=254), "AccessDenied")
    mc("cat", "anyone/photos/public/a", code=1)
    has(aws("ls", "s3://photos/docs/"), " c\n")
    mc("anonymous", "set", "none", "k/photos/docs/")
    has(aws("ls", "s3://photos/docs/", code=254), "AccessDenied")
    assert mc("anonymous", "list", "k/photos") == ""


def test_mc_mirrors_with_streaming_signatures_and_shares_objects(site):
    s3, top = Endpoint(site), make_files(site)
    mc = mc_of(s3)
    put(top + "/large", os.urandom(2 * LARGE_BYTES))  # mc has parts of 16 MiB
    mc("ready", "k")
    mc("mb", "k/photos")
    mc("mirror", "files", "k/photos/a")
    same_files(s3.stored("photos", "a"), files(top))
    change_files(top)
    mc("mirror", "--overwrite", "--remove", "files", "k/photos/a")
    mc("mirror", "k/photos/a", "back")
    same_files(files(site.path("back")), files(top))
    assert [json.loads(line)["key"] for line in mc("ls", "--json", "k/photos/a/sub/").splitlines()] == ["a", "sub sub/"]
    assert mc("cat", "--offset", "2", "k/photos/a/sub/a") == "anged"
    mc("tag", "set", "k/photos/a/new", "colour=red")
    assert json.loads(mc("tag", "list", "--json", "k/photos/a/new"))["tagset"] == {"colour": "red"}
    assert fetch(json.loads(mc("share", "download", "--json", "k/photos/a/new"))["share"]) == b"new"
    mc("anonymous", "set", "download", "k/photos")
    assert fetch(s3.url + "/photos/a/new") == b"new"
    mc("rb", "--force", "k/photos")
    assert s3.ask("HEAD", "/photos")[0] == 404


def test_mc_and_aws_manage_lifecycle_rules(site):
    def listed():
        rules = json.loads(aws("get-bucket-lifecycle-configuration", "--bucket", "photos"))["Rules"]
        return [(rule.get("Prefix") or rule.get("Filter", {}).get("Prefix", ""), rule["Status"], rule["Expiration"]["Days"]) for rule in rules]

    s3 = Endpoint(site)
    mc, aws = mc_of(s3), client(s3, "aws", "--endpoint-url", s3.url, "s3api")
    mc("mb", "k/photos")
    mc("ilm", "rule", "add", "--expire-days", "7", "--prefix", "logs/", "k/photos")
    mc("ilm", "rule", "add", "--expire-days", "90", "k/photos")
    assert listed() == [("logs/", "Enabled", 7), ("", "Enabled", 90)]
    for name, *options in (("Tag", "--expire-days", "1", "--tags", "a=b"), ("ObjectSizeGreaterThan", "--expire-days", "1", "--size-gt", "1MiB"),
                           ("NoncurrentVersionExpiration", "--noncurrent-expire-days", "1")):
        has(mc("ilm", "rule", "add", *options, "k/photos", code=1), name)
    first, second = (rule["ID"] for rule in json.loads(mc("ilm", "rule", "export", "k/photos"))["Rules"])
    mc("ilm", "rule", "edit", "--id", second, "--disable", "k/photos")
    mc("ilm", "rule", "rm", "--id", first, "k/photos")
    assert listed() == [("", "Disabled", 90)]

    rules = {"Rules": [{"ID": "old-form", "Prefix": "tmp/", "Status": "Enabled", "Expiration": {"Days": 1}},
                       {"ID": "uploads", "Filter": {}, "Status": "Enabled", "Expiration": {"Days": 30},
                        "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 2}}]}
    put(site.path("rules.json"), json.dumps(rules).encode())
    aws("put-bucket-lifecycle-configuration", "--bucket", "photos", "--lifecycle-configuration", "file://rules.json")
    has(mc("ilm", "rule", "ls", "k/photos"), "old-form", "tmp/", "uploads")
    mc("ilm", "rule", "rm", "--all", "--force", "k/photos")
    assert s3.ask("GET", "/photos", "lifecycle=")[0] == 404
    mc("ilm", "rule", "import", "k/photos", text=json.dumps(rules))
    assert listed() == [("tmp/", "Enabled", 1), ("", "Enabled", 30)]
    aws("delete-bucket-lifecycle", "--bucket", "photos")
    assert s3.ask("GET", "/photos", "lifecycle=")[0] == 404


def test_s3cmd_puts_syncs_copies_signs_a_link_and_deletes(site):
    s3, top = Endpoint(site), make_files(site)
    host = "127.0.0.1:%d" % s3.port
    put(site.path(".s3cfg"), ("[default]\naccess_key = %s\nsecret_key = %s\nhost_base = %s\nhost_bucket = %s\n"
                              "use_https = False\nmultipart_chunk_size_mb = 5\n" % (s3.key, s3.secret, host, host)).encode())

    def s3cmd(*words):
        output = client(s3, "s3cmd")(*words)
        assert re.findall(".*(?:Retrying|MD5 Sums don't match|ERROR).*", output) == []
        return output

    s3cmd("mb", "s3://papers")
    s3cmd("put", "--recursive", "files/", "s3://papers/a/")
    same_files(s3.stored("papers", "a"), files(top))
    change_files(top)
    output = s3cmd("sync", "--delete-removed", "files/", "s3://papers/a/")
    assert sorted(re.findall("upload: 'files/(.*?)'", output)) == ["new", "sub/a"], output
    s3cmd("sync", "s3://papers/a/", "back/")
    same_files(files(site.path("back")), files(top))
    s3cmd("cp", "s3://papers/a/a b.txt", "s3://papers/copy.txt")
    content = content_of(top + "/a b.txt")
    has(s3cmd("info", "s3://papers/copy.txt"), hashlib.md5(content).hexdigest(), "File size: %d" % len(content))
    assert fetch(s3cmd("signurl", "s3://papers/a/a b.txt", "+3600")) == content
    s3cmd("del", "--recursive", "s3://papers/a/")
    same_files(s3.stored("papers"), {"copy.txt": content})
    s3cmd("del", "s3://papers/copy.txt")
    s3cmd("rb", "s3://papers")
    assert s3.ask("HEAD", "/papers")[0] == 404


def test_aws_copies_and_syncs_and_copies_a_large_object_on_the_server(site):
    s3, top = Endpoint(site), make_files(site)
    aws = client(s3, "aws", "--endpoint-url", s3.url, "s3")
    aws("mb", "s3://data")
    aws("cp", "--recursive", "files", "s3://data/a", "--metadata", "colour=red")
    same_files(s3.stored("data", "a"), files(top))
    change_files(top)
    output = aws("sync", "--delete", "--size-only", "--no-progress", "--page-size", "4", "files", "s3://data/a")
    assert sorted(re.findall(r"(\w+): .*s3://data/a/(.*)", output)) == \
        [("delete", "plus+plus"), ("upload", "new"), ("upload", "sub/a")], output
    aws("sync", "s3://data/a", "back")
    same_files(files(site.path("back")), files(top))
    aws("cp", "s3://data/a/large", "s3://data/copy")
    has(header(s3, "/data/copy", "etag"), '-2"')
    assert header(s3, "/data/copy", "x-amz-meta-colour") == "red"
    told = json.loads(client(s3, "aws", "--endpoint-url", s3.url)(
        "s3api", "get-object-attributes", "--bucket", "data", "--key", "copy", "--object-attributes", "ETag", "ObjectParts"))
    assert ('"%s"' % told["ETag"], told["ObjectParts"]["TotalPartsCount"]) == (header(s3, "/data/copy", "etag"), 2)
    assert fetch(aws("presign", "s3://data/a/wörld & <x>")) == content_of(top + "/wörld & <x>")
    aws("rm", "--recursive", "s3://data/a")
    same_files(s3.stored("data"), {"copy": content_of(top + "/large")})


def with_boto3(python, s3, url, style, **variables):
    """The forms of bodies, and the hosts."""
    top = make_files(s3.site)
    program = project_path("tests/stories/s3/s3_boto3.py")
    output = client(s3, python, program, PYTHONPATH=project_path("tests/stories"), KNARR_STORY_TIMEOUT=str(TIMEOUT_SECONDS), **variables)(url, style)
    same_files(s3.stored("boto"), files(top))
    return output


def test_debians_boto3_transfers_in_parts_with_checksums_and_links(site):
    s3 = Endpoint(site)
    has(with_boto3("/usr/bin/python3", s3, s3.url, "path"), "SHA-256")


def test_the_newest_boto3_uses_tls_host_names_and_trailing_checksums(site):
    certificate, key = site.path("cert.pem"), site.path("key.pem")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=s3.knarr.test",
                    "-addext", "subjectAltName=DNS:s3.knarr.test,DNS:*.s3.knarr.test", "-keyout", key, "-out", certificate],
                   check=True, capture_output=True)
    s3 = Endpoint(site, domains=["s3.knarr.test"], tls_certificate_file=certificate, tls_key_file=key)
    has(with_boto3(sys.executable, s3, "https://s3.knarr.test:%d" % s3.port, "virtual", SSL_CERT_FILE=certificate),
        "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "boto.s3.knarr.test")


def test_restic_backs_up_prunes_checks_and_restores_also_from_knarrs_backup(site):
    s3, top = Endpoint(site), make_files(site)

    def restic(*words, repository="s3:%s/vault" % s3.url):
        output = client(s3, "restic", "--no-cache", "--repo", repository, RESTIC_PASSWORD="password")(*words)
        assert "retrying" not in output, output
        return output

    restic("init")
    restic("backup", "files")
    change_files(top)
    put(top + "/large", content_of(top + "/large")[:LARGE_BYTES // 2])
    restic("backup", "files")
    before = sum(map(len, s3.stored("vault").values()))
    restic("forget", "--keep-last", "1", "--prune", "--max-unused", "0")
    assert sum(map(len, s3.stored("vault").values())) < before - LARGE_BYTES // 4, "prune frees space"
    has(restic("check", "--read-data"), "no errors were found")
    restic("restore", "latest", "--target", "back")
    same_files(files(site.path("back/files")), files(top))
    assert site.stop() == 0
    restic("restore", "latest", "--no-lock", "--target", "from-backup", repository=site.path("b1/default/buckets/vault"))
    same_files(files(site.path("from-backup/files")), files(top), "from the backup, without knarr")


def test_s3fs_mounts_a_bucket(site):
    needs_root()
    if not os.path.exists("/dev/fuse"):
        raise LeftOut("needs /dev/fuse")
    s3, top, mount = Endpoint(site), make_files(site), site.path("mount")
    assert s3.ask("PUT", "/disk")[0] == 200
    os.mkdir(mount)
    options = "url=%s,use_path_request_style,multipart_size=5,multipart_threshold=6,max_stat_cache_size=0" % s3.url
    s3fs = subprocess.Popen(["s3fs", "disk", mount, "-f", "-o", options], env=environment(s3), stdin=subprocess.DEVNULL,
                            stdout=site.log, stderr=site.log)
    site.clients.append(s3fs)
    try:
        until(lambda: s3fs.poll() is not None or os.path.ismount(mount), "s3fs has mounted the bucket")
        assert s3fs.poll() is None, "the status of s3fs"
        shutil.copytree(top, mount + "/a")
        for directory in top, mount + "/a":
            change_files(directory)
            os.rename(directory + "/sub", directory + "/renamed")
            with open(directory + "/large", "r+b") as file:
                file.seek(6 << 20)
                file.write(b"in the middle")
        os.chmod(mount + "/a/new", 0o640)
        os.utime(mount + "/a/new", (OLD, OLD))
        found = os.stat(mount + "/a/new")
        assert (found.st_mode & 0o777, found.st_mtime) == (0o640, OLD)
        same_files(files(mount + "/a"), files(top))
    finally:
        subprocess.run(["umount", "--lazy", mount], capture_output=True)
    markers = dict.fromkeys(("%", "renamed/%", "renamed/sub sub/%"), b"")
    same_files(s3.stored("disk", "a"), {**files(top), **markers})


def test_the_small_objects_of_rclone_and_aws_have_packed_attributes(site):
    s3 = Endpoint(site)
    for name in "a.txt", "a.jpg", "a.json", "a.md", "a.pdf", "a":
        put(site.path("files", name), os.urandom(1000))
    client(s3, "rclone", "--config", "", "--s3-provider", "Other", "--s3-env-auth", "--s3-endpoint", s3.url)(
        "copy", "files", ":s3:small/rclone")
    aws = client(s3, "aws", "--endpoint-url", s3.url)
    aws("s3", "cp", "--recursive", "files", "s3://small/aws")
    aws("s3api", "put-object", "--bucket", "small", "--key", "crc/a", "--body", "files/a", "--checksum-algorithm", "CRC32")
    stored = glob.glob(site.path("data/viking/default/buckets/small/*/*"))
    assert (len(stored), [path for path in stored if not fits_inode(path)]) == (13, [])
