import json
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import httpx
import pytest

from talos_stacks.cli.kubeadm import reading
from talos_stacks.clients.kubernetes import Client
from tests.cli.conftest import Run
from tests.migration.kubeadm import golden
from tests.migration.kubeadm.clusters import arguments, configuration

ENCRYPTION = """kind: EncryptionConfiguration
resources: [{ resources: [secrets], providers: [{ secretbox: { keys: [{ name: key2, secret: c2VjcmV0 }] } }] }]
"""
COREFILE = "kind: ConfigMap\nmetadata: { name: coredns }\ndata: { Corefile: '.:53 { hosts }' }\n"


def filled(text: str) -> str:
    """What a person writes into a stack file."""
    answers = {
        "kind": "bare-metal",
        "nodes": "[10.0.0.0/24]",
        "name": "cp-1",
        "address": "10.0.0.11",
        "installDisk": "/dev/disk/by-id/x",
    }
    return re.sub(r"(\w+): # fill in: .*", lambda found: f"{found[1]}: {answers[found[1]]}", text)


def transcribed(run: Run, checkout: Path, texts: Mapping[str, str], *options: str) -> tuple[int, str, str]:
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
        {"twice.yaml": configuration(apiServer__extraArgs=arguments(feature_gates=["A=true", "B=true"]))},
        {"mirrored.yaml": configuration(imageRepository="registry.example.net/k8s", clusterName="blue")},
    ],
    ids=lambda texts: next(iter(texts)),
)
def test_what_is_written_passes_check_when_the_blanks_are_filled_in(
    texts: Mapping[str, str], checkout: Path, run: Run
) -> None:
    assert transcribed(run, checkout, texts, "--out", ".")[0] == 0
    code, out, _ = run("check", "--stack", "corp", "--without-secrets")
    assert code == 2 and [re.sub(r".*: ([\w.\[\]]+): .*", r"\1", line) for line in out.splitlines()[1:]] == [
        "network.nodes",
        "nodes[0].name",
        "nodes[0].address",
        "nodes[0].installDisk",
    ]
    file = checkout / "Pulumi.corp.yaml"
    file.write_text(filled(file.read_text()))
    assert run("check", "--stack", "corp", "--without-secrets")[:2] == (0, "corp: nothing is wrong\n")


def test_a_realistic_cluster_becomes_the_golden_files_which_pass_check(checkout: Path, run: Run) -> None:
    for path, text in golden.made().items():
        assert path.read_text() == text, f"{path.name} differs: make golden, and read the difference"
    code, _, err = run("kubeadm", "transcribe", str(golden.CORP), "--name", "corp", "--out", ".")
    assert (code, err) == (0, "wrote 5 files to .; next: `talos-stacks check --stack corp`\n")
    file = checkout / "Pulumi.corp.yaml"
    assert "kind: # fill in: one of bare-metal, " in file.read_text()
    file.write_text(filled(file.read_text()).replace("role:", "installDisk: /dev/disk/by-id/x\n        role:"))
    assert run("check", "--stack", "corp", "--without-secrets")[:2] == (0, "corp: nothing is wrong\n")


def test_no_machine_gets_a_key_for_encryption_while_kubeadm_api_servers_live(checkout: Path, run: Run) -> None:
    assert transcribed(run, checkout, {"kubeadm.yaml": configuration()}, "--out", ".")[0] == 0
    file = checkout / "Pulumi.corp.yaml"
    file.write_text(filled(file.read_text()))
    assert run("render", "--stack", "corp", "--out", "out")[0] == 0
    final = (checkout / "out/cp-1/final.yaml").read_text()
    assert "EncryptionSecret" not in final and "PodSecurity" not in final
    for text in ("service-account-issuer: https://kubernetes.default.svc.corp.test", "10.202.0.0/16", "10.203.0.0/16"):
        assert text in final


def test_nothing_is_written_where_something_is_refused(checkout: Path, run: Run) -> None:
    texts = {"kubeadm.yaml": configuration(networking__podSubnet=None)}
    code, out, _ = transcribed(run, checkout, texts, "--out", ".")
    assert code == 2 and "cannot be carried: 1" in out.splitlines()
    assert not (checkout / "Pulumi.corp.yaml").exists() and not list(checkout.glob("patches/*/*corp*"))


def test_files_that_differ_are_replaced_only_when_that_is_asked_for(checkout: Path, run: Run) -> None:
    texts = {"kubeadm.yaml": configuration()}
    assert transcribed(run, checkout, texts, "--out", ".")[0] == 0
    assert transcribed(run, checkout, texts, "--out", ".")[0] == 0
    file = checkout / "Pulumi.corp.yaml"
    file.write_text(filled(file.read_text()))
    code, _, err = transcribed(run, checkout, texts, "--out", ".")
    assert (code, err.splitlines()) == (
        1,
        ["error: nothing was written: these files differ; replace them with --force", "  Pulumi.corp.yaml"],
    )
    assert "fill in:" not in file.read_text()
    assert transcribed(run, checkout, texts, "--out", ".", "--force")[0] == 0
    assert "fill in:" in file.read_text()


def test_a_stack_file_with_secrets_is_never_replaced(checkout: Path, run: Run) -> None:
    texts = {"kubeadm.yaml": configuration()}
    assert transcribed(run, checkout, texts, "--out", ".")[0] == 0
    file = checkout / "Pulumi.corp.yaml"
    kept = file.read_text() + "  talos-stacks:machineSecrets: { secure: v1:abc }\nencryptionsalt: v1:def\n"
    file.write_text(kept)
    assert transcribed(run, checkout, texts, "--out", ".")[0] == 0 and file.read_text() == kept  # the same cluster
    kept = kept.replace("name: corp", "name: other", 1)
    file.write_text(kept)
    code, _, err = transcribed(run, checkout, texts, "--out", ".", "--force")
    assert code == 1 and "Pulumi.corp.yaml has more than the cluster" in err
    assert "would be lost: encryptionsalt, machineSecrets; write to another folder" in err
    assert file.read_text() == kept


def test_json_has_the_lists_and_the_files(checkout: Path, run: Run) -> None:
    texts = {"kubeadm.yaml": configuration(apiServer__extraArgs=arguments(oidc_ca_file="/a.crt", profiling="false"))}
    code, out, _ = transcribed(run, checkout, texts, "--output", "json")
    found = json.loads(out)
    assert code == 2 and found["files"] == {}
    assert found["refused"] == [
        {
            "check": "apiServer.oidc-ca-file",
            "file": "kubeadm.yaml",
            "line": None,
            "path": "apiServer.extraArgs.oidc-ca-file",
            "value": "/a.crt",
            "message": "/a.crt is a path of the machine, which Talos has not",
            "cure": "bring the file with machine.files below /var, and mount it, in a patch of your own; then waive"
            " this",
        }
    ]
    assert found["carried"][-1] == {
        "file": "kubeadm.yaml",
        "line": None,
        "path": "apiServer.extraArgs.profiling",
        "value": "false",
        "to": "cluster.apiServer.extraArgs.profiling",
    }
    code, out, _ = transcribed(run, checkout, texts, "--output", "json", "--waive", "apiServer.oidc-ca-file=old")
    assert code == 0 and json.loads(out)["waived"][0]["reason"] == "old"


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ((), "there is nothing to read: name files, or the cluster with --kubeconfig"),
        (("missing.yaml",), "missing.yaml is not there"),
        (("Pulumi.lab.yaml",), "one ClusterConfiguration is needed; there is: none"),
        (("--kubeconfig", "Pulumi.yaml"), "Pulumi.yaml has no CA and client certificate in it; take a copy of"),
        (("a", "--waive", "etcd"), "'etcd' has no reason: write it as NAME=REASON"),
        (("a", "--talos", "1.13"), "'1.13' is not a version: write it as v1.13.9"),
    ],
)
def test_what_cannot_be_read_is_an_error(given: tuple[str, ...], message: str, checkout: Path, run: Run) -> None:
    code, _, err = run("kubeadm", "transcribe", "--name", "corp", *given)
    assert code == 1 and message in err


def test_the_living_cluster_is_only_asked_and_gives_the_same_files(
    checkout: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[str] = []
    monkeypatch.setattr(reading, "_client", lambda _: _api(asked))
    policy = str(golden.CORP / "audit-policy.yaml")
    code, _, _ = run(
        *("kubeadm", "transcribe", policy, "--kubeconfig", "admin.conf", "--name", "corp"),
        *("--platform", "bare-metal", "--out", "."),
    )
    assert code == 0 and {each.partition(" ")[0] for each in asked} == {"GET"}
    for path, text in golden.made().items():
        if path.suffix != ".txt":
            assert (checkout / path.relative_to(golden.FOLDER)).read_text() == text


def _api(asked: list[str]) -> Client:
    """An API with the objects of the golden cluster, as it answers: what is in a list has no kind."""
    objects = [each for path in sorted(golden.CORP.rglob("*.yaml")) for each in golden.objects(path)]

    def listed(kind: str) -> httpx.Response:
        items = [
            {key: each[key] for key in ("metadata", "spec", "status") if key in each}
            for each in objects
            if each["kind"] == kind
        ]
        return httpx.Response(200, json={"kind": f"{kind}List", "items": items})

    def answer(request: httpx.Request) -> httpx.Response:
        asked.append(f"{request.method} {request.url.path}")
        match request.url.path.rpartition("/"):
            case "/api/v1", _, "nodes":
                return listed("Node")
            case "/api/v1/namespaces/kube-system", _, "pods":
                return listed("Pod")
            case "/api/v1/namespaces/kube-system/configmaps", _, name:
                found: list[Any] = [
                    each for each in objects if each["kind"] == "ConfigMap" and each["metadata"]["name"] == name
                ]
                return httpx.Response(200, json=found[0])
        return httpx.Response(404, json={"message": "not found"})

    client = Client("https://127.0.0.1:6443", httpx.create_ssl_context())
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(answer), base_url="https://127.0.0.1:6443")
    return client
