"""Following the advice for a moved field gives a valid config in which the setting has its old meaning."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig import Patch, make_plan
from talos_stacks.machineconfig.checks.contract_format import check_contract_format
from talos_stacks.machineconfig.checks.format_hints import CONFLICTING, REMOVED, REPLACED
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machineconfig.templates.context import NodeFacts
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.checks.cross_document import conflicting_fields
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.machinery.structure import V1ALPHA1, Struct
from talos_stacks.machinery.values import get
from tests.machineconfig.stacks import BARE_METAL, IN_FIELDS, TALOS_NETWORK, errors_and_warnings, raw, stack, write
from tests.versions import CONTRACT_1_14, CONTRACT_1_15, KUBERNETES, TALOS

STACK = {**BARE_METAL, **TALOS_NETWORK, "nodes": BARE_METAL["nodes"][:1], "versions": CONTRACT_1_15}
STACK["allowSchedulingOnControlPlanes"] = False
NODE = STACK["nodes"][0]
TOPOLOGY = stack(**STACK)
SELECTOR = NodeFacts(TOPOLOGY, TOPOLOGY.nodes[0]).install_expression
CA = placeholder_bundle().k8s_aggregator.crt
PAIR = {"crt": encode_pem(CA)}
WEBHOOK = {"timeout": "3s", "failurePolicy": "NoOpinion", "connectionInfo": {"type": "InClusterConfig"}}
ISSUER = {"issuer": {"url": "https://example.net", "audiences": ["a"]}}
COMPONENT = {"env": {"A": "b"}, "extraArgs": {"v": "2"}, "resources": {"requests": {"cpu": "1"}}}
IMAGES = {"apiServer": "apiserver", "controllerManager": "controller-manager", "scheduler": "scheduler"}


def document(kind: str, **values: Any) -> dict[str, Any]:
    return {"apiVersion": "v1alpha1", "kind": kind, **values}


KEPT: list[tuple[str, Any]] = [
    *((f"cluster.{name}.{key}", value) for name in IMAGES for key, value in COMPONENT.items()),
    *((f"cluster.{name}.image", f"example.net/kube-{image}:{KUBERNETES}") for name, image in IMAGES.items()),
    *((field, value) for field in ("cluster.coreDNS.disabled", "cluster.proxy.disabled") for value in (True, False)),
    *(("cluster.network.cni.name", name) for name in ("none", "flannel")),
    *((f"machine.node{name}", {"example.net/a": "b"}) for name in ("Labels", "Annotations")),
    ("cluster.allowSchedulingOnControlPlanes", True),
    (
        "cluster.apiServer.auditPolicy",
        {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "None"}]},
    ),
    ("cluster.apiServer.certSANs", ["api.example.net"]),
    ("cluster.clusterName", "other"),
    ("cluster.controlPlane.endpoint", "https://k8s.example.net:6443"),
    ("cluster.controlPlane.localAPIServerPort", 6443),
    ("cluster.coreDNS.image", "example.net/coredns:v1.12.0"),
    ("cluster.discovery.enabled", True),
    ("cluster.discovery.enabled", False),
    ("cluster.etcd.advertisedSubnets", ["!192.168.1.7/32"]),
    ("cluster.etcd.extraArgs", {"election-timeout": "2000"}),
    ("cluster.etcd.image", "example.net/etcd:v3.7.5"),
    ("cluster.etcd.listenSubnets", ["192.168.1.121/32"]),
    ("cluster.network.dnsDomain", "example.internal"),
    ("cluster.network.podSubnets", ["10.20.0.0/16"]),
    ("cluster.network.serviceSubnets", ["10.30.0.0/16"]),
    ("cluster.proxy.image", f"example.net/kube-proxy:{KUBERNETES}"),
    ("cluster.proxy.mode", "nftables"),
    ("cluster.scheduler.config", {"percentageOfNodesToScore": 50}),
    ("machine.features.hostDNS", {"enabled": True, "forwardKubeDNSToHost": False}),
    ("machine.features.kubePrism.enabled", True),
    ("machine.features.kubePrism.enabled", False),
    ("machine.features.kubePrism.port", 7446),
    ("machine.kubelet.clusterDNS", ["169.254.2.53"]),
    ("machine.kubelet.extraArgs", {"v": "2"}),
    ("machine.kubelet.extraConfig", {"maxPods": 120}),
    ("machine.kubelet.image", f"example.net/kubelet:{KUBERNETES}"),
    ("machine.kubelet.nodeIP", {"validSubnets": ["!192.168.1.7/32"]}),
    ("machine.kubelet.registerWithFQDN", True),
    ("machine.kubelet.skipNodeRegistration", True),
    ("machine.nodeTaints", {"example.net/a": "b:NoSchedule"}),
]
"""Values that the new config has again when its documents are read as fields."""
CONVERTED: list[tuple[str, Any, dict[str, Any]]] = [
    ("cluster.allowSchedulingOnMasters", True, {"cluster": {"allowSchedulingOnControlPlanes": True}}),
    ("cluster.discovery.registries.service.disabled", True, {"cluster": {"discovery": {"enabled": False}}}),
    (
        "cluster.discovery.registries.service.endpoint",
        "https://example.net/",
        document("DiscoveryServiceConfig", name="default", endpoint="https://example.net/"),
    ),
    ("cluster.network.cni.flannel.extraArgs", ["-v=2"], document("KubeFlannelCNIConfig", extraArgs=["-v=2"])),
    (
        "cluster.network.cni.flannel.kubeNetworkPoliciesEnabled",
        True,
        document("KubeFlannelCNIConfig", kubeNetworkPoliciesEnabled=True),
    ),
    ("cluster.network.cni.name", "custom", {"cluster": {"network": {"cni": {"name": "none"}}}}),
    ("machine.controlPlane.controllerManager.disabled", True, document("KubeControllerManagerConfig", enabled=False)),
    ("machine.controlPlane.scheduler.disabled", True, document("KubeSchedulerConfig", enabled=False)),
    (
        "machine.kubelet.credentialProviderConfig",
        {"providers": [{"name": "a"}]},
        document("KubeCredentialProviderConfig", configuration={"providers": [{"name": "a"}]}),
    ),
    (
        "machine.kubelet.defaultRuntimeSeccompProfileEnabled",
        False,
        document("KubeletConfig", defaultRuntimeSeccompProfileEnabled=False),
    ),
    ("machine.network.disableSearchDomain", True, document("ResolverConfig", searchDomains={"disableDefault": True})),
    ("machine.network.nameservers", ["10.0.0.2"], document("ResolverConfig", nameservers=[{"address": "10.0.0.2"}])),
    (
        "machine.network.searchDomains",
        ["a.example"],
        document("ResolverConfig", searchDomains={"domains": ["a.example"]}),
    ),
]
"""Values with what the new config must have instead."""
REWRITTEN: list[tuple[str, Any, list[dict[str, Any]], dict[str, Any]]] = [
    ("cluster.acceptedCAs", [PAIR], [document("KubeAPIServerCAConfig", acceptedCAs=[CA])], {}),
    ("cluster.apiServer.admissionControl", [{"name": "A"}], [document("KubeAdmissionControlConfig", name="A")], {}),
    (
        "cluster.apiServer.authorizationConfig",
        [{"name": "a", "type": "Webhook", "webhook": WEBHOOK}],
        [document("KubeAuthorizerConfig", name="a", type="Webhook", webhook=WEBHOOK)],
        {},
    ),
    (
        "cluster.apiServer.extraArgs",
        {"oidc-issuer-url": "https://example.net", "oidc-client-id": "a", "v": "2"},
        [
            document("KubeAPIServerConfig", extraArgs={"v": "2"}),
        ],
        {"apiServer__oidc": {"issuer": "https://example.net", "clientId": "a"}},
    ),
    (
        "cluster.apiServer.extraArgs",
        {"oidc-issuer-url": "https://example.net", "anonymous-auth": "true"},
        [document("KubeAuthenticationConfig", configuration={"anonymous": {"enabled": True}, "jwt": [ISSUER]})],
        {},
    ),
    (
        "cluster.controllerManager.extraArgs",
        {"node-cidr-mask-size": "23"},
        [document("KubeNetworkConfig", nodeCIDRMaskSizeIPv4=23)],
        {},
    ),
    (
        "cluster.etcd.subnet",
        "192.168.1.121/32",
        [document("EtcdMemberConfig", advertisedSubnets=["192.168.1.121/32"])],
        {},
    ),
    (
        "cluster.network.cni.urls",
        ["https://example.net/a"],
        [document("KubeExternalManifestConfig", name="a", url="https://example.net/a")],
        {},
    ),
    (
        "cluster.proxy.extraArgs",
        {"metrics-bind-address": "0.0.0.0:10249"},
        [document("KubeProxyConfig", config={"metricsBindAddress": "0.0.0.0:10249"})],
        {},
    ),
    ("machine.install.disk", "/dev/disk/by-id/a", [], {"nodes": [{**NODE, "installDisk": "/dev/disk/by-id/a"}]}),
    ("machine.install.diskSelector", {"serial": "S2"}, [], {"nodes": [{**NODE, "installDisk": {"serial": "S2"}}]}),
    ("machine.install.extensions", [{"image": "a"}], [], {"images": {"default": {"extensions": ["siderolabs/zfs"]}}}),
    ("machine.install.image", f"example.net/a:{TALOS}", [], {"images": {"default": {"installer": "example.net/a"}}}),
    (
        "machine.install.wipe",
        True,
        [document("UnattendedInstallConfig", provisioning={"wipe": True, "diskSelector": {"match": SELECTOR}})],
        {},
    ),
    (
        "machine.network.interfaces",
        [{"deviceSelector": {"driver": "igb"}, "vlans": [{"vlanId": 7, "dhcp": True, "dhcpOptions": {"ipv6": True}}]}],
        [
            document("LinkAliasConfig", name="net1", selector={"match": 'link.driver == "igb"'}),
            document("LinkConfig", name="net1"),
            document("VLANConfig", name="net1.7", parent="net1", vlanID=7),
            document("DHCPv4Config", name="net1.7"),
            document("DHCPv6Config", name="net1.7"),
        ],
        {},
    ),
]
"""Values that have another shape, with the documents and the stack keys that the advice leads to."""
DROPPED: list[tuple[str, Any]] = [
    *((f"cluster.{name}.extraVolumes", [{"hostPath": "/var/a", "mountPath": "/a"}]) for name in IMAGES),
    *((f"cluster.{name}", "YQ==") for name in ("id", "secret", "secretboxEncryptionSecret", "aescbcEncryptionSecret")),
    *((f"cluster.{name}", PAIR) for name in ("ca", "aggregatorCA", "etcd.ca")),
    *((f"machine.install.{name}", True) for name in ("bootloader", "grubUseUKICmdline", "legacyBIOSSupport")),
    ("cluster.apiServer.disablePodSecurityPolicy", True),
    ("cluster.discovery.registries.kubernetes", {"disabled": True}),
    ("cluster.serviceAccount.key", "YQ=="),
    ("machine.kubelet.disableManifestsDirectory", True),
    ("machine.kubelet.extraMounts", [{"source": "/var/mnt/a", "destination": "/var/mnt/a"}]),
]
"""Values that cannot be kept."""


def nested(path: str, value: Any) -> dict[str, Any]:
    key, _, rest = path.partition(".")
    return {key: nested(rest, value) if rest else value}


def advice(patch: dict[str, Any], layer: str = "controlplane", **changes: Any) -> str:
    topology = stack(**STACK | changes) if changes else TOPOLOGY
    patches = [Patch(f"{layer}/70-x.yaml", json.dumps(patch))]
    (finding,) = check_contract_format(NodePatches(topology, topology.nodes[0], patches))
    return finding.hint


def follow(hint: str, value: Any) -> tuple[list[dict[str, Any]], dict[str, Any]]:
    """Return the documents and the stack keys that a hint asks for."""
    if match := re.fullmatch(r"remove it, and set ([\w.]+)(?:: (\w+))? in the stack file", hint):
        return [], {match[1].replace(".", "__"): literal(match[2], value)}
    if match := re.fullmatch(r"use ([\w.]+)(?:: (\w+))?(?: in an? (\w+)(?: named (\w+))?)?", hint):
        values = nested(match[1], literal(match[2], value)) | ({"name": match[4]} if match[4] else {})
        return [document(match[3], **values) if match[3] else values], {}
    deletion = re.fullmatch(r"remove it(?:, and delete the (\w+) with \$patch: delete)?", hint)
    assert deletion, hint
    return [document(deletion[1], **{"$patch": "delete"})] if deletion[1] else [], {}


def config_of(folder: Path, documents: list[dict[str, Any]], **changes: Any) -> Configuration:
    """Return the config of a stack with one patch for each document. It must pass all checks."""
    files = {f"controlplane/70-x{index:03}.yaml": json.dumps(values) for index, values in enumerate(documents)}
    plan = make_plan(raw(**STACK | changes), patches=write(folder, files))
    final = build_shared_config(plan.topology, plan.topology.nodes[0], plan.patches["cp1"])
    assert isinstance(final, FinalConfig)
    return final.configuration


def literal(word: str | None, default: Any) -> Any:
    return default if word is None else {"true": True, "false": False}.get(word, word)


def contains(actual: Any, expected: Any) -> bool:
    if isinstance(expected, dict):
        return all(contains(get(actual, key), value) for key, value in expected.items())
    if isinstance(expected, list):
        return all(item in (actual or ()) for item in expected)
    return bool(actual == expected or (actual is None and expected is False))


def has(config: Configuration, expected: dict[str, Any]) -> bool:
    if "kind" not in expected:
        return contains(config.fields, expected)
    values = {key: value for key, value in expected.items() if key not in ("apiVersion", "kind")}
    return any(contains(found.values, values) for found in config.of_kind(expected["kind"]))


def field_of(value: object) -> str:
    return value if isinstance(value, str) and value.startswith(("machine.", "cluster.")) else ""


def test_followed_advice_keeps_the_setting(tmp_path):
    """Advice that only adds a value to a document is followed together, because a stack takes long to check."""
    stacks: dict[str, list[Any]] = {}
    for field, value, expected in (*((*case, nested(*case)) for case in KEPT), *CONVERTED):
        hint = advice(nested(field, value))
        documents, keys = follow(hint, value)
        is_separate = re.search("cni: none|: false|delete", hint)
        stacks.setdefault(hint if is_separate else "", []).append((documents, keys, expected))
    for index, cases in enumerate(stacks.values()):
        keys = {key: value for case in cases for key, value in case[1].items()}
        config = config_of(tmp_path / str(index), [values for case in cases for values in case[0]], **keys)
        assert [expected for *_, expected in cases if not has(config, expected)] == []


@pytest.mark.parametrize(("field", "value", "documents", "keys"), REWRITTEN, ids=field_of)
def test_advice_names_everything_that_replaces_a_reshaped_value(tmp_path, field, value, documents, keys):
    hint = advice(nested(field, value))
    assert set(re.findall(r"\b[A-Z]\w+Config\b", hint)) == {values["kind"] for values in documents}
    assert ("in the stack file" in hint) == bool(keys)
    config = config_of(tmp_path, documents, **keys)
    assert all(has(config, values) for values in documents)


@pytest.mark.parametrize(("field", "value"), DROPPED, ids=field_of)
def test_field_without_replacement_is_to_be_removed(field, value):
    assert advice(nested(field, value)).startswith("remove it")


def test_every_advice_is_followed():
    followed = {case[0] for case in (*KEPT, *CONVERTED, *REWRITTEN, *DROPPED)}
    assert followed == {".".join(field) for field in (*REPLACED, *REMOVED, *CONFLICTING)}


def leaves(kind: object, path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    if not isinstance(kind, Struct):
        yield path
        return
    for field in kind.fields:
        yield from leaves(field.type, (*path, field.name))


def test_every_field_that_conflicts_with_a_generated_document_has_advice(tmp_path):
    conflicts = {field for found in config_of(tmp_path, []).documents for field in conflicting_fields(found.kind)}
    advised = {*REPLACED, *REMOVED, *CONFLICTING}
    missing = {
        path[-1]
        for path in leaves(V1ALPHA1)
        if (prefixes := {path[:length] for length in range(len(path) + 1)}) & conflicts and not prefixes & advised
    }
    assert missing == {"extraKernelArgs", "hostname", "stableHostname"}  # these conflict from contract v1.12 on


def test_document_that_workers_reject_is_sent_to_the_control_plane_layer():
    hint = advice(nested("cluster.scheduler.env", {"A": "b"}), "all")
    assert hint == "use env in a KubeSchedulerConfig (in a patch in controlplane/)"


def test_etcd_keeps_its_fields_up_to_contract_v1_14():
    topology = stack(**STACK | {"versions": {**CONTRACT_1_14, "talos": CONTRACT_1_15["talos"]}})

    def findings(patch):
        patches = [Patch("controlplane/70-x.yaml", json.dumps(patch))]
        return [
            f"{one.message}; {one.hint}"
            for one in check_contract_format(NodePatches(topology, topology.nodes[0], patches))
        ]

    assert findings(nested("cluster.etcd.extraArgs", {"a": "b"})) == []
    assert findings(document("SeccompProfileConfig", name="a", profile={"defaultAction": "SCMP_ACT_LOG"})) == []
    assert findings(document("EtcdMemberConfig", extraArgs={"a": "b"})) == [
        "EtcdMemberConfig cannot be used with contract v1.14; use cluster.etcd.extraArgs"
    ]


def test_etcd_field_is_one_error_that_does_not_ask_for_the_ca(tmp_path):
    files = {"controlplane/70-x.yaml": "cluster: {etcd: {extraArgs: {election-timeout: '2000'}}}"}
    (error,), _ = errors_and_warnings(tmp_path, files, **STACK)
    assert error.endswith("in contract v1.15; use extraArgs in an EtcdMemberConfig [form-of-contract]")


def test_deleted_member_document_is_rejected_because_it_turns_etcd_off(tmp_path):
    files = {"controlplane/70-x.yaml": json.dumps(document("EtcdMemberConfig", **{"$patch": "delete"}))}
    errors, _ = errors_and_warnings(tmp_path, files, **STACK)
    assert "has no EtcdMemberConfig, so etcd does not run on the node" in errors[0]


def test_field_is_allowed_if_the_conflicting_part_of_its_document_is_deleted(tmp_path):
    patches = [
        document("ResolverConfig", hostDNS={"$patch": "delete"}),
        nested("machine.features.hostDNS.enabled", True),
    ]
    assert has(config_of(tmp_path, patches), patches[1])


@pytest.mark.parametrize(
    ("kind", "key", "value", "expected"),
    [
        ("KubeCoreDNSConfig", "enabled", False, nested("cluster.coreDNS.disabled", True)),
        ("KubeProxyConfig", "enabled", False, nested("cluster.proxy.disabled", True)),
        ("KubeFlannelCNIConfig", "backendType", "vxlan", nested("cluster.network.cni.name", "flannel")),
        ("KubeNetworkConfig", "dnsDomain", "a.internal", nested("cluster.network.dnsDomain", "a.internal")),
        ("KubeletConfig", "config", {"maxPods": 120}, nested("machine.kubelet.extraConfig.maxPods", 120)),
        (
            "DiscoveryServiceConfig",
            "endpoint",
            "https://example.net/",
            nested("cluster.discovery.registries.service.endpoint", "https://example.net/"),
        ),
    ],
)
def test_followed_advice_for_an_older_contract_keeps_the_setting(tmp_path, kind, key, value, expected):
    versions = IN_FIELDS
    named = {"name": "default"} if kind == "DiscoveryServiceConfig" else {}
    hint = advice(document(kind, **named, **{key: value}), versions=versions)
    documents, keys = follow(hint, value)
    assert has(config_of(tmp_path, documents, versions=versions, **keys), expected)


def test_kubelet_mount_outside_the_user_volumes_is_not_called_unnecessary() -> None:
    def mounting(*paths: str) -> str:
        return advice(nested("machine.kubelet.extraMounts", [{"source": it, "destination": it} for it in paths]))

    assert "already sees" in mounting("/var/mnt/a")
    assert "kubelet-document" in mounting("/var/mnt/a", "/var/local") and "already sees" not in mounting("/var/local")
