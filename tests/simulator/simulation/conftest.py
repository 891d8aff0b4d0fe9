from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.simulator.simulation.support import Lab, project_with_lab


@pytest.fixture
def lab(tmp_path: Path, engine: Path) -> Iterator[Lab]:
    with project_with_lab(tmp_path) as lab:
        yield lab
