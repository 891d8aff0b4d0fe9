"""A PKI that cannot be read is reported with the name of its file."""

import errno
from unittest.mock import Mock

from talos_stacks.components.inputs import pki


def test_folder_with_an_unreadable_file_is_an_error_and_not_a_missing_pki(tmp_path, monkeypatch):
    monkeypatch.setattr(pki, "project_folder", lambda: tmp_path)
    monkeypatch.setattr(pki, "pki_files", Mock(side_effect=OSError(errno.EACCES, "Permission denied", "ca.key")))
    source = pki.read_pki(".")
    assert "cannot read ca.key: Permission denied" in str(source.errors[0]) and not source.missing
