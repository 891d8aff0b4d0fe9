import json
import re
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import httpx
import pytest
import yaml

from talos_stacks.clients.kubernetes import Client
from talos_stacks.core.trees import walk
from talos_stacks.findings import Severity
from talos_stacks.migration import kubeadm_inputs
from talos_stacks.migration.kubeadm.encryption import read_entries
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight import MigrationTarget, preflight
from talos_stacks.topology import load
from tests.cli.support import Run
from tests.compatibility.pins import assert_pinned_keys
from tests.docs.outputs import assert_documented
from tests.migration.kubeadm import golden
from tests.migration.kubeadm.clusters import arguments, configuration
from tests.migration.kubeadm.encrypted import ENCRYPTED_CLUSTER, encryption_file, parse_entries
from tests.migration.kubeadm.openstack import ID, openstack_cluster
from tests.versions import TALOS

pytestmark = pytest.mark.slow

ENCRYPTION = """kind: EncryptionConfiguration
resources: [{ resources: [secrets], providers: [{ secretbox: { keys: [{ name: key2, secret: c2VjcmV0 }] } }] }]
"""
RECIPIENT = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
DISK = "installDisk: /dev/disk/by-id/x"
COREFILE = "kind: ConfigMap\nmetadata: { name: coredns }\ndata: { Corefile: '.:53 { hosts }' }\n"


def fill_blanks(text: str) -> str:
    """Fill in the blanks of a stack file, as a user would."""
    answers = {
        "kind": "bare-metal",
        "nodes": "[10.0.0.0/24]",
        "address": "10.0.0.31",
        "replaces": "master-1",
        "installDisk": "/dev/disk/by-id/x",
    }
    text = re.sub("# fill in: the name of the kubeadm .*", "master-1", text)
    text = re.sub("# fill in: a new IPv4 address for this additional .*", "10.0.0.30", text)
    text = re.sub("# fill in: the kubeadm machine's .*", "10.0.0.11", text)
    return re.sub(r"(\w+): # fill in: .*", lambda match: f"{match[1]}: {answers[match[1]]}", text)


def transcribe(run: Run, checkout: Path, texts: Mapping[str, str], *options: str) -> tuple[int, str, str]:
    for name, text in texts.items():
        (checkout / name).write_text(text)
    return run("kubeadm", "transcribe", *texts, "--name", "corp", "--platform", "bare-metal", *options)


@pytest.mark.parametrize(
    "texts",
    [
        {"v1beta4.yaml": configuration()},
        {
            "v1beta3.yaml": configuration(
                apiVersion="kubeadm.k8s.io/v1beta3", apiServer__extraArgs={"profiling": "false"}
            )
        },
        {
            "dual.yaml": configuration(
                networking__podSubnet="10.203.0.0/16,fd00:203::/56",
                networking__serviceSubnet="10.96.0.0/12,fd00:96::/112",
            )
        },
        {
            "oidc.yaml": configuration(
                apiServer__extraArgs=arguments(oidc_issuer_url="https://a/", oidc_client_id="k8s")
            )
        },
        {"cloud.yaml": configuration(controllerManager__extraArgs=arguments(cloud_provider="external"))},
        {"dns.yaml": configuration(), "corefile.yaml": COREFILE},
        {
            "encrypted.yaml": configuration(apiServer__extraArgs=arguments(encryption_provider_config="/etc/e.yaml")),
            "encryption.yaml": ENCRYPTION,
        },
        {"twice.yaml": configuration(apiServer__extraArgs=arguments(feature_gates=["WatchList=true", "AllBeta=true"]))},
        {"mirrored.yaml": configuration(imageRepository="registry.example.net/k8s", clusterName="blue")},
    ],
    ids=lambda texts: next(iter(texts)),
)
def test_output_passes_check_once_the_blanks_are_filled_in(texts: Mapping[str, str], checkout: Path, run: Run) -> None:
    assert transcribe(run, checkout, texts, "--out", ".")[0] == 0
    code, out, _ = run("check", "--stack", "corp", "--without-secrets")
    assert code == 2 and {re.sub(r".*: ([\w.\[\]]+): .*", r"\1", line) for line in out.splitlines()[1:]} == {
        "network.nodes",
        "kubeadm",
        "kubeadm.nodes[0].name",
        "kubeadm.nodes[0].address",
        "nodes[0].address",
        "nodes[0].installDisk",
    }
    file = checkout / "Pulumi.corp.yaml"
    file.write_text(fill_blanks(file.read_text()))
    code, summary, _ = run("check", "--stack", "corp", "--without-secrets")
    assert code == 0 and summary.startswith("corp: no findings")


def test_realistic_cluster_matches_the_golden_files_and_passes_check(checkout: Path, run: Run) -> None:
    for path, text in golden.generate().items():
        assert path.read_text() == text, f"{path.name} differs: make golden, and read the difference"
    code, out, err = run("kubeadm", "transcribe", str(golden.CORP), "--name", "corp", "--out", ".")
    assert_documented("kubeadm-transcribe", out + err)
    assert (code, err) == (0, "wrote 6 files to .; next: `talos-stacks check --stack corp`\n")
    file = checkout / "Pulumi.corp.yaml"
    assert "kind: # fill in: one of bare-metal, " in file.read_text()
    text = fill_blanks(file.read_text())
    file.write_text(re.sub(r"(?m)^(        address: 10.0.0.3.|        replaces: gpu-1)$", rf"\1\n        {DISK}", text))
    code, summary, _ = run("check", "--stack", "corp", "--without-secrets")
    assert code == 0 and summary.startswith("corp: no findings")


def test_no_encryption_key_is_set_while_kubeadm_api_servers_run(checkout: Path, run: Run) -> None:
    assert transcribe(run, checkout, {"kubeadm.yaml": configuration()}, "--out", ".")[0] == 0
    file = checkout / "Pulumi.corp.yaml"
    file.write_text(fill_blanks(file.read_text()))
    assert run("render", "--stack", "corp", "--out", "out")[0] == 0
    final = (checkout / "out/talos-1/final.yaml").read_text()
    assert "EncryptionSecret" not in final and "PodSecurity" not in final
    for text in ("service-account-issuer: https://kubernetes.default.svc.corp.test", "10.202.0.0/16", "10.203.0.0/16"):
        assert text in final


def test_nothing_is_written_if_a_setting_is_unsupported(checkout: Path, run: Run) -> None:
    texts = {"kubeadm.yaml": configuration(networking__podSubnet=None)}
    code, out, _ = transcribe(run, checkout, texts, "--out", ".")
    assert code == 2 and "not supported: 1" in out.splitlines()
    assert not (checkout / "Pulumi.corp.yaml").exists() and not list(checkout.glob("patches/*/*corp*"))


def test_differing_files_are_overwritten_only_with_force(checkout: Path, run: Run) -> None:
    texts = {"kubeadm.yaml": configuration()}
    assert transcribe(run, checkout, texts, "--out", ".")[0] == 0
    assert transcribe(run, checkout, texts, "--out", ".")[0] == 0
    file = checkout / "Pulumi.corp.yaml"
    file.write_text(fill_blanks(file.read_text()))
    code, _, err = transcribe(run, checkout, texts, "--out", ".")
    assert (code, err.splitlines()) == (
        1,
        ["error: nothing was written: these files differ; overwrite them with --force", "  Pulumi.corp.yaml"],
    )
    assert "fill in:" not in file.read_text()
    assert transcribe(run, checkout, texts, "--out", ".", "--force")[0] == 0
    assert "fill in:" in file.read_text()


def test_stack_file_with_secrets_is_never_overwritten(checkout: Path, run: Run) -> None:
    texts = {"kubeadm.yaml": configuration()}
    assert transcribe(run, checkout, texts, "--out", ".")[0] == 0
    file = checkout / "Pulumi.corp.yaml"
    content = file.read_text() + "  talos-stacks:machineSecrets: { secure: v1:abc }\nencryptionsalt: v1:def\n"
    file.write_text(content)
    assert transcribe(run, checkout, texts, "--out", ".")[0] == 0 and file.read_text() == content  # the same cluster
    content = content.replace("name: corp", "name: other", 1)
    file.write_text(content)
    code, _, err = transcribe(run, checkout, texts, "--out", ".", "--force")
    assert code == 1 and "Pulumi.corp.yaml contains more than the cluster" in err
    assert "would be lost: encryptionsalt, machineSecrets; write to another directory" in err
    assert file.read_text() == content


def test_json_has_the_report_and_the_files(checkout: Path, run: Run) -> None:
    texts = {"kubeadm.yaml": configuration(apiServer__extraArgs=arguments(oidc_ca_file="/a.crt", profiling="false"))}
    code, out, _ = transcribe(run, checkout, texts, "--output", "json")
    result = json.loads(out)
    assert code == 2 and result["files"] == {}
    hint = result["refused"][0]["hint"]
    assert "this flag in your own patch" in hint
    assert result["refused"] == [
        {
            "check": "apiServer.oidc-ca-file",
            "file": "kubeadm.yaml",
            "line": None,
            "path": "apiServer.extraArgs.oidc-ca-file",
            "value": "/a.crt",
            "message": "/a.crt is a host path that does not exist on Talos",
            "hint": hint,
        }
    ]
    assert result["carried"][-1] == {
        "file": "kubeadm.yaml",
        "line": None,
        "path": "apiServer.extraArgs.profiling",
        "value": "false",
        "to": "cluster.apiServer.extraArgs.profiling",
    }
    code, out, _ = transcribe(run, checkout, texts, "--output", "json", "--waive", "apiServer.oidc-ca-file=old")
    assert code == 0 and json.loads(out)["waived"][0]["reason"] == "old"
    assert_pinned_keys("kubeadm transcribe", result, json.loads(out))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ((), "there is nothing to read; name input files, or pass --kubeconfig"),
        (("missing.yaml",), "missing.yaml does not exist"),
        (("Pulumi.lab.yaml",), "exactly one ClusterConfiguration is needed, found: none"),
        (("--kubeconfig", "Pulumi.yaml"), "Pulumi.yaml has no embedded CA and client certificate; use a copy of"),
        (("a", "--waive", "etcd"), "'etcd' has no reason; use the form NAME=REASON"),
        (("a", "--waive", "etcd= "), "use the form NAME=REASON"),
        (("a", "--waive", "=it is external"), "use the form NAME=REASON"),
        (("a", "--talos", "1.13"), "'1.13' is not a version; use the form v1.13.9"),
    ],
)
def test_unusable_input_is_an_error(arguments: tuple[str, ...], message: str, checkout: Path, run: Run) -> None:
    code, _, err = run("kubeadm", "transcribe", "--name", "corp", *arguments)
    assert code == 1 and message in err


def test_cluster_is_only_read_and_gives_the_same_files(
    checkout: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    requests: list[str] = []
    monkeypatch.setattr(kubeadm_inputs, "_client", lambda _: _api(requests))
    policy = str(golden.CORP / "audit-policy.yaml")
    code, _, _ = run(
        *("kubeadm", "transcribe", policy, "--kubeconfig", "admin.conf", "--name", "corp"),
        *("--platform", "bare-metal", "--out", "."),
    )
    assert code == 0 and {item.partition(" ")[0] for item in requests} == {"GET"}
    for path, text in golden.generate().items():
        if path.suffix != ".txt":
            assert (checkout / path.relative_to(golden.FOLDER)).read_text() == text


def test_kubeconfig_of_another_cluster_than_the_files_is_rejected(
    checkout: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(kubeadm_inputs, "_client", lambda _: _api([]))
    manifest = next(golden.CORP.glob("manifests/*apiserver*.yaml")).read_text()
    address = re.findall(r"advertise-address.endpoint: (\S+)", manifest)[0]
    (checkout / "other.yaml").write_text(manifest.replace(address, "10.99.0.1:6443"))
    command = ("kubeadm", "transcribe", "other.yaml", "--kubeconfig", "admin.conf", "--name", "corp", "--out", ".")
    code, _, err = run(*command)
    assert code == 1 and not (checkout / "Pulumi.corp.yaml").exists()
    assert f"API servers {address}" in err and "the files describe 10.99.0.1:6443 (other.yaml)" in err


def _api(requests: list[str]) -> Client:
    """Return a client for a fake API with the golden cluster's objects. As in Kubernetes, list items have no kind."""
    objects = [item for path in sorted(golden.CORP.rglob("*.yaml")) for item in golden.objects(path)]

    def listed(kind: str) -> httpx.Response:
        items = [
            {key: item[key] for key in ("metadata", "spec", "status") if key in item}
            for item in objects
            if item["kind"] == kind
        ]
        return httpx.Response(200, json={"kind": f"{kind}List", "items": items})

    def respond(request: httpx.Request) -> httpx.Response:
        requests.append(f"{request.method} {request.url.path}")
        match request.url.path.rpartition("/"):
            case "/api/v1", _, "nodes":
                return listed("Node")
            case "/api/v1/namespaces/kube-system", _, "pods":
                return listed("Pod")
            case "/api/v1/namespaces/kube-system/configmaps", _, name:
                config_maps: list[Any] = [
                    item for item in objects if item["kind"] == "ConfigMap" and item["metadata"]["name"] == name
                ]
                return httpx.Response(200, json=config_maps[0])
        return httpx.Response(404, json={"message": "not found"})

    client = Client("https://127.0.0.1:6443", httpx.create_ssl_context())
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(respond), base_url="https://127.0.0.1:6443")
    return client


def test_own_encryption_config_survives_a_contract_raise_and_is_never_in_plaintext(checkout: Path, run: Run) -> None:
    entries = parse_entries("[secrets: aesgcm main, aescbc key1, identity] [configmaps, *.apps: secretbox main]")
    file = encryption_file(entries)
    texts = {"kubeadm.yaml": ENCRYPTED_CLUSTER, "encryption.yaml": json.dumps(file)}
    code, report, _ = transcribe(run, checkout, texts, "--out", ".", "--talos", TALOS)
    assert code == 0 and "secretbox main from the stack secret kubeadmSecretboxMain" in report
    stack, patch = checkout / "Pulumi.corp.yaml", checkout / "patches/controlplane/72-corp-encryption.yaml.j2"
    stack.write_text(fill_blanks(stack.read_text()))
    written = report + stack.read_text() + patch.read_text()
    assert not any(secret in written for secret in re.findall(r'"secret": "(.*?)"', json.dumps(file)))

    def assert_same_providers(folder: str) -> None:
        code, summary, _ = run("check", "--stack", "corp", "--without-secrets")
        assert code == 0 and summary.startswith("corp: no findings"), summary
        assert run("render", "--stack", "corp", "--out", folder)[0] == 0
        final = (checkout / folder / "talos-1/final.yaml").read_text()
        (document,) = (item for item in yaml.safe_load_all(final) if item.get("kind") == "KubeEtcdEncryptionConfig")
        assert [*map(str, read_entries(document["config"]))] == [*map(str, read_entries(file))]
        assert "EncryptionSecret:" not in final

    assert_same_providers("before")
    stack.write_text(re.sub(r"    kubeadm:\n(      .*\n)+| +replaces: .*\n", "", stack.read_text()))
    code, out, err = run("raise-contract", "--stack", "corp", "--yes")
    assert code == 0 and "contract: v1.14" in stack.read_text(), out + err
    assert_same_providers("after")


def test_cluster_of_nine_nodes_on_openstack_needs_at_most_17_edits(checkout: Path, run: Run) -> None:
    """Count the values that the guide has the user set or remove, with new control plane addresses and one pause."""
    texts = openstack_cluster()
    (checkout / "evidence").mkdir()
    for name, text in texts.items():
        (checkout / name).write_text(text)
    command = ("kubeadm", "transcribe", *texts, "--stack", "corp", "--platform", "openstack", "--talos", TALOS)
    assert run(*command, "--out", ".")[0] == 0
    file = checkout / "Pulumi.corp.yaml"
    written, stack = (yaml.safe_load(file.read_text()) for _ in range(2))
    cluster = stack["config"]["talos-stacks:cluster"]
    cluster["network"] |= {"nodes": "10.30.0.0/24", "gateway": "10.30.0.1", "nameservers": ["10.30.0.2"]}
    cluster["platform"] |= {
        "applicationCredential": f"{ID}90",
        "network": {"id": f"{ID}91", "subnet": f"{ID}92"},
        "loadBalancerPool": f"{ID}93",
        "securityGroups": [f"{ID}94"],
    }
    cluster["backup"] = {"recipients": [RECIPIENT], "to": "s3://backups/corp"}
    cluster["firewall"] = {"talosApi": ["10.30.100.0/24"], "workloads": {"services": {"tcp": ["node-ports"]}}}
    for index in range(3):
        cluster["nodes"][index]["address"] = f"10.30.0.3{index}"
    cluster["kubeadm"]["waivers"] = [{"check": "endpoint-health", "reason": "the pool has a TCP monitor"}]
    assert [node.name for node in load(cluster).migration.now] == ["master-1-talos"]
    del cluster["kubeadm"]["upTo"]

    file.write_text(yaml.safe_dump(stack, default_flow_style=False))
    code, summary, _ = run("check", "--stack", "corp", "--without-secrets")
    assert code == 0 and summary.startswith("corp: no findings"), summary
    rule = {"direction": "ingress", "ethertype": "IPv4", "protocol": "tcp"}
    group = json.dumps({"kind": "SecurityGroup", "id": f"{ID}94", "security_group_rules": [rule]})
    topology = load(cluster)
    target = MigrationTarget.of(topology, datetime.now(UTC))
    report = preflight(read_texts({**texts, "group": group}), target, topology.kubeadm.waived)
    assert [str(item) for item in report.findings if item.severity is not Severity.WARNING] == []

    before, after = _values(written), _values(stack)
    edits = [path for path in {*before, *after} if before.get(path) != after.get(path)]
    assert len(edits) == 17, sorted(map(str, edits))


def _values(stack: Any) -> dict[tuple[object, ...], object]:
    """Return the scalars by path. A waiver is one value, so its reason is left out."""
    return {path: value for path, value in walk(stack) if not isinstance(value, dict | list) and "reason" not in path}


def test_each_control_plane_node_serves_etcd_metrics_at_its_own_address(checkout: Path, run: Run) -> None:
    texts = openstack_cluster(etcd_flag="--listen-metrics-urls=http://127.0.0.1:2381,http://ADDRESS:2381")
    (checkout / "evidence").mkdir()
    assert transcribe(run, checkout, texts, "--out", ".")[0] == 0
    file = checkout / "Pulumi.corp.yaml"
    text = fill_blanks(file.read_text()).replace("[10.0.0.0/24]", "[10.30.0.0/24]")
    file.write_text(text.replace("      upTo: master-1\n", ""))
    assert run("render", "--stack", "corp", "--out", "out")[0] == 0
    for number in (1, 2, 3):
        urls = f"listen-metrics-urls: http://127.0.0.1:2381,http://10.30.0.1{number}:2381"
        assert urls in (checkout / f"out/master-{number}/final.yaml").read_text()

    patch = checkout / "patches/controlplane/71-corp-kubeadm.yaml.j2"
    patch.write_text(patch.read_text().replace("node.address", '"10.30.0.11"'))
    code, out, _ = run("check", "--stack", "corp", "--without-secrets")
    assert code == 2 and "etcd will not start: listen-metrics-urls has the address of master-1" in out, out
