"""Folders and buckets: what is there is whole, and what failed is not there."""

from pathlib import Path

import pytest

from talos_stacks.lifecycle.snapshots.errors import SnapshotError
from talos_stacks.lifecycle.snapshots.storage import Place
from tests.lifecycle.snapshots.files import bucket

LARGE = bytes(range(256)) * (12 << 12)  # more than one part of an upload


def written(place: Place, data: bytes) -> None:
    with place.writing("one.db.age") as file:
        file.write(data)


@pytest.fixture
def credentials(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", "one")
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "hunter2")


def test_a_folder_has_the_whole_file_for_its_owner_alone(tmp_path: Path) -> None:
    place = Place("backups", tmp_path)
    written(place, b"old")
    written(place, b"whole")
    kept = tmp_path / "backups/one.db.age"
    assert kept.read_bytes() == b"whole" and kept.stat().st_mode & 0o777 == 0o600
    assert place.named(kept.name) == "backups/one.db.age"
    with place.reading("backups/one.db.age") as file:
        assert file.read() == b"whole"
    assert list(kept.parent.iterdir()) == [kept]


def test_what_fails_half_way_leaves_the_folder_as_it_was(tmp_path: Path) -> None:
    place = Place(str(tmp_path), Path("/nowhere"))
    written(place, b"whole")
    with pytest.raises(ValueError, match="half"), place.writing("one.db.age") as file:
        file.write(b"ha")
        raise ValueError("half")
    assert [(each.name, each.read_bytes()) for each in tmp_path.iterdir()] == [("one.db.age", b"whole")]


@pytest.mark.usefixtures("credentials")
@pytest.mark.parametrize("data", [b"small", LARGE])
def test_a_bucket_has_the_whole_file_below_its_prefix(data: bytes) -> None:
    with bucket() as found:
        place = Place("s3://backups/mine/", Path(), found.url, "here")
        written(place, data)
        assert found.objects == {"/backups/mine/one.db.age": data}
        with place.reading(place.named("one.db.age")) as file:
            file.seek(0)
            assert file.read() == data


@pytest.mark.usefixtures("credentials")
def test_what_fails_half_way_reaches_no_bucket() -> None:
    with bucket() as found:
        with pytest.raises(ValueError, match="half"), Place("s3://b", Path(), found.url, "here").writing("one") as file:
            file.write(LARGE)
            raise ValueError("half")
        assert not found.objects and not found.parts


@pytest.mark.usefixtures("credentials")
def test_a_bucket_that_refuses_or_lacks_it_is_one_sentence_without_a_credential() -> None:
    with bucket() as found:
        place = Place("s3://backups", Path(), found.url, "here")
        with pytest.raises(SnapshotError, match="cannot read s3://backups/none: "), place.reading("s3://backups/none"):
            pass
        found.refuses = True
        with pytest.raises(SnapshotError, match="cannot write s3://backups: ") as error:
            written(place, b"small")
        assert "hunter2" not in str(error.value) and "AWS_ACCESS_KEY_ID" in str(error.value)


def test_a_file_that_is_not_there_is_one_sentence(tmp_path: Path) -> None:
    with pytest.raises(SnapshotError, match=r"cannot read .*none: No such file"), Place("", tmp_path).reading("none"):
        pass
    (tmp_path / "file").write_text("")
    with pytest.raises(SnapshotError, match=r"cannot write .*file"):
        written(Place("file", tmp_path), b"small")
