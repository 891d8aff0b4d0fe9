"""Snapshot storage in folders and buckets holds complete files only."""

from datetime import UTC, datetime, timedelta
from pathlib import Path
from unittest.mock import patch

import obstore
import pytest

from talos_stacks.clients import object_store
from talos_stacks.lifecycle.snapshots.create import newest_snapshot_time
from talos_stacks.lifecycle.snapshots.storage import SnapshotError, SnapshotStorage
from tests.lifecycle.snapshots.files import bucket
from tests.projects import files_added_by_git

LARGE = bytes(range(256)) * (12 << 12)  # large enough for a multipart upload


def store(storage: SnapshotStorage, data: bytes) -> None:
    with storage.writing("one.db.age") as file:
        file.write(data)


@pytest.fixture
def credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "one")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "hunter2")


def test_folder_stores_complete_file_with_private_mode(tmp_path: Path) -> None:
    storage = SnapshotStorage("backups", tmp_path)
    store(storage, b"old")
    store(storage, b"whole")
    stored = tmp_path / "backups/one.db.age"
    assert stored.read_bytes() == b"whole" and stored.stat().st_mode & 0o777 == 0o600
    assert storage.location_of(stored.name) == "backups/one.db.age"
    with storage.reading("backups/one.db.age") as file:
        assert file.read() == b"whole"
    assert list(stored.parent.iterdir()) == [stored]


def test_failed_write_leaves_the_folder_unchanged(tmp_path: Path) -> None:
    storage = SnapshotStorage(str(tmp_path), Path("/nowhere"))
    store(storage, b"whole")
    with pytest.raises(ValueError, match="half"), storage.writing("one.db.age") as file:
        file.write(b"ha")
        raise ValueError("half")
    assert [(path.name, path.read_bytes()) for path in tmp_path.iterdir()] == [("one.db.age", b"whole")]


@pytest.mark.usefixtures("credentials")
@pytest.mark.parametrize("data", [b"small", LARGE])
def test_bucket_stores_the_file_under_its_prefix(data: bytes) -> None:
    with bucket() as s3:
        storage = SnapshotStorage("s3://backups/mine/", Path(), s3.url, "here")
        store(storage, data)
        assert s3.objects == {"/backups/mine/one.db.age": data}
        with storage.reading(storage.location_of("one.db.age")) as file:
            file.seek(0)
            assert file.read() == data
        assert all("Credential=one/" in request and "hunter2" not in request for request in s3.headers) and s3.headers


@pytest.mark.usefixtures("credentials")
def test_failed_write_uploads_nothing() -> None:
    with bucket() as s3:
        with (
            pytest.raises(ValueError, match="half"),
            SnapshotStorage("s3://b", Path(), s3.url, "here").writing("one") as file,
        ):
            file.write(LARGE)
            raise ValueError("half")
        assert not s3.objects and not s3.parts


@pytest.mark.usefixtures("credentials")
def test_bucket_errors_are_reported_without_credentials() -> None:
    with bucket() as s3:
        storage = SnapshotStorage("s3://backups", Path(), s3.url, "here")
        with (
            pytest.raises(SnapshotError, match="cannot read s3://backups/none: "),
            storage.reading("s3://backups/none"),
        ):
            pass
        s3.refuses = True
        with pytest.raises(SnapshotError, match="cannot write s3://backups: ") as error:
            store(storage, b"small")
        assert "hunter2" not in str(error.value) and "AWS_ACCESS_KEY_ID" in str(error.value)


def test_file_system_errors_are_reported_with_the_path(tmp_path: Path) -> None:
    with (
        pytest.raises(SnapshotError, match=r"cannot read .*none: No such file"),
        SnapshotStorage("", tmp_path).reading("none"),
    ):
        pass
    (tmp_path / "file").write_text("")
    with pytest.raises(SnapshotError, match=r"cannot write .*file"):
        store(SnapshotStorage("file", tmp_path), b"small")


@pytest.mark.usefixtures("credentials")
@pytest.mark.parametrize("location", ["backups", "s3://backups", "s3://backups/all/"])
def test_newest_snapshot_is_found_among_those_of_other_clusters(location: str, tmp_path: Path) -> None:
    with bucket() as s3:
        storage = SnapshotStorage(location, tmp_path, s3.url, "here")
        assert newest_snapshot_time("east", storage) is None
        for name in ("east-20260102T030405Z", "east-20250101T000000Z", "east-2-20270101T000000Z", "east-notes"):
            with storage.writing(f"{name}.db.age") as file:
                file.write(b"whole")
        assert newest_snapshot_time("east", storage) == datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


def load(storage: SnapshotStorage) -> bytes:
    with storage.reading(storage.location_of("one.db.age")) as file:
        file.seek(0)
        return file.read()


@pytest.mark.usefixtures("credentials")
@pytest.mark.parametrize("data", [b"small" * 100, LARGE], ids=["small", "large"])
def test_interrupted_transfers_resume(data: bytes) -> None:
    with bucket() as s3:
        storage = SnapshotStorage("s3://backups", Path(), s3.url, "here")
        s3.interruptions = 6
        store(storage, data)
        s3.interruptions = 6
        assert load(storage) == data


@pytest.mark.usefixtures("credentials")
def test_stalled_download_resumes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(object_store, "_STALL", timedelta(seconds=0.5))
    with bucket() as s3:
        s3.objects["/backups/one.db.age"], s3.interruptions, s3.stalls = b"whole", 1, True
        assert load(SnapshotStorage("s3://backups", Path(), s3.url, "here")) == b"whole"


@pytest.mark.usefixtures("credentials")
def test_download_that_keeps_breaking_does_not_blame_the_credentials() -> None:
    with bucket() as s3, pytest.raises(SnapshotError, match=r"check the connection and run the same command again$"):
        s3.objects["/backups/one.db.age"], s3.interruptions = b"whole", 100
        load(SnapshotStorage("s3://backups", Path(), s3.url, "here"))


@pytest.mark.usefixtures("credentials")
def test_transfers_have_time_for_a_slow_link() -> None:
    with bucket() as s3, patch("obstore.put", wraps=obstore.put) as put, patch("obstore.get", wraps=obstore.get) as get:
        storage = SnapshotStorage("s3://backups", Path(), s3.url, "here")
        store(storage, b"whole")
        load(storage)
    upload, download = put.call_args.args[0], get.call_args.args[0]
    assert upload.client_options["timeout"] == "5m" and "read_timeout" not in upload.client_options
    assert put.call_args.kwargs["max_concurrency"] == 4, "more parts at once would each miss that timeout"
    assert download.client_options["timeout"] == "1day" and download.retry_config["retry_timeout"] == timedelta(days=1)


def test_git_ignores_the_machine_secrets_in_a_folder_of_the_project(tmp_path: Path) -> None:
    files_added_by_git(tmp_path)
    with SnapshotStorage("snapshots", tmp_path).writing("prod-1.secrets.yaml") as file:
        file.write(b"encrypted")
    assert files_added_by_git(tmp_path) - {"snapshots/.gitignore"} == set()
