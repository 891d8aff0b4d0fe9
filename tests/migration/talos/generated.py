"""Random clusters that Talos accepts and that work, written as their owners write them."""

import random
from typing import Any

import pytest
import yaml

from talos_stacks.machinery.secrets import encode_pem
from tests.migration.talos.clusters import NAME, PLAIN, STATIC, OlderCluster, bundle, configurations
from tests.search.seeds import dice_for, scaled


def searched(name, count, *values):
    """Return the cases of the search before a release. Each has the values, and then a seed."""
    seeds = dice_for(name).sample(range(100, 10**6), scaled(count))
    return [pytest.param(*values, seed, marks=pytest.mark.search) for seed in seeds]


def _without(*fields: str) -> list[str]:
    return [
        "".join(f"{{{key}: " for key in field.split(".")) + "{$patch: delete}" + "}" * len(field.split("."))
        for field in fields
    ]


_LINKS = (
    STATIC,
    STATIC.replace("eth0,", "eth0, dhcp: false,"),
    STATIC.replace("interface: eth0", "deviceSelector: {{driver: virtio_net}}"),
    STATIC.replace("interface: eth0", "deviceSelector: {{hardwareAddr: '52:54:*'}}"),
    STATIC.replace("interface: eth0", "deviceSelector: {{busPath: '0000:01:00.0'}}"),
    STATIC.replace("interface: eth0", "interface: bond0, bond: {{mode: active-backup, interfaces: [eno1, eno2]}}"),
    "machine: {{network: {{interfaces: [{{interface: eth0, dhcp: true{more}}}]}}}}",
    "machine: {{nodeLabels: {{example.net/host: {name}}}}}",
)
OTHER_CA = encode_pem(bundle().etcd.crt)
ACCEPTED_CA = f"cluster: {{acceptedCAs: [{{crt: {OTHER_CA}}}]}}"
_KEY = f"hush{'aB3' * 12}aBA="
_TUNNEL = f"privateKey: {_KEY}, peers: [{{publicKey: {'Cd4' * 14}A=, allowedIPs: [10.8.0.0/24]}}]"
_VOLUME = "extraVolumes: [{hostPath: /var/a, mountPath: /a, readonly: true}]"
_OIDC = "oidc-issuer-url: 'https://id.example.net', oidc-client-id: k8s"
_ALL = (
    ["cluster: {network: {cni: {name: none}}}", "cluster: {network: {cni: {name: custom, urls: ['https://a.net/b']}}}"],
    ["cluster: {proxy: {disabled: true}}", "cluster: {proxy: {mode: ipvs}}"],
    ["cluster: {proxy: {extraArgs: {metrics-bind-address: '0.0.0.0:10249'}}}"],
    [
        "cluster: {discovery: {enabled: false}}",
        "cluster: {discovery: {registries: {kubernetes: {disabled: false}}}}",
        *_without("cluster.discovery"),
    ],
    ["cluster: {clusterName: Home.example.net}", "cluster: {controlPlane: {endpoint: 'https://k8s.example.net'}}"],
    ["cluster: {network: {podSubnets: [10.42.0.0/16]}}", *_without("cluster.network.dnsDomain")],
    [
        f"machine: {{kubelet: {{extraMounts: [{{source: {path}, destination: {path}, type: bind, options: [bind]}}]}}}}"
        for path in ("/var/lib/longhorn", "/var/mnt/data")
    ],
    ["machine: {kubelet: {extraConfig: {maxPods: 150}, extraArgs: {rotate-server-certificates: 'true'}}}"],
    ["machine: {kubelet: {nodeIP: {validSubnets: [10.1.0.0/24]}}}"],
    _without("machine.kubelet.disableManifestsDirectory", "machine.kubelet.defaultRuntimeSeccompProfileEnabled"),
    ["machine: {install: {wipe: true}}", *_without("machine.install.wipe")],
    ["machine: {install: {extraKernelArgs: [net.ifnames=0], grubUseUKICmdline: false}}"],
    [
        "machine: {install: {disk: /dev/vda}}",
        "machine: {install: {diskSelector: {size: '>= 100GB'}}}",
        *_without("machine.install.diskSelector"),
    ],
    [
        "machine: {features: {hostDNS: {forwardKubeDNSToHost: false}}}",
        *_without("machine.features.hostDNS", "machine.features.kubePrism", "machine.features"),
    ],
    ["machine: {network: {nameservers: [10.1.0.2], disableSearchDomain: true}}"],
    ["machine: {network: {extraHostEntries: [{ip: 10.1.0.3, aliases: [nas]}]}}"],
    ["machine: {time: {servers: [time.example.net], bootTimeout: 2m}}"],
    ["machine: {sysctls: {vm.swappiness: '1'}, kernel: {modules: [{name: nbd}]}, env: {A: b}}"],
    ["machine: {certSANs: [talos.example.net, talos.example.net]}"],
    ["machine: {registries: {config: {ghcr.io: {auth: {username: me, password: hush}}}}}"],
    ["machine: {registries: {mirrors: {docker.io: {endpoints: ['https://mirror.example.net']}}}}"],
    ["machine: {files: [{path: /var/etc/a, op: create, permissions: 0o644, content: '{{ a }}'}]}"],
    [
        "machine: {systemDiskEncryption: {ephemeral: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}}}",
        "{apiVersion: v1alpha1, kind: VolumeConfig, name: EPHEMERAL, provisioning: {maxSize: 50GiB}}",
    ],
    ["cluster: {allowSchedulingOnControlPlanes: true}", "cluster: {allowSchedulingOnMasters: true}"],
)
_CONTROL_PLANE = (
    [
        f"cluster: {{apiServer: {{extraArgs: {{{_OIDC}}}}}}}",
        f"cluster: {{apiServer: {{extraArgs: {{{_OIDC}, oidc-signing-algs: ES256}}}}}}",
    ],
    [f"cluster: {{{component}: {{{_VOLUME}}}}}" for component in ("apiServer", "controllerManager", "scheduler")],
    ["cluster: {apiServer: {certSANs: [api.example.net]}, controllerManager: {extraArgs: {bind-address: 0.0.0.0}}}"],
    [
        "cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {defaults: {warn: baseline}}}]}}",
        *_without("cluster.apiServer.admissionControl"),
    ],
    [
        "cluster: {apiServer: {auditPolicy: {apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{level: None}]}}}",
        *_without("cluster.apiServer.auditPolicy", "cluster.controllerManager"),
    ],
    ["cluster: {coreDNS: {disabled: true}, etcd: {advertisedSubnets: [10.1.0.0/24]}}"],
    [
        "cluster: {extraManifests: ['https://example.net/a.yaml']}",
        "cluster: {extraManifests: ['https://example.net/a.yaml'], extraManifestHeaders: {Token: hush}}",
    ],
    ["cluster: {inlineManifests: [{name: a, contents: '{apiVersion: v1, kind: Namespace, metadata: {name: a}}'}]}"],
    ["machine: {features: {kubernetesTalosAPIAccess: {enabled: true, allowedRoles: ['os:reader']}}}"],
    _without("machine.nodeLabels"),
    [ACCEPTED_CA, f"cluster: {{aescbcEncryptionSecret: {_KEY}}}"],
)
_WORKER = (
    ["machine: {kubelet: {extraConfig: {registerWithTaints: [{key: example.net/a, effect: NoSchedule}]}}}"],
    ["machine: {nodeLabels: {example.net/rack: r7}, nodeAnnotations: {example.net/owner: me}}"],
    _without("cluster.clusterName"),
    [f"machine: {{network: {{interfaces: [{{interface: wg0, wireguard: {{{_TUNNEL}}}}}]}}}}"],
)


def random_cluster(chance: random.Random) -> OlderCluster:
    """Return a cluster on Talos 1.14 with an older contract. Its ``own`` has the links, and then any hostname."""
    minor = chance.choice((10, 11, 12, 13, 13))
    hostname = NAME if minor >= 12 else "machine: {{network: {{hostname: {name}}}}}"
    own = [chance.choice(_LINKS), *chance.choice(([hostname], [hostname], []))]
    groups = (
        [chance.choice(one) for one in group if chance.random() < 0.4] for group in (_ALL, _CONTROL_PLANE, _WORKER)
    )
    shared, control_plane, worker = groups
    image = f"factory.talos.dev/metal-installer/{PLAIN}:v1.14.1"
    return OlderCluster(own, shared, control_plane, worker, f"v1.{minor}", image)


def random_configs(seed: int) -> dict[str, str]:
    """Return the configs of a random cluster with two nodes, by node name."""
    chance = random.Random(seed)
    texts = configurations(random_cluster(chance))
    del texts[chance.choice(("cp-2", "cp-2", "worker-1"))]
    return {name: _with_documents(text) for name, text in texts.items()} if seed % 4 == 3 else texts


def _with_documents(text: str) -> str:
    """Move some fields to documents of Talos 1.14, as an owner does who converts a config step by step."""
    main, *documents = yaml.safe_load_all(text.replace("0o644", "420"))
    cluster = main["cluster"]
    cluster.pop("discovery", None)
    moved: dict[str, Any] = {
        "DiscoveryIdentityConfig": {"clusterID": cluster.pop("id"), "clusterSecret": cluster.pop("secret")},
        "DiscoveryServiceConfig": {"name": "default", "endpoint": "https://discovery.example.net/"},
    }
    if "scheduler" in cluster:
        moved["KubeSchedulerConfig"] = {"image": cluster.pop("scheduler")["image"]}
    documents += [{"apiVersion": "v1alpha1", "kind": kind, **values} for kind, values in moved.items()]
    return yaml.safe_dump_all([main, *documents])
