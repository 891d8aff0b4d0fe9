import asyncio
import base64
import io
import json
import os
import ssl
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import httpx
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, load_pem_private_key
from cryptography.x509.oid import NameOID

from talos_stacks.cli.commands.kubeadm import preflight
from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos import https
from talos_stacks.machinery import Bundle, client_certificate
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration import kubeadm_inputs
from talos_stacks.migration.kubeadm.preflight import LISTS
from tests.cli.support import Run
from tests.compatibility.pins import assert_pinned_keys
from tests.docs.outputs import assert_documented
from tests.migration.kubeadm import golden
from tests.migration.kubeadm.clusters import configuration

TOKEN = "abcdef.0123456789abcdef"


def test_realistic_cluster_matches_the_golden_report(checkout: Path, run: Run) -> None:
    code, out, _ = run("kubeadm", "preflight", str(golden.CORP), "--waive", "local-volume@scratch=a cache")
    assert code == 2
    assert out.replace(f"{golden.CORP}/", "") == (golden.FOLDER / "preflight.txt").read_text()
    assert_documented("kubeadm-preflight", out)


def test_json_has_severity_location_and_hint(checkout: Path, run: Run) -> None:
    code, out, _ = run(
        "kubeadm", "preflight", str(golden.CORP), "--waive", "local-volume@scratch=a cache", "--output", "json"
    )
    result = json.loads(out)
    assert_pinned_keys("kubeadm preflight", result)
    assert code == 2 and not result["clean"]
    (budget,) = [item for item in result["findings"] if item["check"] == "disruption-budget"]
    assert budget == {
        "severity": "warning",
        "about": "shop/database",
        "check": "disruption-budget",
        "file": None,
        "line": None,
        "path": "PodDisruptionBudget/shop/database",
        "value": None,
        "message": "allows no eviction: healthy pods: 3, required: 3",
        "hint": "unless its operator relaxes it after a cordon, allow one disruption, or add a replica",
    }


def test_exit_code_is_0_when_everything_is_waived(checkout: Path, run: Run) -> None:
    (checkout / "kubeadm.yaml").write_text(configuration())
    _, out, _ = run("kubeadm", "preflight", "kubeadm.yaml", "--output", "json")
    names = {item["check"] for item in json.loads(out)["findings"]}
    waivers = [word for name in sorted(names) for word in ("--waive", f"{name}=seen by hand")]
    code, out, _ = run("kubeadm", "preflight", "kubeadm.yaml", *waivers)
    assert code == 0 and out.endswith("the first node can be migrated\n")
    assert_documented("kubeadm-preflight-passed", out)


def test_token_file_is_private_and_the_token_is_not_printed(
    checkout: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{TOKEN}\n"))
    _, out, err = run("kubeadm", "preflight", str(golden.CORP), "--token", "-", "--write", "cures")
    assert "wrote health-probe.yaml, cilium-values.yaml, bootstrap-token.yaml to cures" in err
    assert TOKEN[7:] not in out + err
    file = checkout / "cures/bootstrap-token.yaml"
    assert file.stat().st_mode & 0o777 == 0o600
    assert load(file.read_text())[0]["stringData"]["token-secret"] == TOKEN[7:]
    assert sorted(path.name for path in file.parent.iterdir()) == [
        ".gitignore",
        "bootstrap-token.yaml",
        "cilium-values.yaml",
        "health-probe.yaml",
    ]


def test_existing_files_are_not_overwritten(checkout: Path, run: Run) -> None:
    (checkout / "health-probe.yaml").write_text("mine")
    code, _, err = run("kubeadm", "preflight", str(golden.CORP), "--write", ".")
    assert code == 1 and "nothing was written: these files differ; overwrite them with --force" in err
    assert (checkout / "health-probe.yaml").read_text() == "mine" and not (checkout / "cilium-values.yaml").exists()


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ((), "there is nothing to read; name input files, or pass --kubeconfig"),
        (("-", "--token", "-"), "standard input can provide the token or a file, not both"),
        (("a", "--token", "Pulumi.yaml"), "does not contain a bootstrap token, which is six characters, a dot and"),
        (("Pulumi.lab.yaml",), "exactly one ClusterConfiguration is needed, found: none"),
    ],
)
def test_unusable_input_is_an_error(arguments: tuple[str, ...], message: str, checkout: Path, run: Run) -> None:
    code, _, err = run("kubeadm", "preflight", *arguments)
    assert code == 1 and message in err


def test_list_shows_the_checks(checkout: Path, run: Run) -> None:
    _, out, _ = run("kubeadm", "preflight", "--list", "--output", "json")
    assert_pinned_keys("kubeadm preflight --list", json.loads(out))
    code, out, _ = run("kubeadm", "preflight", "--list")
    assert (
        code == 0 and "clock                the clocks of the control plane nodes are synchronized" in out.splitlines()
    )


@pytest.mark.parametrize(
    "etcdutl_output", ["No custom content found in v2store.", "Error: detected custom content in v2store"]
)
def test_evidence_script_from_the_help_produces_valid_yaml(etcdutl_output: str, tmp_path: Path) -> None:
    tools, data, copies = tmp_path / "bin", tmp_path / "etcd/member", tmp_path / "tmp"
    for folder in (tools, data / "wal", data / "snap", copies, tmp_path / "kubernetes/pki"):
        folder.mkdir(parents=True)
    (data / "wal/0.wal").write_text("log")
    (data / "snap/1.snap").write_text("snapshot")
    (tmp_path / "kubernetes/pki/apiserver.crt").write_text("-----BEGIN CERTIFICATE-----\nabc\n")
    commands = {
        "hostname": "echo cp-1",
        "timedatectl": "echo yes",
        "timeout": "echo Connection refused >&2; exit 1",
        "etcdutl": f'test -e "$4/member/wal/0.wal" && test -e "$4/member/snap/1.snap" && echo "{etcdutl_output}"',
    }
    for name, text in commands.items():
        (tools / name).write_text(f"#!/bin/sh\n{text}\n")
        (tools / name).chmod(0o755)
    script = preflight._EVIDENCE.replace("/var/lib/etcd", f"{tmp_path}/etcd")
    script_run = subprocess.run(
        ["bash", "-c", script.replace("/etc/kubernetes", f"{tmp_path}/kubernetes"), "evidence.sh", "10.0.0.31"],
        env={"PATH": f"{tools}:{os.environ['PATH']}", "TMPDIR": str(copies)},
        capture_output=True,
        text=True,
        check=True,
    )
    (result,) = load(script_run.stdout)
    assert (result["kind"], result["node"], str(result["synchronized"]).lower()) == ("NodeEvidence", "cp-1", "yes")
    assert result["reaches"] == {f"10.0.0.31:{port}": "refused" for port in (2379, 2380, 6443, 10250)}
    assert result["certificate"] == "-----BEGIN CERTIFICATE-----\nabc\n"
    assert result["v2store"] == f"{etcdutl_output}\n"
    assert not list(copies.iterdir())


def test_cluster_is_only_read_and_empty_lists_count_as_evidence(monkeypatch: pytest.MonkeyPatch) -> None:
    requests: list[str] = []

    def respond(request: httpx.Request) -> httpx.Response:
        requests.append(f"{request.method} {request.url}")
        if "secrets" in request.url.path:
            return httpx.Response(403, json={"message": "secrets is forbidden"})
        if "configmaps" in request.url.path:
            return httpx.Response(404, json={"message": "not found"})
        kind = {"persistentvolumes": "PersistentVolumeList"}.get(request.url.path.rpartition("/")[2], "OtherList")
        return httpx.Response(200, json={"kind": kind, "items": []})

    client = Client("https://127.0.0.1:6443", httpx.create_ssl_context())
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(respond), base_url="https://127.0.0.1:6443")
    monkeypatch.setattr(kubeadm_inputs, "_client", lambda _: client)
    kinds = [item.kind for item in kubeadm_inputs.from_cluster(Path("admin.conf"), LISTS)]
    assert "PersistentVolumeList" in kinds and "SecretList" not in kinds
    assert {item.partition(" ")[0] for item in requests} == {"GET"}
    assert any(item.endswith("/secrets?fieldSelector=type%3Dbootstrap.kubernetes.io%2Ftoken") for item in requests)


def test_cluster_and_files_give_the_same_report(
    checkout: Path, run: Run, bundle: Bundle, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def none(_: object) -> dict[str, str]:
        return {}

    monkeypatch.setattr(kubeadm_inputs, "_client", lambda _: golden.mock_api_client())
    monkeypatch.setattr(https, "certificates", none)
    (checkout / "admin.conf").write_text(kubeconfig(bundle))
    evidence = str(golden.CORP / "evidence.yaml")
    waived = ("--waive", "local-volume@scratch=a cache")
    code, out, _ = run("kubeadm", "preflight", "--kubeconfig", "admin.conf", evidence, *waived)
    assert code == 2
    assert out.replace(f"{golden.CORP}/", "") == (golden.FOLDER / "preflight.txt").read_text()


def kubeconfig(bundle: Bundle) -> str:
    """Return an admin kubeconfig like kubeadm's, as JSON, which is valid YAML."""
    admin = client_certificate(bundle.k8s)
    ca, crt, key = (base64.b64encode(item.encode()).decode() for item in (bundle.k8s.crt, admin.crt, admin.key))
    cluster = {"server": "https://127.0.0.1:6443", "certificate-authority-data": ca}
    return json.dumps(
        {
            "clusters": [{"name": "a", "cluster": cluster}],
            "users": [{"name": "a", "user": {"client-certificate-data": crt, "client-key-data": key}}],
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "current-context": "a",
        }
    )


def serving(bundle: Bundle, file: Path) -> tuple[str, ssl.SSLContext]:
    """Return an API server certificate without SANs, signed by the cluster's CA, and a TLS context with it."""
    ca = x509.load_pem_x509_certificate(bundle.k8s.crt.encode())
    signer, key = load_pem_private_key(bundle.k8s.key.encode(), None), ec.generate_private_key(ec.SECP256R1())
    assert isinstance(signer, ec.EllipticCurvePrivateKey)
    name, now = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, "kube-apiserver")]), datetime.now(UTC)
    builder = x509.CertificateBuilder(ca.subject, name, key.public_key(), 2, now, now + timedelta(hours=1))
    text = builder.sign(signer, hashes.SHA256()).public_bytes(Encoding.PEM)
    file.write_bytes(text + key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(file)
    return text.decode(), context


def test_certificates_are_fetched_from_reachable_api_servers(bundle: Bundle, tmp_path: Path) -> None:
    text, context = serving(bundle, tmp_path / "server.pem")

    async def fetch() -> dict[str, str]:
        server = await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0, ssl=context)
        async with server:
            port = server.sockets[0].getsockname()[1]
            result = await https.certificates([f"127.0.0.1:{port}", "127.0.0.1:1", ""])
        return {"the server": result.pop(f"127.0.0.1:{port}"), **result}

    assert asyncio.run(fetch()) == {"the server": text}
