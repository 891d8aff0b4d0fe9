"""Fixtures that provide labs: shared by a module, or private to one test."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.support.kubeadm import cluster_configuration, migration_topology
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


@pytest.fixture
def migration(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Rehearsal]:
    """A running kubeadm cluster and an undeployed stack that migrates it.

    An indirect parameter is a function that changes the rehearsal and kubeadm's ClusterConfiguration before the start.
    """
    rehearsal, configuration = Rehearsal(tmp_path), cluster_configuration()
    rehearsal.topology = migration_topology()
    getattr(request, "param", lambda *_: None)(rehearsal, configuration)
    (tmp_path / "kubeadm.yaml").write_text(json.dumps(configuration))
    monkeypatch.setenv("LAB_KUBEADM", str(tmp_path / "kubeadm.yaml"))
    rehearsal.save()
    try:
        rehearsal.start()
        yield rehearsal
    finally:
        rehearsal.down()
