"""Fixtures that provide labs: shared by a module, or private to one test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.support.rehearsal import LAB_IMPORTS, Rehearsal


@pytest.fixture(autouse=True, scope="module")
def fast_clock() -> Iterator[None]:
    """Make simulated boots and installations almost instant."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_SPEED", "100")
        yield


@pytest.fixture(scope="module")
def lab_imports() -> Iterator[None]:
    """For a lab that stands in for real machines with existing secrets. A reader who practices in a lab lacks this."""
    with pytest.MonkeyPatch.context() as patch:
        for name, value in LAB_IMPORTS.items():
            patch.setenv(name, value)
        yield


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """The example stack ``lab``, deployed."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    with rehearsal.deployed():
        yield rehearsal


@pytest.fixture
def rehearsal(tmp_path: Path) -> Iterator[Rehearsal]:
    """The example stack ``lab``, with its lab not yet started."""
    rehearsal = Rehearsal(tmp_path)
    try:
        yield rehearsal
    finally:
        rehearsal.down()
