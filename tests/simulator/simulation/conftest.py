import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.run import Run
from tests.checkout import ROOT
from tests.simulator.simulation.support import PROJECT, STACK, Lab


@pytest.fixture
def lab(tmp_path: Path, engine: Path) -> Iterator[Lab]:
    project = tmp_path / "project"
    project.mkdir()
    other_stacks = shutil.ignore_patterns("node", "zone")
    shutil.copytree(ROOT / "patches", project / "patches", ignore=other_stacks)
    (project / "Pulumi.yaml").write_text(PROJECT)
    (project / "Pulumi.trial.yaml").write_text(STACK)
    (project / "__main__.py").write_text(
        "import pulumi\npulumi.export('password', pulumi.Config().require_secret('registryPassword'))\n"
    )
    lab = Lab(project, tmp_path / "runs")
    yield lab
    for folder in lab.home.glob("[!.]*"):
        lifecycle.stop(Run(folder.name, lab.home), print)
