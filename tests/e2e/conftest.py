"""The settings of the labs in which the stories run."""

from collections.abc import Iterator

import pytest

from tests.e2e.support.rehearsal import LAB_IMPORTS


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
