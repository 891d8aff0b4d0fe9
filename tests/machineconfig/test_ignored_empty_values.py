"""Empty or zero values that Talos's merge ignores, leaving the earlier value in place."""

from pathlib import Path
from typing import Any

import pytest

from tests.machineconfig.queries import document, one_line
from tests.machineconfig.stacks import IN_FIELDS, errors_and_warnings

pytestmark = pytest.mark.slow

FLANNEL: dict[str, Any] = {"network__cni": "flannel"}
ACTION = "apiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\ningress: %s\n"
RULES = (
    "apiVersion: v1alpha1\nkind: NetworkRuleConfig\nname: api\nportSelector: {ports: [50000], protocol: tcp}\n"
    "ingress: [{subnet: 0.0.0.0/0}]\n"
)
PROXY = one_line("KubeProxyConfig", "mode: %s")
KUBELET = one_line("KubeletConfig", "config: {%s}")
LINK = one_line("LinkConfig", "name: eth1, mtu: %s")
NIC = "machine: {network: {interfaces: [{interface: eth1, mtu: %s, vlans: [{vlanId: 5, mtu: %s}]}]}}\n"


@pytest.mark.parametrize(
    ("earlier", "later", "message"),
    [
        (
            PROXY % "nftables",
            PROXY % "''",
            'KubeProxyConfig:mode: "" does not unset the value',
        ),
        (
            PROXY % "nftables",
            PROXY % "",
            "KubeProxyConfig:mode: an empty value does not unset the value",
        ),
        ("machine: {env: {A: b}}", "machine: {env: {A: ''}}", 'machine.env.A: "" does not unset the value'),
        ("machine: {env: {A: b}}", "machine: {env: {}}", "machine.env: an empty map does not unset the value"),
        (
            "machine: {certSANs: [a.example.net]}",
            "machine: {certSANs: []}",
            "machine.certSANs: an empty list does not unset the value",
        ),
        (
            KUBELET % "maxPods: 9",
            KUBELET % "maxPods: 0",
            "KubeletConfig:config.maxPods: 0 does not unset the value",
        ),
        (LINK % 9000, LINK % 0, "LinkConfig/eth1:mtu: 0 does not unset the value"),
    ],
)
def test_zero_value_over_an_earlier_value_is_rejected(earlier: str, later: str, message: str, tmp_path: Path) -> None:
    files = {"controlplane/70-a.yaml": f"{earlier}\n", "node/cp1/70-b.yaml": f"{later}\n"}
    (line,), _ = errors_and_warnings(tmp_path, files, **FLANNEL)
    assert line.startswith(f"patches/node/cp1/70-b.yaml:1 (cp1): {message} from patches/")
    assert line.endswith("[empty-unsets-nothing]")


@pytest.mark.parametrize(("mtus", "path"), [((0, 9000), "mtu"), ((9000, 0), "vlans[0].mtu")])
def test_zero_value_in_a_merged_list_entry_is_rejected(mtus: tuple[int, int], path: str, tmp_path: Path) -> None:
    files = {"controlplane/70-a.yaml": NIC % (9000, 9000), "node/cp1/70-b.yaml": NIC % mtus}
    (line,), _ = errors_and_warnings(tmp_path, files, versions=IN_FIELDS)
    assert f"machine.network.interfaces[1].{path}: 0 does not unset the value from patches/controlplane/" in line


def test_enum_zero_value_is_rejected(tmp_path: Path) -> None:
    files = {"all/70-a.yaml": ACTION % "block" + "---\n" + RULES, "node/cp1/70-b.yaml": ACTION % "accept"}
    lines = errors_and_warnings(tmp_path, files)[0]
    assert (
        "patches/node/cp1/70-b.yaml:3 (cp1): NetworkDefaultActionConfig:ingress: accept does not unset the value from"
        " patches/all/70-a.yaml:3; delete it with {$patch: delete} [empty-unsets-nothing]"
    ) in lines


def test_key_without_a_value_is_rejected_in_block_style(tmp_path: Path) -> None:
    files = {
        "controlplane/70-a.yaml": PROXY % "nftables",
        "controlplane/71-b.yaml": document("KubeProxyConfig", "mode: # as Talos has it\nenabled: true"),
    }
    (line,), _ = errors_and_warnings(tmp_path, files, **FLANNEL)
    assert line.startswith(
        "patches/controlplane/71-b.yaml:4 (cp1): KubeProxyConfig:mode: an empty value does not unset the value"
    )


def test_generated_value_counts_as_an_earlier_value(tmp_path: Path) -> None:
    text = one_line("KubeAdmissionControlConfig", "name: PodSecurity, configuration: {exemptions: {namespaces: []}}")
    (line,), _ = errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": text})
    assert "exemptions.namespaces: an empty list does not unset the value from the generated base config" in line


def test_hint_for_a_generated_list_entry_deletes_the_list(tmp_path: Path) -> None:
    entry = "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {exemptions: {%s}}}]}}\n"
    (line,), _ = errors_and_warnings(tmp_path, {"controlplane/70-a.yaml": entry % "namespaces: []"}, versions=IN_FIELDS)
    hint = (
        "remove it, or delete cluster.apiServer.admissionControl with {$patch: delete}, which drops all its generated"
        " entries, and set them in full in a later patch"
    )
    assert f"an empty list does not unset the value from the generated base config; {hint} [" in line
    deleted = "cluster: {apiServer: {admissionControl: {$patch: delete}}}\n"
    files = {"controlplane/70-a.yaml": deleted, "controlplane/71-b.yaml": entry % "namespaces: [], usernames: [a]"}
    assert errors_and_warnings(tmp_path, files, versions=IN_FIELDS) == ((), ())


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        ("", PROXY % "''"),
        ("machine: {files: []}", "machine: {env: {A: ''}, sysctls: {}}"),
        ("machine: {features: {diskQuotaSupport: true}}", "machine: {features: {diskQuotaSupport: false}}"),
        (PROXY % "''", PROXY % "nftables"),
        ("", "machine: {}"),
        ("", "machine: {network: {}, features: {}}\n---\n" + one_line("KubeNodeConfig", "nodeIP: {}")),
        ("", "machine:\n  network:\n    # nameservers:\n  sysctls:"),
        ("", "machine: {registries: {mirrors: {docker.io: {}}}}"),
        ("machine: {env: {A: b}}", "machine: {env: {A: {$patch: delete}}}"),
        (
            one_line("KubeAPIServerConfig", "extraArgs: {vmodule: a=1}"),
            one_line("KubeAPIServerConfig", "extraArgs: {vmodule: ''}"),
        ),
        (
            KUBELET % "failSwapOn: true",
            KUBELET % "failSwapOn: false",
        ),
    ],
)
def test_effective_or_harmless_zero_value_passes(earlier: str, later: str, tmp_path: Path) -> None:
    files = {"controlplane/70-a.yaml": f"{earlier}\n", "node/cp1/70-b.yaml": f"{later}\n"}
    files = {name: text for name, text in files.items() if text.strip()}
    assert errors_and_warnings(tmp_path, files, **FLANNEL) == ((), ())


def test_zero_value_overridden_by_a_later_patch_passes(tmp_path: Path) -> None:
    files = {
        "all/70-a.yaml": "machine: {env: {A: b}}\n",
        "controlplane/70-b.yaml": "machine: {env: {A: ''}}\n",
        "node/cp1/70-c.yaml": "machine: {env: {A: c}}\n",
    }
    assert errors_and_warnings(tmp_path, files) == ((), ())
