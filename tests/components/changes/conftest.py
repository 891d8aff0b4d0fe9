"""Fixtures for the tests of the change rules."""

import shutil

import pytest

from tests.components.changes.support import ROOT


@pytest.fixture
def patches(tmp_path):
    """A copy of the project's patches."""
    return shutil.copytree(ROOT / "patches", tmp_path / "patches")
