"""A single-node cluster with imported machine secrets. The tests run in order on one cluster."""

import base64
import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import yaml
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.machinery import Bundle, generate_secrets, parse_configuration
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.pem import read_key
from talos_stacks.machinery.pki import client_certificate
from tests.e2e.support.certificates import contains_pair, export_state, replace_client_certificates, talos_client_pair
from tests.e2e.support.rehearsal import Rehearsal
from tests.machinery.samples import secrets_yaml
from tests.versions import CONTRACT

pytestmark = [pytest.mark.stack, pytest.mark.usefixtures("lab_imports")]

NODE = "lab-controlplane-01"
READ_ONLY = {"Kubeconfig", "Version", "List", "Get", "ServiceList", "EtcdStatus", "EtcdMemberList"}
"""Talos API methods that change nothing."""


@pytest.fixture(scope="module")
def bundle() -> Bundle:
    return generate_secrets(CONTRACT)


@pytest.fixture(scope="module")
def single(tmp_path_factory: pytest.TempPathFactory, bundle: Bundle) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("single"))
    (rehearsal.project / "secrets.yaml").write_text(yaml.safe_dump(as_openssl_writes(secrets_yaml(bundle))))
    rehearsal.topology["nodes"] = rehearsal.topology["nodes"][:1]
    rehearsal.topology["secrets"] = {"importFrom": "secrets.yaml"}
    rehearsal.save()
    with rehearsal.confirming(), rehearsal.deployed():
        yield rehearsal


def as_openssl_writes(secrets: dict[str, Any]) -> dict[str, Any]:
    """Convert secrets to forms that Talos cannot read: a PKCS#8 key, and text before a certificate."""
    pair = secrets["certs"]["k8s"]
    key = read_key(base64.b64decode(pair["key"]).decode())
    pair["key"] = base64.b64encode(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())).decode()
    pair["crt"] = base64.b64encode(b"Certificate:\n" + base64.b64decode(pair["crt"])).decode()
    return secrets


def test_node_has_the_imported_secrets(single: Rehearsal, bundle: Bundle) -> None:
    text = single.configurations()[NODE]
    assert bundle.cluster_id in text and bundle.trustd_token in text
    assert base64.b64encode(bundle.os.key.encode()).decode() in text
    assert parse_configuration(text).key_pair("cluster", "ca") == bundle.k8s, "the PKCS#8 key must be converted"


def test_preview_rejects_invalid_secrets(single: Rehearsal, bundle: Bundle) -> None:
    secrets = secrets_yaml(bundle) | {"trustdinfo": {}}
    secrets["certs"]["etcd"]["key"] = secrets["certs"]["k8s"]["key"]
    (single.project / "wrong.yaml").write_text(yaml.safe_dump(secrets))
    single.topology["secrets"] = {"importFrom": "wrong.yaml"}
    single.save()
    output = single.pulumi("preview", "--non-interactive", fails=True)
    single.topology["secrets"] = {"importFrom": "secrets.yaml"}
    single.save()
    assert "2 errors; nothing was changed" in output
    assert "secrets.importFrom: wrong.yaml trustdinfo.token is missing" in output
    assert "certs.etcd.crt (O=etcd) does not match its private key" in output


def test_only_node_allows_ordinary_pods(single: Rehearsal) -> None:
    (node,) = parse_configuration(single.configurations()[NODE]).of_kind("KubeNodeConfig")
    assert not node.values.get("taints")
    assert "node.kubernetes.io/exclude-from-external-load-balancers" not in node.values["labels"]


def test_import_source_is_not_needed_after_the_first_update(single: Rehearsal) -> None:
    (single.project / "secrets.yaml").unlink()
    assert single.steps() == {}
    single.topology["secrets"] = {"generate": True}
    single.save()
    assert single.steps() == {}


@pytest.mark.parametrize("path", ["other/secrets.yaml", "secrets.yaml"])
def test_secrets_in_the_state_win_over_any_file(single: Rehearsal, path: str) -> None:
    file = single.project / path
    file.parent.mkdir(exist_ok=True)
    file.write_text(yaml.safe_dump(secrets_yaml(generate_secrets(CONTRACT))))
    single.topology["secrets"] = {"importFrom": path}
    single.save()
    assert single.steps() == {}
    single.topology["secrets"] = {"generate": True}
    single.save()


def test_single_control_plane_may_reboot_for_a_change(single: Rehearsal) -> None:
    single.patch("all/90-change.yaml", "machine:\n  env:\n    CHANGE: '1'\n")
    single.up()
    assert [entry["machine"] for entry in single.journal("reboot")][-1] == NODE
    assert single.journal("violation") == []


def test_expired_client_certificates_are_renewed_without_changing_the_node(single: Rehearsal, bundle: Bundle) -> None:
    issued = datetime.now(UTC) - timedelta(days=366)
    expired = client_certificate(bundle.os, now=issued)
    administrator = client_certificate(bundle.k8s, "system:masters", "admin", now=issued)
    replace_client_certificates(single, expired, administrator)
    calls, events = len(single.journal("call")), len(single.journal())
    assert single.steps() == {"talos-lifecycle machines": "update"}  # The provider has the client certificate.
    assert len(single.journal("call")) == calls
    assert "client certificate in the state" in single.up()
    entries = single.journal()[events:]
    assert {entry["event"] for entry in entries} <= {"call"}, "nothing may happen on the node"
    assert {entry["method"] for entry in entries} <= READ_ONLY
    state, next_year = export_state(single), datetime.now(UTC) + timedelta(days=364)
    assert certificate_expiry(talos_client_pair(state).crt) > next_year
    assert certificate_expiry(Identity.of(single.kubeconfig()).crt.decode()) > next_year
    resources = json.loads(state)["deployment"]["resources"]
    for pair in (expired, administrator):
        assert [resource["urn"] for resource in resources if contains_pair(resource, pair)] == []
    assert single.steps() == {}
