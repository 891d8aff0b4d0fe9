"""Clusters as people have them, by the patches that make them of what `talosctl gen config` writes."""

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
class Shape:
    """A cluster of two control planes and a worker. ``own`` patches have {name}, {address} and {more} in them."""

    own: Sequence[str] = (STATIC, NAME)
    all: Sequence[str] = ()
    controlplane: Sequence[str] = ()
    worker: Sequence[str] = ()
    contract: str = "v1.13"
    image: str = f"{_FACTORY}/{PLAIN}:v1.13.9"
    waived: frozenset[str] = frozenset({"kubelet-subnets", "etcd-subnets"})
    """What a new cluster would not be allowed."""
    secrets: Mapping[str, str] = field(default_factory=dict)
    """What may be in no file."""


VIP = ", vip: {ip: 10.1.0.10}"
MACHINES = {"cp-1": ("10.1.0.11", VIP), "cp-2": ("10.1.0.12", VIP), "worker-1": ("10.1.0.21", "")}
SHAPES: Mapping[str, Shape] = {
    "addresses_and_a_vip": Shape(),
    "control_planes_without_the_label_that_all_have": Shape(
        controlplane=(
            """
            machine:
              nodeLabels:
                node.kubernetes.io/exclude-from-external-load-balancers: {$patch: delete}
                example.net/empty: ""
            """,
        ),
    ),
    "an_installer_of_talos_itself": Shape(
        image="ghcr.io/siderolabs/installer:v1.13.9", waived=Shape.waived | {"installer"}
    ),
    "an_installer_under_its_older_name": Shape(image=f"factory.talos.dev/installer/{PLAIN}:v1.13.9"),
    "an_older_contract": Shape(
        own=(STATIC, "machine: {{network: {{hostname: {name}}}}}"),
        contract="v1.10",
        image=f"{_FACTORY}/{PLAIN}:v1.12.4",
    ),
    "a_bond_with_a_vlan": Shape(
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
        waived=frozenset({"vip"}),
    ),
    "a_registry_with_a_password": Shape(
        all=("machine: {registries: {config: {ghcr.io: {auth: {username: who-pulls, password: a-password}}}}}",),
        secrets={"registriesConfigGhcrIoAuthPassword": "a-password", "registriesConfigGhcrIoAuthUsername": "who-pulls"},
    ),
    "an_extension_service_with_a_key": Shape(
        all=(
            """
            apiVersion: v1alpha1
            kind: ExtensionServiceConfig
            name: tailscale
            environment: [TS_AUTHKEY=tskey-auth-one]
            """,
        ),
        waived=Shape.waived | {"missing-extension"},
        secrets={"extensionServiceConfigTailscaleEnvironment0": "TS_AUTHKEY=tskey-auth-one"},
    ),
    "volumes_and_a_firewall": Shape(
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
        waived=Shape.waived | {"firewall-drops-answers"},
    ),
    "labels_taints_and_arguments": Shape(
        worker=("machine: {nodeLabels: {example.net/rack: r7}, kubelet: {extraArgs: {max-pods: '200'}}}",),
        controlplane=(
            """
            cluster:
              apiServer: {certSANs: [api.example.net], extraArgs: {profiling: 'true'}}
              etcd: {extraArgs: {election-timeout: '2000'}}
            """,
        ),
    ),
    "cilium_without_kube_proxy": Shape(
        all=("cluster: {network: {cni: {name: none}}, proxy: {disabled: true}, discovery: {enabled: false}}",),
        controlplane=(f"cluster: {{inlineManifests: [{{name: cilium, contents: '{MANIFEST}'}}]}}",),
    ),
    "host_names_with_a_domain": Shape(
        own=(STATIC, NAME.replace("{name}", "{name}.Example.net")), waived=Shape.waived | {"host-name"}
    ),
    "host_names_with_a_domain_in_an_older_contract": Shape(
        own=(STATIC, "machine: {{network: {{hostname: {name}.example.net}}}}"),
        contract="v1.10",
        waived=Shape.waived | {"host-name"},
    ),
    "a_disk_beside_its_selector": Shape(all=("machine: {install: {disk: /dev/sda}}",)),
    "audit_policies_of_which_one_differs": Shape(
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
    "workers_that_do_not_know_their_cluster": Shape(
        worker=("cluster: {clusterName: {$patch: delete}}",), waived=Shape.waived | {"topology-owned"}
    ),
    "an_endpoint_without_a_port": Shape(
        all=("cluster: {controlPlane: {endpoint: 'https://k8s.example.net'}}",),
        waived=Shape.waived | {"topology-owned", "api-certificate"},
    ),
    "a_pod_network_by_an_address_in_it": Shape(all=("cluster: {network: {podSubnets: [10.244.7.0/16]}}",)),
    "a_cluster_named_after_its_domain": Shape(
        all=("cluster: {clusterName: home.example.net}",), waived=Shape.waived | {"topology-owned"}
    ),
    "templates_of_others_in_texts": Shape(
        all=("machine: {files: [{path: /var/etc/one, op: create, permissions: 0o644, content: '{% if x %}${HOME}'}]}",)
    ),
}


VIP_ON_DHCP = Shape(own=(NAME, "machine: {{network: {{interfaces: [{{interface: eth0, dhcp: true{more}}}]}}}}"))
"""Machines whose addresses only somebody else knows."""


@cache
def bundle() -> Bundle:
    """Return the secrets of all of them."""
    return generate_secrets("v1.13")


def configurations(shape: Shape) -> dict[str, str]:
    """Return the configuration of each machine by its name."""
    found = {}
    for name, (address, more) in MACHINES.items():
        kind = "worker" if "worker" in name else "controlplane"
        own = [each.format(name=name, address=address, more=more) for each in shape.own]
        image = f"machine: {{install: {{image: '{shape.image}'}}}}"
        patches = (image, DISK, *own, *shape.all, *(shape.worker if kind == "worker" else shape.controlplane))
        found[name] = generate_configuration(
            GenerateArgs("prod", "https://10.1.0.10:6443", kind, bundle(), shape.contract, "1.33.1", patches)
        )
    return found
