"""The S3 API against all of test_s3.py and test_headers.py of github.com/ceph/s3-tests.

The tests come from GitHub, unless $KNARR_S3_TESTS names another clone.  Their libraries come from PyPI.
LEAST_PASSED tests of test_s3.py must pass.  A test may only fail if it is in KNOWN, or if its source, or a helper that it
calls, uses a feature in ABSENT.
"""

import ast
import configparser
import os
import re
import subprocess
import sys
import xml.etree.ElementTree

from support import LeftOut, content_of, registries
from support.s3_endpoint import Endpoint

FILES = ("s3tests/functional/test_s3.py", "s3tests/functional/test_headers.py")  # the others test other services
MOST_SECONDS = 3600
COMMIT = "8f0ae7b404a3a2fcf7038bf1e6bf29544fe9b6a3"  # May 2026
LEAST_PASSED = 290

ABSENT = {
    "versioning": r"put_bucket_versioning|mark\.(versioning|delete_marker)",
    "most policies": r"_bucket_policy|public_access_block|ownership_controls|ObjectOwnership",
    "most ACLs": r"_(bucket|object)_acl\(|ACL\W*[=:]|x-amz-(acl|grant)",
    "IAM": r"get_(iam|sts)_\w*client",
    "lifecycle rules": r"_lifecycle|restore_object",
    "encryption by request": r"(?i:server-?side-?encryption)|SSE[CK]|_bucket_encryption|mark\.encryption",
    "object locks": r"ObjectLock|_object_lock|_object_retention|_legal_hold",
    "tags of buckets": r"put_bucket_tagging",
    "bucket logging": r"_bucket_logging",
    "signatures of version 2 in a header": r"mark\.auth_aws2",
    "checksums of single parts in GetObjectAttributes": r"get_object_attributes\(",
    "torrents": r"get_object_torrent\(",
    "extensions of Ceph": r"(?i:x-rgw-)|allow-unordered|\?usage",
}

OWN_NAMES = "each account has its own bucket names, so a bucket of another account does not exist"
SIGNED_AGAIN = "boto3 sets the header again after the test has changed it; marked as failing on Ceph"
KNOWN = {
    "test_bucket_create_exists_nonowner": OWN_NAMES,
    "test_object_copy_not_owned_bucket": OWN_NAMES,
    "test_bucket_list_prefix_unreadable": "knarr encodes Prefix for encoding-type=url; boto3 does not decode it in ListObjects",
    "test_list_buckets_anonymous": "knarr shows no list of buckets without a signature",
    "test_put_max_kvsize_tags": "headers and tags have at most 2,560 bytes together",
    "test_multipart_resend_first_finishes_last": "the test names part 1 twice; knarr answers InvalidPartOrder",
    "test_object_raw_put_authenticated_expired": "X-Amz-Expires is negative; knarr answers 400, the test expects 403",
    "test_object_read_unreadable": "the key is valid UTF-8, so knarr answers 404; marked as failing on Ceph",
    "test_object_set_get_unicode_metadata": "boto3 sends UTF-8 and reads Latin-1; marked as failing on Ceph",
    "test_object_create_bad_contentlength_none": SIGNED_AGAIN,
    "test_object_create_bad_authorization_empty": SIGNED_AGAIN,
    "test_object_create_bad_authorization_none": SIGNED_AGAIN,
    "test_bucket_create_bad_authorization_empty": SIGNED_AGAIN,
    "test_bucket_create_bad_authorization_none": SIGNED_AGAIN,
}


def needs(path):
    """{test: the first feature of ABSENT that it uses, or None}"""
    sources = {node.name: ast.unparse(node) for node in ast.parse(content_of(path)).body
               if isinstance(node, ast.FunctionDef)}
    found = {}
    for test in (name for name in sources if name.startswith("test_")):
        used = [test]
        for name in used:  # grows by each helper once
            used += set(re.findall(r"(?<![.\w])\w+", sources[name])) & sources.keys() - set(used)
        text = "\n".join(sources[name] for name in used)
        found[test] = next((feature for feature, pattern in ABSENT.items() if re.search(pattern, text)), None)
    return found


def configure(site, checkout):
    """Start the server with the users of the sample configuration, each in an account of its own."""
    conf = configparser.RawConfigParser()
    conf.read(os.path.join(checkout, "s3tests.conf.SAMPLE"))
    keys = []
    for account in "main", "alt", "tenant":
        user = conf["s3 " + account]
        user.update(user_id=account, display_name=account, api_name="")
        keys.append({"access_key": user["access_key"], "secret_key": user["secret_key"], "account": account,
                     "buckets": ["*"]})
    conf["DEFAULT"].update(host="127.0.0.1", port=str(Endpoint(site, keys).port))
    with open(site.path("s3tests.conf"), "w") as out:
        conf.write(out)
    return site.path("s3tests.conf")


def fetch(site):
    source = os.environ.get("KNARR_S3_TESTS", "https://github.com/ceph/s3-tests")
    steps = (["git", "clone", "--quiet", source, "s3-tests"], ["git", "-C", "s3-tests", "checkout", "--quiet", COMMIT],
             [sys.executable, "-m", "pip", "install", "--quiet", "--target", "libraries", "-r", "s3-tests/requirements.txt"])
    if not all(registries.fetched("ceph/s3-tests", step, site.directory, 600) for step in steps):
        raise LeftOut("GitHub or PyPI does not answer; $KNARR_S3_TESTS may name a clone of ceph/s3-tests")
    return site.path("s3-tests")


def test_only_known_tests_of_ceph_s3_tests_fail(site):
    checkout = fetch(site)
    subprocess.run([sys.executable, "-S", "-m", "pytest", "-q", "--tb=no", "-rN", "--disable-warnings",
                    "--junitxml", site.path("results.xml"), *FILES], cwd=checkout, timeout=MOST_SECONDS,
                   env={"S3TEST_CONF": configure(site, checkout), "HOME": site.directory, "PYTHONPATH": site.path("libraries")})
    cases = list(xml.etree.ElementTree.parse(site.path("results.xml")).iter("testcase"))
    failed = {case.get("name").split("[")[0]: fault.get("message")
              for case in cases for fault in case if fault.tag in ("failure", "error")}
    counted = [case for case in cases if case.get("classname").endswith(".test_s3")]
    passed = sum(len(case) == 0 for case in counted)
    print("%d of the %d tests of test_s3.py pass" % (passed, len(counted)))
    excused = {test for file in FILES for test, feature in needs(os.path.join(checkout, file)).items() if feature}
    assert {name: failed[name] for name in failed.keys() - KNOWN.keys() - excused} == {}, "unexpected failures"
    assert passed >= LEAST_PASSED, "at least %d tests pass" % LEAST_PASSED
