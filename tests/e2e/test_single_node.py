"""A cluster of one machine, with machine secrets that were there before."""

import base64
import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import yaml
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.machinery import Bundle, generate_secrets
from talos_stacks.machinery.identity import end_of
from talos_stacks.machinery.pem import read_key
from talos_stacks.machinery.pki import client_certificate
from tests.e2e.support.aging import client_of, exchange, exported, has
from tests.e2e.support.rehearsal import Rehearsal
from tests.machinery.test_secrets import secrets_yaml

pytestmark = pytest.mark.stack

NODE = "lab-controlplane-01"
READ_ONLY = {"Version", "List", "Get", "ServiceList", "EtcdStatus", "EtcdMemberList"}
"""Calls that change nothing."""


@pytest.fixture(scope="module")
def bundle() -> Bundle:
    return generate_secrets("v1.13")


@pytest.fixture(scope="module")
def single(tmp_path_factory: pytest.TempPathFactory, bundle: Bundle) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path_factory.mktemp("single"))
    (rehearsal.project / "secrets.yaml").write_text(yaml.safe_dump(as_openssl_writes(secrets_yaml(bundle))))
    rehearsal.topology["nodes"] = rehearsal.topology["nodes"][:1]
    rehearsal.topology["secrets"] = {"importFrom": "secrets.yaml"}
    rehearsal.save()
    with rehearsal.living():
        yield rehearsal


def as_openssl_writes(secrets: dict[str, Any]) -> dict[str, Any]:
    """The same secrets in forms that Talos does not read: a key of PKCS#8, words before a certificate."""
    pair = secrets["certs"]["k8s"]
    key = read_key(base64.b64decode(pair["key"]).decode())
    pair["key"] = base64.b64encode(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())).decode()
    pair["crt"] = base64.b64encode(b"Certificate:\n" + base64.b64decode(pair["crt"])).decode()
    return secrets


def documents(rehearsal: Rehearsal) -> list[dict[str, object]]:
    return list(yaml.safe_load_all(rehearsal.configurations()[NODE]))


def test_the_machine_has_the_imported_secrets(single: Rehearsal, bundle: Bundle) -> None:
    text = single.configurations()[NODE]
    assert bundle.cluster_id in text and bundle.trustd_token in text
    assert base64.b64encode(bundle.os.key.encode()).decode() in text
    assert base64.b64encode(bundle.k8s.key.encode()).decode() in text, "it was converted"
    assert base64.b64encode(bundle.k8s.crt.encode()).decode() in text


def test_secrets_that_cannot_serve_are_refused_at_preview(single: Rehearsal, bundle: Bundle) -> None:
    given = secrets_yaml(bundle) | {"trustdinfo": {}}
    given["certs"]["etcd"]["key"] = given["certs"]["k8s"]["key"]
    (single.project / "wrong.yaml").write_text(yaml.safe_dump(given))
    single.topology["secrets"] = {"importFrom": "wrong.yaml"}
    single.save()
    said = single.pulumi("preview", "--non-interactive", fails=True)
    single.topology["secrets"] = {"importFrom": "secrets.yaml"}
    single.save()
    assert "2 faults; nothing was changed" in said
    assert "secrets.importFrom: wrong.yaml trustdinfo.token is missing" in said
    assert "certs.etcd.crt of O=etcd belongs to another key than the one beside it" in said


def test_its_only_machine_runs_ordinary_pods(single: Rehearsal) -> None:
    machine, cluster = documents(single)[0]["machine"], documents(single)[0]["cluster"]
    assert isinstance(machine, dict) and isinstance(cluster, dict)
    assert cluster["allowSchedulingOnControlPlanes"] is True
    assert "node.kubernetes.io/exclude-from-external-load-balancers" not in machine.get("nodeLabels", {})


def test_the_import_is_done_once_and_may_then_be_left_out(single: Rehearsal) -> None:
    (single.project / "secrets.yaml").unlink()
    assert single.steps() == {}
    single.topology["secrets"] = {"generate": True}
    single.save()
    assert single.steps() == {}


@pytest.mark.parametrize("path", ["other/secrets.yaml", "secrets.yaml"])
def test_secrets_on_record_win_over_any_other_file(single: Rehearsal, path: str) -> None:
    file = single.project / path
    file.parent.mkdir(exist_ok=True)
    file.write_text(yaml.safe_dump(secrets_yaml(generate_secrets("v1.13"))))
    single.topology["secrets"] = {"importFrom": path}
    single.save()
    assert single.steps() == {}
    single.topology["secrets"] = {"generate": True}
    single.save()


def test_a_single_control_plane_may_reboot_for_a_change(single: Rehearsal) -> None:
    single.patch("all/90-change.yaml", "machine:\n  env:\n    CHANGE: '1'\n")
    single.up()
    assert [entry["machine"] for entry in single.journal("reboot")][-1] == NODE
    assert single.journal("violation") == []


def test_a_client_certificate_that_has_ended_is_made_anew_and_no_machine_is_touched(
    single: Rehearsal, bundle: Bundle
) -> None:
    made = datetime.now(UTC) - timedelta(days=366)
    ended = client_certificate(bundle.os, now=made)
    administrator = client_certificate(bundle.k8s, "system:masters", "admin", now=made)
    exchange(single, ended, administrator)
    calls, events = len(single.journal("call")), len(single.journal())
    assert single.steps() == {"talos-lifecycle machines": "update"}  # what the provider calls machines with
    assert len(single.journal("call")) == calls
    assert "client certificate in the state" in single.up()
    since = single.journal()[events:]
    assert {each["event"] for each in since} <= {"call"}, "nothing happened on a machine"
    assert {each["method"] for each in since} <= READ_ONLY
    assert end_of(client_of(exported(single)).crt) > datetime.now(UTC) + timedelta(days=364)
    in_kubeconfig = Identity.of(single.outputs(secrets=True)["kubeconfig"]).crt.decode()
    assert end_of(in_kubeconfig) > datetime.now(UTC) + timedelta(days=364)
    resources = json.loads(exported(single))["deployment"]["resources"]
    assert [each["urn"] for each in resources if has(each, ended) or has(each, administrator)] == []
    assert single.steps() == {}
