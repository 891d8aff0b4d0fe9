"""Example clusters to import, each defined as patches on the output of `talosctl gen config`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache

from talos_stacks.machinery import Bundle, GenerateArgs, generate_configuration, generate_secrets

DISK = "machine: {install: {diskSelector: {serial: S1}}}"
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

MANIFEST = '{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {b: "{{ c }}"}}'


@dataclass(frozen=True)
class ExampleCluster:
    """Two control plane nodes and a worker. ``own`` holds per-node patches that use {name}, {address} and {more}."""

    own: Sequence[str] = (STATIC, NAME)
    all: Sequence[str] = ()
    controlplane: Sequence[str] = ()
    worker: Sequence[str] = ()
    contract: str = "v1.13"
    image: str = f"{_FACTORY}/{PLAIN}:v1.13.9"
    waived: frozenset[str] = frozenset()
    """The checks that the import is expected to waive."""
    secrets: Mapping[str, str] = field(default_factory=dict)
    """The values that must not appear in any generated file."""


VIP = ", vip: {ip: 10.1.0.10}"
MACHINES = {"cp-1": ("10.1.0.11", VIP), "cp-2": ("10.1.0.12", VIP), "worker-1": ("10.1.0.21", "")}
EXAMPLES: Mapping[str, ExampleCluster] = {
    "addresses_and_a_vip": ExampleCluster(),
    "control_planes_without_default_label": ExampleCluster(
        controlplane=(
            """
            machine:
              nodeLabels:
                node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}
                example.net/empty: ""
            """,
        ),
    ),
    "installer_from_ghcr": ExampleCluster(image="ghcr.io/siderolabs/installer:v1.13.9"),
    "legacy_installer_name": ExampleCluster(image=f"factory.talos.dev/installer/{PLAIN}:v1.13.9"),
    "an_older_contract": ExampleCluster(
        own=(STATIC, "machine: {{network: {{hostname: {name}}}}}"),
        contract="v1.10",
        image=f"{_FACTORY}/{PLAIN}:v1.12.4",
    ),
    "a_bond_with_a_vlan": ExampleCluster(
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
    "a_registry_with_a_password": ExampleCluster(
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
    "labels_taints_and_arguments": ExampleCluster(
        worker=("machine: {nodeLabels: {example.net/rack: r7}, kubelet: {extraArgs: {max-pods: '200'}}}",),
        controlplane=(
            """
            cluster:
              apiServer: {certSANs: [api.example.net], extraArgs: {profiling: 'true'}}
              etcd: {extraArgs: {election-timeout: '2000'}}
            """,
        ),
    ),
    "cilium_without_kube_proxy": ExampleCluster(
        all=("cluster: {network: {cni: {name: none}}, proxy: {disabled: true}, discovery: {enabled: false}}",),
        controlplane=(f"cluster: {{inlineManifests: [{{name: cilium, contents: '{MANIFEST}'}}]}}",),
    ),
    "host_names_with_a_domain": ExampleCluster(own=(STATIC, NAME.replace("{name}", "{name}.Example.net"))),
    "host_names_with_a_domain_in_an_older_contract": ExampleCluster(
        own=(STATIC, "machine: {{network: {{hostname: {name}.example.net}}}}"),
        contract="v1.10",
    ),
    "disk_and_disk_selector": ExampleCluster(all=("machine: {install: {disk: /dev/sda}}",)),
    "audit_policy_per_node": ExampleCluster(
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
    "workers_without_cluster_name": ExampleCluster(worker=("cluster: {clusterName: {$patch: delete}}",)),
    "an_endpoint_without_a_port": ExampleCluster(
        all=("cluster: {controlPlane: {endpoint: 'https://k8s.example.net'}}",),
    ),
    "pod_subnet_with_host_bits": ExampleCluster(all=("cluster: {network: {podSubnets: [10.244.7.0/16]}}",)),
    "a_cluster_named_after_its_domain": ExampleCluster(all=("cluster: {clusterName: home.example.net}",)),
    "template_syntax_in_file_content": ExampleCluster(
        all=("machine: {files: [{path: /var/etc/one, op: create, permissions: 0o644, content: '{% if x %}${HOME}'}]}",)
    ),
}


VIP_ON_DHCP = ExampleCluster(
    own=(NAME, "machine: {{network: {{interfaces: [{{interface: eth0, dhcp: true{more}}}]}}}}")
)
"""A cluster whose configs contain no node addresses."""


@cache
def bundle() -> Bundle:
    """Return the machine secrets that all example clusters share."""
    return generate_secrets("v1.13")


def configurations(example: ExampleCluster) -> dict[str, str]:
    """Return the machine config of each node, by name."""
    configs = {}
    for name, (address, more) in MACHINES.items():
        kind = "worker" if "worker" in name else "controlplane"
        own = [patch.format(name=name, address=address, more=more) for patch in example.own]
        image = f"machine: {{install: {{image: '{example.image}'}}}}"
        patches = (image, DISK, *own, *example.all, *(example.worker if kind == "worker" else example.controlplane))
        configs[name] = generate_configuration(
            GenerateArgs("prod", "https://10.1.0.10:6443", kind, bundle(), example.contract, "1.33.1", patches)
        )
    return configs
