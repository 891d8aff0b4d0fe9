"""Example clusters to import, each defined as patches on the output of `talosctl gen config`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache

from talos_stacks.machinery import Bundle, GenerateArgs, generate_configuration, generate_secrets
from tests.documents import document
from tests.versions import CONTRACT, KUBERNETES, TALOS

DISK = "machine: {install: {diskSelector: {serial: S1}}}"
_DELETE = {"$patch": "delete"}
_FACTORY = "factory.talos.dev/metal-installer"
PLAIN = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"
"""The schematic of an image without extensions."""
STATIC = """
machine:
  network:
    interfaces:
      - {{interface: eth0, addresses: [{address}/24], routes: [{{network: 0.0.0.0/0, gateway: 10.1.0.1}}]{more}}}
"""
NAME = """
apiVersion: v1alpha1
kind: HostnameConfig
auto: "off"
hostname: {name}
"""
LINK = """
apiVersion: v1alpha1
kind: LinkConfig
name: eth0
addresses: [{{address: {address}/24}}]
routes: [{{gateway: 10.1.0.1}}]
{vip}
"""

MANIFEST = '{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {b: "{{ c }}"}}'


@dataclass(frozen=True)
class ExampleCluster:
    """Two control plane nodes and a worker. ``own`` holds per-node patches that use {name} and {address}.

    On a control plane node, {vip} is a further document with the VIP, and {more} the same as keys of an interface.
    """

    own: Sequence[str] = (LINK, NAME)
    all: Sequence[str] = ()
    controlplane: Sequence[str] = ()
    worker: Sequence[str] = ()
    contract: str = CONTRACT
    image: str = f"{_FACTORY}/{PLAIN}:{TALOS}"
    kubernetes: str = KUBERNETES
    waived: frozenset[str] = frozenset()
    """The checks that the import is expected to waive."""
    secrets: Mapping[str, str] = field(default_factory=dict)
    """The values that must not appear in any generated file."""


@dataclass(frozen=True)
class OlderCluster(ExampleCluster):
    """A cluster that was created with contract v1.13, and has its settings in v1alpha1 fields."""

    own: Sequence[str] = (STATIC, NAME)
    contract: str = "v1.13"
    image: str = f"{_FACTORY}/{PLAIN}:v1.13.9"
    kubernetes: str = "v1.33.1"


VIP = ", vip: {ip: 10.1.0.10}"
MACHINES = {"cp-1": ("10.1.0.11", VIP), "cp-2": ("10.1.0.12", VIP), "worker-1": ("10.1.0.21", "")}
EXAMPLES: Mapping[str, ExampleCluster] = {
    "addresses_and_a_vip": ExampleCluster(),
    "addresses_and_a_vip_in_fields": OlderCluster(),
    "control_planes_without_default_label": OlderCluster(
        controlplane=(
            """
            machine:
              nodeLabels:
                node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}
                example.net/empty: ""
            """,
        ),
    ),
    "installer_from_ghcr": OlderCluster(image="ghcr.io/siderolabs/installer:v1.13.9"),
    "legacy_installer_name": OlderCluster(image=f"factory.talos.dev/installer/{PLAIN}:v1.13.9"),
    "an_older_contract": OlderCluster(
        own=(STATIC, "machine: {{network: {{hostname: {name}}}}}"),
        contract="v1.10",
        image=f"{_FACTORY}/{PLAIN}:v1.12.4",
    ),
    "a_bond_with_a_vlan": OlderCluster(
        own=(
            NAME,
            """
            machine:
              network:
                interfaces:
                  - interface: bond0
                    mtu: 9000
                    bond: {{mode: 802.3ad, interfaces: [eno1, eno2]}}
                    vlans: [{{vlanId: 20, addresses: [{address}/24]{more}}}]
            """,
        ),
    ),
    "a_registry_with_a_password": OlderCluster(
        all=("machine: {registries: {config: {ghcr.io: {auth: {username: who-pulls, password: a-password}}}}}",),
        secrets={"registriesConfigGhcrIoAuthPassword": "a-password", "registriesConfigGhcrIoAuthUsername": "who-pulls"},
    ),
    "an_extension_service_with_a_key": ExampleCluster(
        all=(
            """
            apiVersion: v1alpha1
            kind: ExtensionServiceConfig
            name: tailscale
            environment: [TS_AUTHKEY=tskey-auth-one]
            """,
        ),
        waived=frozenset({"missing-extension"}),
        secrets={"extensionServiceConfigTailscaleEnvironment0": "TS_AUTHKEY=tskey-auth-one"},
    ),
    "volumes_and_a_firewall": ExampleCluster(
        worker=(
            """
            apiVersion: v1alpha1
            kind: UserVolumeConfig
            name: data
            provisioning: {diskSelector: {match: disk.transport == "nvme" && !system_disk}, minSize: 10GiB}
            """,
        ),
        all=(
            """
            apiVersion: v1alpha1
            kind: NetworkRuleConfig
            name: all-of-it
            portSelector: {ports: [1-65535], protocol: tcp}
            ingress: [{subnet: 10.0.0.0/8}]
            """,
        ),
        waived=frozenset({"firewall-drops-answers"}),
    ),
    "labels_taints_and_arguments": OlderCluster(
        worker=("machine: {nodeLabels: {example.net/rack: r7}, kubelet: {extraArgs: {max-pods: '200'}}}",),
        controlplane=(
            """
            cluster:
              apiServer: {certSANs: [api.example.net], extraArgs: {profiling: 'true'}}
              etcd: {extraArgs: {election-timeout: '2000'}}
            """,
        ),
    ),
    "cilium_without_kube_proxy": OlderCluster(
        all=("cluster: {network: {cni: {name: none}}, proxy: {disabled: true}, discovery: {enabled: false}}",),
        controlplane=(f"cluster: {{inlineManifests: [{{name: cilium, contents: '{MANIFEST}'}}]}}",),
    ),
    "host_names_with_a_domain": OlderCluster(own=(STATIC, NAME.replace("{name}", "{name}.Example.net"))),
    "host_names_with_a_domain_in_an_older_contract": OlderCluster(
        own=(STATIC, "machine: {{network: {{hostname: {name}.example.net}}}}"),
        contract="v1.10",
    ),
    "disk_and_disk_selector": OlderCluster(all=("machine: {install: {disk: /dev/sda}}",)),
    "audit_policy_per_node": OlderCluster(
        own=(
            STATIC,
            NAME,
            """
            cluster:
              apiServer:
                auditPolicy: {{apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{{level: None, users: [{name}]}}]}}
            """,
        ),
    ),
    "workers_without_cluster_name": OlderCluster(worker=("cluster: {clusterName: {$patch: delete}}",)),
    "an_endpoint_without_a_port": OlderCluster(
        all=("cluster: {controlPlane: {endpoint: 'https://k8s.example.net'}}",),
    ),
    "pod_subnet_with_host_bits": OlderCluster(all=("cluster: {network: {podSubnets: [10.244.7.0/16]}}",)),
    "a_cluster_named_after_its_domain": OlderCluster(all=("cluster: {clusterName: home.example.net}",)),
    "settings_in_documents": ExampleCluster(
        all=(
            document("KubeNetworkConfig", podSubnets=["10.42.0.0/16"]),
            document("KubeClusterConfig", clusterName="home.example.net", endpoint="https://k8s.example.net"),
            document("RegistryAuthConfig", name="ghcr.io", username="who-pulls", password="a-password"),
        ),
        worker=(
            document("KubeNodeConfig", labels={"example.net/rack": "r7"}),
            document("KubeletConfig", extraArgs={"max-pods": "200"}),
        ),
        controlplane=(
            document("KubeAPIServerConfig", certExtraSANs=["api.example.net"], extraArgs={"profiling": "true"}),
            document("KubeNodeConfig", labels={"node.kubernetes.io/exclude-from-external-load-balancers": _DELETE}),
        ),
        secrets={"registryAuthConfigGhcrIoPassword": "a-password", "registryAuthConfigGhcrIoUsername": "who-pulls"},
    ),
    "cilium_in_documents": ExampleCluster(
        all=(document("DiscoveryServiceConfig", name="default", **_DELETE),),
        controlplane=(
            document("KubeFlannelCNIConfig", **_DELETE),
            document("KubeProxyConfig", enabled=False),
            document("KubeInlineManifestConfig", name="cilium", manifest=MANIFEST),
        ),
    ),
    "template_syntax_in_file_content": ExampleCluster(
        all=("machine: {files: [{path: /var/etc/one, op: create, permissions: 0o644, content: '{% if x %}${HOME}'}]}",)
    ),
}


VIP_ON_DHCP = ExampleCluster(own=(NAME, document("DHCPv4Config", name="eth0") + "{vip}"))
"""A cluster whose configs contain no node addresses."""


@cache
def bundle() -> Bundle:
    """Return the machine secrets that all example clusters share."""
    return generate_secrets(CONTRACT)


def installation(example: ExampleCluster) -> tuple[str, ...]:
    if isinstance(example, OlderCluster):
        return f"machine: {{install: {{image: '{example.image}'}}}}", DISK
    selector = {"diskSelector": {"match": 'disk.serial == "S1"'}}
    return (document("UnattendedInstallConfig", installer={"image": example.image}, provisioning=selector),)


def own_patches(example: ExampleCluster, name: str) -> list[str]:
    """Return the patches that only one node has."""
    address, more = MACHINES[name]
    vip = "---\n" + document("Layer2VIPConfig", name="10.1.0.10", link="eth0") if more else ""
    return [patch.format(name=name, address=address, more=more, vip=vip) for patch in example.own]


def configurations(example: ExampleCluster) -> dict[str, str]:
    """Return the machine config of each node, by name."""
    configs = {}
    for name in MACHINES:
        kind = "worker" if "worker" in name else "controlplane"
        of_role = example.worker if kind == "worker" else example.controlplane
        patches = (*installation(example), *own_patches(example, name), *example.all, *of_role)
        configs[name] = generate_configuration(
            GenerateArgs(
                "prod", "https://10.1.0.10:6443", kind, bundle(), example.contract, example.kubernetes, patches
            )
        )
    return configs
