"""Atomic replacement of files."""

import os
import stat

import pytest

from talos_stacks.core.files import PRIVATE, replace_file, replacing


@pytest.mark.parametrize(("old", "mode", "new"), [(0o600, None, 0o600), (0o555, None, 0o555), (0o644, PRIVATE, 0o600)])
def test_file_keeps_its_mode_unless_one_is_given(old, mode, new, tmp_path):
    file = tmp_path / "file"
    file.touch()
    file.chmod(old)
    replace_file(file, "é\n", mode=mode)
    assert (file.read_bytes(), stat.S_IMODE(file.stat().st_mode)) == ("é\n".encode(), new)


def test_failure_keeps_the_old_content_and_leaves_nothing(tmp_path):
    replace_file(file := tmp_path / "folder/file", "old")
    with pytest.raises(ZeroDivisionError), replacing(file) as stream:
        stream.write(b"new")
        raise ZeroDivisionError
    assert [path.read_text() for path in file.parent.iterdir()] == ["old"]


def test_concurrent_writers_do_not_disturb_each_other(tmp_path):
    with replacing(file := tmp_path / "file") as stream:
        stream.write(b"slow")
        replace_file(file, "fast")
    assert [path.read_text() for path in tmp_path.iterdir()] == ["slow"]


def test_copy_that_a_killed_process_left_is_removed(tmp_path):
    (leftover := tmp_path / ".[file].new-abc").mkdir()
    (leftover / "content").write_text("a key")
    os.utime(leftover, (0, 0))
    replace_file(tmp_path / "[file]", "new")
    assert not leftover.exists()
