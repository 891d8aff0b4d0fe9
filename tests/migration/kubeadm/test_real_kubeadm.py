"""Import PKI directories from the real kubeadm, and compare the result with Talos's own library."""

from pathlib import Path

import pytest

from talos_stacks.machinery import Bundle, read_secrets_yaml
from talos_stacks.machinery.importing import import_secrets_yaml
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.kubeadm.pki import import_pki
from talos_stacks.migration.secrets_source import pki_files
from tests.migration.kubeadm.fake_pki import TOKEN
from tests.migration.kubeadm.real import OTHERS, SHARED, certificates, kubeadm
from tests.oracle.library import COMPARED_RELEASES, query_library

pytestmark = pytest.mark.needs("talos-library")

RELEASES = [SHARED, *(pytest.param(path, marks=pytest.mark.search) for path in OTHERS)]


def as_talosctl(target: Path) -> Bundle:
    """Return the secrets that `talosctl gen secrets --from-kubernetes-pki` writes."""
    request = {"pki": {"folder": str(target), "token": TOKEN, "contract": "v1.13"}}
    (response,) = query_library(COMPARED_RELEASES[-1], [request])
    assert "error" not in response, response
    return read_secrets_yaml(response["text"])


@pytest.mark.parametrize("algorithm", ["RSA-2048", "ECDSA-P256"])
@pytest.mark.parametrize("pins", RELEASES, ids=lambda path: path.name)
def test_imported_secrets_match_talosctl(pins: Path, algorithm: str, tmp_path: Path) -> None:
    target, token = certificates(pins, tmp_path, algorithm), kubeadm(pins, "token", "generate")
    imported = import_pki(pki_files(target), token)
    assert not imported.warnings and imported.bundle.bootstrap_token == token.strip()
    expected = as_talosctl(target)
    for name in ("k8s", "etcd", "k8s_aggregator", "k8s_service_account"):
        assert getattr(imported.bundle, name) == getattr(expected, name)
    assert import_secrets_yaml(write_secrets_yaml(expected)).bundle == expected, "talosctl's secrets pass validation"
