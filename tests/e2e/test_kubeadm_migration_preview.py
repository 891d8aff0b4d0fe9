"""Previews of a migration that read kubeadm's PKI from files. No kubeadm cluster runs."""

from collections.abc import Iterator

import pytest

from tests.e2e.support.kubeadm import migration_topology
from tests.e2e.support.rehearsal import Rehearsal
from tests.migration.kubeadm import fake_pki
from tests.migration.kubeadm.invalid_pki import INVALID_PKI

pytestmark = [pytest.mark.stack, pytest.mark.usefixtures("lab_imports")]


@pytest.fixture(scope="module")
def started(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("preview"))
    rehearsal.topology = migration_topology()
    del rehearsal.topology["kubeadm"]
    rehearsal.save()
    rehearsal.start()
    try:
        rehearsal.pulumi("config", "set", "--secret", "bootstrapToken", fake_pki.TOKEN)
        yield rehearsal
    finally:
        rehearsal.down()


@pytest.fixture(scope="module")
def pki() -> dict[str, str]:
    return fake_pki.pki()


@pytest.fixture
def lab(started: Rehearsal, pki: dict[str, str]) -> Rehearsal:
    started.topology = migration_topology() | {
        "secrets": {"importFrom": "pki"},
        "endpoint": "https://lb.example.net:6443",
    }
    fake_pki.write(pki, started.project / "pki")
    return started


@pytest.mark.parametrize(
    "cases",
    [
        ("a chain", "an encrypted key", "sa.pub of another cluster"),
        *(pytest.param((case,), marks=pytest.mark.exhaustive) for case in INVALID_PKI),
    ],
    ids=", ".join,
)
def test_invalid_pki_is_rejected_by_file_name(lab: Rehearsal, pki: dict[str, str], cases: tuple[str, ...]) -> None:
    for case in cases:
        fake_pki.write(INVALID_PKI[case][0](pki), lab.project / "pki")
    lab.write()
    output = lab.pulumi("preview", "--non-interactive", fails=True).partition("Diagnostics:")[2]
    assert not any(word in output for word in ("Traceback", "PRIVATE KEY"))
    assert [case for case in cases if f"secrets.importFrom: pki {INVALID_PKI[case][1]}" not in output] == []
