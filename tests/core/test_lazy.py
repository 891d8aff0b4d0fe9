"""A package's lazy exports report their own errors."""

import pytest

from talos_stacks.core.process import lazy_exports


def test_mistake_in_the_source_is_not_reported_as_a_missing_name(tmp_path, monkeypatch):
    (tmp_path / "broken_exports.py").write_text("import os\nos.misspelled\n")
    monkeypatch.syspath_prepend(tmp_path)
    with pytest.raises(ImportError, match=r"cannot import broken_exports: .*'misspelled'"):
        lazy_exports("talos_stacks", "broken_exports")("Name")
