"""What the program registers and exports for the stack key talosAccess."""

import base64
from typing import Any

import pulumi
import pytest
import yaml
from talos_stacks.components.stack import assemble

from talos_stacks.lifecycle.talos_access.spec import failures
from talos_stacks.topology import load
from talos_stacks.topology.port_forwards import permanent_forward
from tests.components.mocked import Mocks, plain, run_program
from tests.machineconfig.single_sign_on import OIDC, SSO
from tests.machineconfig.stacks import BARE_METAL, raw
from tests.topology.stacks import valid

RESOURCE = ("TalosAccess", "talos-access")


def deploy(**changes: Any) -> tuple[Mocks, dict[str, Any]]:
    """Preview a cluster, and return the monitor and the stack outputs that are not secret."""
    public: dict[str, Any] = {}

    async def program() -> None:
        for name, output in (await assemble(pulumi.Config())).items():
            value = await output.future()
            if not await output.is_secret():
                public[name] = value

    return run_program(program, config={"talos-stacks:cluster": raw(**BARE_METAL | changes)}, preview=True), public


def test_oidc_alone_adds_no_resource_and_no_output() -> None:
    monitor, public = deploy(apiServer__oidc=OIDC)
    assert RESOURCE not in monitor.registered and set(public) == {"endpoint", "nodes", "publicKubeconfig"}


def test_resource_gets_prefixed_groups_and_the_talosconfig_addresses() -> None:
    monitor, _ = deploy(**SSO)
    inputs = plain(monitor.registered[RESOURCE])
    assert list(failures(inputs)) == []
    assert inputs["groups"] == {"os:operator": ["sso:on-call"], "os:reader": ["sso:developers"]}
    assert (inputs["endpoints"], inputs["nodes"]) == (["192.168.1.121"], ["192.168.1.121", "192.168.1.122"])
    assert inputs["waits"] is True
    assert monitor.requests[RESOURCE].deletedWith.endswith("Manifests::manifests")
    assert any(urn.endswith("::talos-access") for urn in monitor.requests["Kubeconfig", "kubeconfig"].dependencies)


def test_staged_rollout_does_not_wait_for_the_secrets() -> None:
    monitor, public = deploy(talosAccess={"a": "os:reader"}, rollout={"applyMode": "staged"})
    assert monitor.registered[RESOURCE]["waits"] is False and "oidcKubeconfig" not in public


def test_oidc_kubeconfig_has_the_ca_and_no_secret() -> None:
    oidc = OIDC | {"usernameClaim": "email", "extraScopes": ["groups", "email"]}
    config = yaml.safe_load(deploy(**SSO | {"apiServer__oidc": oidc})[1]["oidcKubeconfig"])
    (cluster,), (user,) = config["clusters"], config["users"]
    assert config["current-context"] == "oidc@homelab" and cluster["cluster"]["server"] == "https://192.168.1.120:6443"
    certificate = base64.b64decode(cluster["cluster"]["certificate-authority-data"]).decode()
    assert certificate.startswith("-----BEGIN CERTIFICATE-----") and certificate.count("BEGIN") == 1
    assert list(user["user"]) == ["exec"]
    assert user["user"]["exec"]["args"] == [
        "oidc-login",
        "get-token",
        "--oidc-issuer-url=https://login.example.net",
        "--oidc-client-id=k8s",
        "--oidc-extra-scope=email",
        "--oidc-extra-scope=groups",
    ]


@pytest.mark.parametrize(("mode", "expected"), [(True, "203.0.113.10:40005"), ("during-up", None), (False, None)])
def test_people_get_only_gateway_ports_that_stay_open(mode: bool | str, expected: str | None) -> None:
    ports = {"talosApi": {"open": mode}, "kubernetesApi": {"open": False}}
    topology = load(valid("scaleway-every-key", lambda raw: raw["platform"].update(ports)))
    assert permanent_forward(topology, "k8s.example.net", 6443) == expected
