"""s3_boto3 URL STYLE - the work of boto3 in s3_clients_story.py; a program, because the story runs two versions.

STYLE is "path" or "virtual". The program uploads ./files to the bucket "boto", and leaves only those objects there.
It prints each form of a body and each host that boto3 has used.
"""

import hashlib
import os
import socket
import sys
import urllib.request

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from botocore.exceptions import ClientError

from support import TIMEOUT_SECONDS, same
from support.s3_endpoint import files

PART = 5 << 20
BUCKET = {"Bucket": "boto"}
seen = set()


def note(request, **_):
    form = request.headers.get("x-amz-content-sha256", b"").decode()
    seen.update([form if "PAYLOAD" in form else "SHA-256", request.url.split("/")[2].split(":")[0]])


def refusal(operation, **parameters):
    try:
        operation(**parameters)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return None


def transfers(s3):
    source, parts = files("files"), TransferConfig(multipart_threshold=PART, multipart_chunksize=PART)
    for name in source:
        s3.upload_file("files/" + name, "boto", name, Config=parts)
    pages = s3.get_paginator("list_objects_v2").paginate(**BUCKET, PaginationConfig={"PageSize": 3})
    same([(one["Key"], one["Size"]) for page in pages for one in page["Contents"]],
         [(name, len(source[name])) for name in sorted(source, key=str.encode)])
    large = source["large"]
    sums = [hashlib.md5(large[at:at + PART]).digest() for at in range(0, len(large), PART)]
    same(s3.head_object(**BUCKET, Key="large")["ETag"], '"%s-%d"' % (hashlib.md5(b"".join(sums)).hexdigest(), len(sums)))
    told = s3.get_object_attributes(**BUCKET, Key="large", ObjectAttributes=["ObjectParts", "ObjectSize"])
    same((told["ObjectSize"], told["ObjectParts"]["TotalPartsCount"], [part["Size"] for part in told["ObjectParts"]["Parts"]]),
         (len(large), 3, [PART, PART, len(large) - 2 * PART]))
    s3.copy({**BUCKET, "Key": "large"}, "boto", "copy", Config=parts)
    s3.download_file("boto", "copy", "back", Config=parts)
    with open("back", "rb") as file:
        same(file.read() == large, True, "the copy")


def metadata_and_checksums(s3):
    page = {**BUCKET, "Key": "page"}
    for algorithm in "CRC32", "SHA1", "SHA256":
        member = "Checksum" + algorithm
        put = s3.put_object(**page, Body=b"0123456789", ContentType="text/html", Metadata={"colour": "red"},
                            ChecksumAlgorithm=algorithm)
        got = s3.get_object(**page, ChecksumMode="ENABLED")  # boto3 compares the sum with the body
        same((got["Body"].read(), got[member], got["ContentType"], got["Metadata"], got.get("ContentEncoding")),
             (b"0123456789", put[member], "text/html", {"colour": "red"}, None))
        same(s3.get_object_attributes(**page, ObjectAttributes=["Checksum"])["Checksum"][member], put[member])
    if "ChecksumSHA512" in s3.meta.service_model.operation_model("PutObject").input_shape.members:
        same(refusal(s3.put_object, **page, Body=b"unchecked", ChecksumAlgorithm="SHA512"), "InvalidRequest")
    same(refusal(s3.put_object, **page, Body=b"damaged", ChecksumSHA256=put[member]), "BadDigest")
    same(s3.get_object(**page, Range="bytes=4-6")["Body"].read(), b"456")
    same(refusal(s3.get_object, **page, IfMatch='"other"'), "PreconditionFailed")


def links(s3):
    link = {**BUCKET, "Key": "by link"}
    headers = {"Content-Type": "text/plain"}
    url = s3.generate_presigned_url("put_object", {**link, "ContentType": "text/plain"})
    urllib.request.urlopen(urllib.request.Request(url, b"linked", headers, method="PUT"), timeout=TIMEOUT_SECONDS)
    same(urllib.request.urlopen(s3.generate_presigned_url("get_object", link), timeout=TIMEOUT_SECONDS).read(), b"linked")


def main(url, style):
    resolve = socket.getaddrinfo  # no name server knows the buckets
    socket.getaddrinfo = lambda host, *rest, **more: resolve("127.0.0.1", *rest, **more)
    s3 = boto3.client("s3", endpoint_url=url, verify=os.environ.get("SSL_CERT_FILE"), config=Config(
        s3={"addressing_style": style}, retries={"total_max_attempts": 1}, read_timeout=TIMEOUT_SECONDS))
    s3.meta.events.register("before-send.s3", note)
    s3.create_bucket(**BUCKET)
    same([one["Name"] for one in s3.list_buckets()["Buckets"]], ["boto"])
    transfers(s3)
    metadata_and_checksums(s3)
    links(s3)
    gone = s3.delete_objects(**BUCKET, Delete={"Objects": [{"Key": key} for key in ("page", "copy", "by link")]})
    same(len(gone["Deleted"]), 3)
    same(refusal(s3.get_object, **BUCKET, Key="page"), "NoSuchKey")
    same(refusal(s3.delete_bucket, **BUCKET), "BucketNotEmpty")
    print(*sorted(seen), sep="\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
