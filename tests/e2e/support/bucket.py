"""Manage the bucket ``state`` as an operator does with ``aws s3api``, and with the same environment variables.

Usage: ``python -m tests.e2e.support.bucket create | enable-versioning | put KEY FILE | delete KEY | revert KEY``.
``revert`` restores the previous version of an object.
"""

import sys
from pathlib import Path

import botocore.session

BUCKET = "state"


def main(action: str, key: str = "", file: str = "") -> None:
    s3 = botocore.session.get_session().create_client("s3")
    if action == "create":
        s3.create_bucket(Bucket=BUCKET)
    elif action == "enable-versioning":
        s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    elif action == "put":
        s3.put_object(Bucket=BUCKET, Key=key, Body=Path(file).read_bytes())
    elif action == "delete":
        s3.delete_object(Bucket=BUCKET, Key=key)
    elif action == "revert":
        versions = s3.list_object_versions(Bucket=BUCKET, Prefix=key)["Versions"]
        previous = next(version for version in versions if version["Key"] == key and not version["IsLatest"])
        source = {"Bucket": BUCKET, "Key": key, "VersionId": previous["VersionId"]}
        s3.copy_object(Bucket=BUCKET, Key=key, CopySource=source)


if __name__ == "__main__":
    main(*sys.argv[1:])
