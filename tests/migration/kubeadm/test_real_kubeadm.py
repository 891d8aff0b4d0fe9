"""Directories that the real kubeadm made, compared with what Talos's own library makes of them."""

from pathlib import Path

import pytest

from talos_stacks.machinery import Bundle, read_secrets_yaml
from talos_stacks.machinery.importing import import_secrets_yaml
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.kubeadm.pki import import_pki
from talos_stacks.migration.secrets_source import pki_files
from tests.migration.kubeadm.authorities import TOKEN
from tests.migration.kubeadm.real import OTHERS, SHARED, certificates, kubeadm
from tests.oracle.library import MACHINES, ask

RELEASES = [SHARED, *(pytest.param(path, marks=pytest.mark.exhaustive) for path in OTHERS)]


def as_talosctl(target: Path) -> Bundle:
    """What `talosctl gen secrets --from-kubernetes-pki` writes."""
    question = {"pki": {"folder": str(target), "token": TOKEN, "contract": "v1.13"}}
    (answer,) = ask(MACHINES[-1], [question])
    assert "error" not in answer, answer
    return read_secrets_yaml(answer["text"])


@pytest.mark.parametrize("algorithm", ["RSA-2048", "ECDSA-P256"])
@pytest.mark.parametrize("pins", RELEASES, ids=lambda path: path.name)
def test_secrets_are_those_that_talosctl_would_take_over(pins: Path, algorithm: str, tmp_path: Path) -> None:
    target, token = certificates(pins, tmp_path, algorithm), kubeadm(pins, "token", "generate")
    imported = import_pki(pki_files(target), token)
    assert not imported.warnings and imported.bundle.bootstrap_token == token.strip()
    theirs = as_talosctl(target)
    for name in ("k8s", "etcd", "k8s_aggregator", "k8s_service_account"):
        assert getattr(imported.bundle, name) == getattr(theirs, name)
    assert import_secrets_yaml(write_secrets_yaml(theirs)).bundle == theirs, "it holds what a cluster needs"
