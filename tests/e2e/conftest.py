"""Labs for tests: one that a module shares, and those that a test has for itself."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.taking_over import configuration, topology


@pytest.fixture(autouse=True, scope="module")
def fast() -> Iterator[None]:
    """Machines boot and install in moments: the tests are about what happens, not about how long it takes."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_SPEED", "100")
        yield


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """The lab stack, up."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    with rehearsal.living():
        yield rehearsal


@pytest.fixture
def rehearsal(tmp_path: Path) -> Iterator[Rehearsal]:
    """The lab stack, not started."""
    found = Rehearsal(tmp_path)
    try:
        yield found
    finally:
        found.down()


@pytest.fixture
def moving(request: pytest.FixtureRequest, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Rehearsal]:
    """A kubeadm cluster, up, and a stack that takes it over, with nothing done yet.

    A test may edit its topology, and the ClusterConfiguration of kubeadm.
    """
    rehearsal, cluster = Rehearsal(tmp_path), configuration()
    rehearsal.topology = topology()
    getattr(request, "param", lambda *_: None)(rehearsal, cluster)
    (tmp_path / "kubeadm.yaml").write_text(json.dumps(cluster))
    monkeypatch.setenv("LAB_SPEED", "100")
    monkeypatch.setenv("LAB_KUBEADM", str(tmp_path / "kubeadm.yaml"))
    rehearsal.save()
    try:
        rehearsal.start()
        yield rehearsal
    finally:
        rehearsal.down()
