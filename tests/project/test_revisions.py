"""Extracting a revision writes nothing outside its folder."""

import io
import tarfile

import pytest

from talos_stacks.project.revisions import extract


def archive(files=(), links=()):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        for name, target in links:
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, target
            tar.addfile(link)
        for name in files:
            file = tarfile.TarInfo(name)
            file.size = len(name)
            tar.addfile(file, io.BytesIO(name.encode()))
    buffer.seek(0)
    return tarfile.open(fileobj=buffer)


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "tree").mkdir()
    return tmp_path / "tree"


def test_files_and_links_inside_the_folder_are_extracted(folder):
    links = [("patches/all/a.yaml", "../../shared/a.yaml"), ("patches/loop", "loop"), ("unread", "..")]
    assert extract(archive(["shared/a.yaml"], links), folder) is None
    assert (folder / "patches/all/a.yaml").read_text() == "shared/a.yaml"
    assert not (folder / "unread").is_symlink()


@pytest.mark.parametrize("name", ["../outside", "patches/../../outside", "{parent}/outside"])
def test_file_outside_the_folder_is_rejected(folder, name):
    name = name.format(parent=folder.parent)
    assert extract(archive([name]), folder) == name
    assert list(folder.parent.iterdir()) == [folder]


def test_link_that_escapes_through_a_later_link_is_rejected(folder):
    links = [("patches/first", "second/../outside"), ("patches/second", "..")]
    assert extract(archive(links=links), folder) == "patches/first"


def test_file_is_not_written_through_a_link(folder):
    with pytest.raises(FileExistsError):
        extract(archive(["patches/link/outside"], [("patches/link", "../..")]), folder)
    assert list(folder.parent.iterdir()) == [folder]
