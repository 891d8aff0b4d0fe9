"""``python -m tests.e2e.support.versions make | keep | put KEY FILE | delete KEY | back KEY``: a person at a bucket.

It stands for ``aws s3api`` on the bucket ``state``, and takes the same variables.
"""

import sys
from pathlib import Path
from typing import Any

import botocore.session


def main(what: str, key: str = "", file: str = "") -> None:
    """Make the bucket, let it keep versions, write a file, or put the version before the newest in its place."""
    bucket: Any = botocore.session.get_session().create_client("s3")
    if what == "make":
        bucket.create_bucket(Bucket="state")
    elif what == "keep":
        bucket.put_bucket_versioning(Bucket="state", VersioningConfiguration={"Status": "Enabled"})
    elif what == "put":
        bucket.put_object(Bucket="state", Key=key, Body=Path(file).read_bytes())
    elif what == "delete":
        bucket.delete_object(Bucket="state", Key=key)
    elif what == "back":
        versions = bucket.list_object_versions(Bucket="state", Prefix=key)["Versions"]
        before = next(each for each in versions if each["Key"] == key and not each["IsLatest"])
        source = {"Bucket": "state", "Key": key, "VersionId": before["VersionId"]}
        bucket.copy_object(Bucket="state", Key=key, CopySource=source)


if __name__ == "__main__":
    main(*sys.argv[1:])
