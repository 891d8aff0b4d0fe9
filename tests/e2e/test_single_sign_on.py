"""Single sign-on for the Talos API, with the real kube-apiserver, OpenID provider, kubectl and talosctl.

The tests run in order on one cluster with one node. In place of kubelogin, a script prints the provider's token.
"""

import base64
import json
import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from talos_stacks.engine.tools.shims import write_script
from talos_stacks.simulator.machine.kubernetes.arguments import LOG_ON_TALOS
from tests.e2e.support import oidc
from tests.e2e.support.rehearsal import Rehearsal
from tests.e2e.support.talosctl import TALOSCTL, talosctl
from tests.versions import INSTALLED_KUBERNETES
from tests.waiting import eventually
from tools.programs import find_program

KUBECTL = find_program("kubectl")
pytestmark = [
    pytest.mark.stack,
    pytest.mark.exhaustive,
    pytest.mark.skipif(not (TALOSCTL and KUBECTL), reason="needs talosctl and kubectl"),
    pytest.mark.xdist_group("kubernetes"),
]

NODE = "lab-controlplane-01"
PEOPLE = {"rita": ["developers"], "otto": ["developers", "on-call"], "nina": ["sales"]}
OIDC = {
    "issuer": oidc.ISSUER,
    "clientId": oidc.CLIENT,
    "usernameClaim": "email",
    "groupsClaim": "groups",
    "groupsPrefix": "sso:",
    "extraScopes": ["groups"],
}
OWN_AUDIT_POLICY = """\
apiVersion: v1alpha1
kind: KubeAuditPolicyConfig
configuration:
  apiVersion: audit.k8s.io/v1
  kind: Policy
  rules:
    - level: RequestResponse
      namespaces: [talos-access]
"""
"""Without the rule that ``talosAccess`` adds, this policy would log the content of the Secrets."""


@dataclass(frozen=True)
class Person:
    """A user's computer: a folder with a kubeconfig, the credential plugin and, after a login, a talosconfig."""

    lab: Rehearsal
    home: Path

    @property
    def talosconfig(self) -> Path:
        return self.home / "talosconfig"

    def run(self, *command: str) -> subprocess.CompletedProcess[str]:
        path = os.pathsep.join([str(self.home), str(Path(KUBECTL).parent), os.defpath])
        files = (f"KUBECONFIG={self.home / 'kubeconfig'}", f"TALOSCONFIG={self.talosconfig}")
        return self.lab.execute("env", f"PATH={path}", f"HOME={self.home}", *files, *command)

    def login(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.run(sys.executable, "-m", "talos_stacks.cli", "login", *arguments)

    def talosctl(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.run(TALOSCTL, *arguments)


@pytest.fixture(scope="module")
def provider(tmp_path_factory: pytest.TempPathFactory) -> oidc.Provider:
    return oidc.Provider(tmp_path_factory.mktemp("provider"))


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, provider: oidc.Provider, fast_clock: None) -> Iterator[Rehearsal]:
    lab = Rehearsal(tmp_path_factory.mktemp("cluster"))
    lab.topology["nodes"] = [lab.node(NODE)]
    lab.topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    lab.topology["apiServer"] = {"oidc": OIDC}
    lab.topology["talosAccess"] = {"developers": "os:reader", "on-call": "os:operator"}
    lab.patch("controlplane/70-audit.yaml", OWN_AUDIT_POLICY)
    lab.save()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_KUBERNETES", "real")
        patch.setenv("SSL_CERT_DIR", str(provider.folder))
        lab.start()
        try:
            with provider.running(lab, PEOPLE):
                lab.up()
                yield lab
        finally:
            lab.down()


@pytest.fixture(scope="module")
def people(tmp_path_factory: pytest.TempPathFactory, cluster: Rehearsal, provider: oidc.Provider) -> dict[str, Person]:
    kubeconfig = cluster.outputs()["oidcKubeconfig"]
    plugin = yaml.safe_load(kubeconfig)["users"][0]["user"]["exec"]
    people = {}
    for name, token in cluster.call(oidc.id_tokens, plugin["args"], list(PEOPLE), str(provider.ca)).items():
        home = tmp_path_factory.mktemp(name)
        credential = {"apiVersion": plugin["apiVersion"], "kind": "ExecCredential", "status": {"token": token}}
        (home / "credential.json").write_text(json.dumps(credential))
        write_script(home / "kubectl-oidc_login", ["sh", "-c", 'cat "$0"', str(home / "credential.json")])
        (home / "kubeconfig").write_text(kubeconfig)
        people[name] = Person(cluster, home)
    return people


def output_of(result: subprocess.CompletedProcess[str]) -> str:
    assert result.returncode == 0, result.stderr
    return result.stdout


def error_of(result: subprocess.CompletedProcess[str]) -> str:
    assert result.returncode != 0, result.stdout
    return result.stderr


def test_reader_can_read_but_not_reboot(cluster: Rehearsal, people: dict[str, Person]) -> None:
    rita, since = people["rita"], len(cluster.journal())
    assert output_of(rita.login()).startswith("os:reader of lab until ")
    assert rita.talosconfig.stat().st_mode & 0o777 == 0o600
    assert "kubelet" in output_of(rita.talosctl("service"))
    assert "PermissionDenied" in error_of(rita.talosctl("reboot", "--wait=false"))
    assert "Forbidden" in error_of(rita.run("kubectl", "get", "--raw=/api/v1/namespaces/talos-access/secrets/operator"))
    assert cluster.machines_with("reboot", since) == []


def test_person_in_no_group_gets_nothing(people: dict[str, Person]) -> None:
    nina = people["nina"]
    assert "nina@example.net is in no group that has a Talos role (groups: sso:sales)" in error_of(nina.login())
    assert not nina.talosconfig.exists()
    assert "Forbidden" in error_of(nina.run("kubectl", "get", "--raw=/api/v1/namespaces/talos-access/secrets/reader"))


def test_audit_log_names_the_person_but_not_the_content(cluster: Rehearsal, people: dict[str, Person]) -> None:
    earlier = talosctl(cluster, NODE, "read", LOG_ON_TALOS).splitlines()
    earlier_requests = {json.loads(line)["auditID"] for line in earlier}
    output_of(people["rita"].login())
    error_of(people["rita"].run("kubectl", "get", "--raw=/api/v1/namespaces/talos-access/secrets/operator"))
    error_of(people["nina"].run("kubectl", "get", "--raw=/api/v1/namespaces/talos-access/secrets/reader"))
    log = talosctl(cluster, NODE, "read", LOG_ON_TALOS)
    events = [event for event in map(json.loads, log.splitlines()) if event["stage"] == "ResponseComplete"]
    secrets = [event for event in events if event.get("objectRef", {}).get("resource") == "secrets"]
    assert [
        (event["user"]["username"], event["objectRef"]["name"], event["responseStatus"]["code"])
        for event in secrets
        if event["user"]["username"].endswith("@example.net") and event["auditID"] not in earlier_requests
    ] == [
        ("rita@example.net", "reader", 200),
        ("rita@example.net", "operator", 403),
        ("nina@example.net", "reader", 403),
    ]
    assert not any({"requestObject", "responseObject"} & event.keys() for event in secrets)
    assert base64.b64encode(b"context: default\nc").decode() not in log  # the start of every such Secret
    assert any(event.get("responseObject", {}).get("kind") == "ConfigMap" for event in events), "the own rule applies"


def test_login_works_after_the_talos_ca_is_rotated(cluster: Rehearsal, people: dict[str, Person]) -> None:
    rita = people["rita"]
    output_of(rita.login())
    cluster.topology["secrets"] = {"rotations": {"talos": 1}}
    cluster.save()
    cluster.up()
    assert "certificate" in error_of(rita.talosctl("service"))
    output_of(rita.login())
    assert "kubelet" in output_of(rita.talosctl("service"))


def test_removed_group_can_no_longer_log_in(cluster: Rehearsal, people: dict[str, Person]) -> None:
    rita = people["rita"]
    output_of(rita.login())
    del cluster.topology["talosAccess"]["developers"]
    cluster.save()
    cluster.up()
    assert "rita@example.net is in no group that has" in error_of(rita.login())
    assert "kubelet" in output_of(rita.talosctl("service")), "a certificate cannot be revoked, as the manual says"


def test_operator_can_reboot_but_not_read_the_keys(cluster: Rehearsal, people: dict[str, Person]) -> None:
    otto, since = people["otto"], len(cluster.journal())
    assert output_of(otto.login()).startswith("os:operator of lab until ")
    assert "PermissionDenied" in error_of(otto.talosctl("get", "machineconfig"))
    cluster.fault(NODE, "never-back")  # Nothing follows, so save the CPU of a second start.
    output_of(otto.talosctl("reboot", "--wait=false"))
    eventually(lambda: cluster.machines_with("reboot", since) == [NODE], what="the reboot")
