"""An import encrypts every text that is not clearly public, under any key, and leaves ordinary settings readable."""

import json
import random
import string

import pytest

from talos_stacks.machineconfig.diff import parse_documents
from talos_stacks.machineconfig.paths import MAIN, leaves, without_indexes
from talos_stacks.machineconfig.public_values import is_public_value
from talos_stacks.machineconfig.redaction import is_public
from talos_stacks.machineconfig.schematic import Schematic
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.migration.talos import Machine
from talos_stacks.migration.talos.images import derive_images
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.manifest_secrets import find_secret_spans
from talos_stacks.migration.talos.secret_collector import SecretCollector
from talos_stacks.topology import Image
from tests.canaries.fields import fields_of
from tests.migration.talos.clusters import OlderCluster
from tests.migration.talos.imported import import_example
from tests.versions import TALOS

TOKEN = "Kx9CAN02qLm"
IDENTIFIERS = "device devices digest duidv6 hardwareAddr image match modalias model permanentAddr serial uuid wwid"
ORDINARY = """
machine:
  certSANs: [k8s-api.example.net, talos01.home.arpa]
  install:
    extraKernelArgs:
      [nomodeset, -selinux, "console=ttyS0,115200n8", net.ifnames=0, intel_iommu=on, iommu=pt, mitigations=auto,
       cpufreq.default_governor=performance, "vfio-pci.ids=10de:1b80", module_blacklist=nouveau, talos.platform=metal]
    diskSelector: {serial: S6XNNS0T1a2B3c4X}
  kernel: {modules: [{name: nvme_tcp}, {name: zfs, parameters: [zfs_arc_max=8589934592]}]}
  sysctls: {net.ipv4.tcp_rmem: 4096 87380 33554432, net.ipv4.tcp_congestion_control: cubic}
  udev: {rules: ['SUBSYSTEM=="drm", KERNEL=="renderD*", GROUP="44", MODE="0660"']}
  nodeLabels: {example.net/storage: fast, topology.kubernetes.io/zone: fsn1-dc14}
  nodeTaints: {dedicated: "gpu:NoSchedule"}
  nodeAnnotations:
    node.longhorn.io/default-disks-config: '[{"path": "/var/mnt/longhorn", "allowScheduling": true}]'
  network: {extraHostEntries: [{ip: 10.0.0.5, aliases: [nas]}], interfaces: [{bridge: {interfaces: [enp0s31f6]}}]}
  time: {servers: [time.cloudflare.com, ptbtime1.ptb.de]}
  registries: {mirrors: {docker.io: {endpoints: ["https://harbor.example.net/v2/proxy-docker.io"]}}}
  kubelet:
    extraMounts: [{destination: /var/lib/longhorn, type: bind, source: /var/lib/longhorn, options: [bind, rshared]}]
    extraArgs: {eviction-hard: memory.available<5%, feature-gates: "IPv6DualStack=true,UserNamespacesSupport=true"}
    extraConfig: {cpuManagerPolicy: static, imageMaximumGCAge: 168h0m0s, memorySwap: {swapBehavior: LimitedSwap}}
cluster:
  etcd: {extraArgs: {listen-metrics-urls: "http://0.0.0.0:2381", quota-backend-bytes: "8589934592"}}
  apiServer:
    extraArgs:
      enable-admission-plugins: AlwaysPullImages
      oidc-client-id: my-cluster
      oidc-issuer-url: https://login.example.net/realms/k8s
      runtime-config: admissionregistration.k8s.io/v1beta1=true
      tls-cipher-suites: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
    admissionControl: [{name: PodSecurity, configuration: {defaults: {enforce: baseline}}}]
    auditPolicy: {rules: [{level: Metadata, omitStages: [RequestReceived]}]}
  extraManifests:
    - https://github.com/kubernetes-sigs/gateway-api/releases/download/v1.2.0/standard-install.yaml
    - https://raw.githubusercontent.com/someone1989x/kubelet-serving-cert-approver/main/deploy/install.yaml
    - https://raw.githubusercontent.com/a/b/0f3c9a1d5e7b2c4a6f8e0d1b3a5c7e9f2d4b6a80/crds.yaml
---
{apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: {diskSelector: {match: disk.serial == "S1a2B3c"}}}
---
{apiVersion: v1alpha1, kind: KubeletConfig, config: {memorySwap: {swapBehavior: LimitedSwap}}}
---
{apiVersion: v1alpha1, kind: SysctlConfig, params: {net.ipv4.tcp_congestion_control: cubic}}
---
{apiVersion: v1alpha1, kind: KubeNodeConfig, labels: {storage: fast}, taints: {dedicated: "gpu:NoSchedule"}}
"""


def encrypted_in(text: str) -> list[str]:
    collector = SecretCollector()
    for title, values in parse_documents(text).items():
        collector.extract(title, (), values)
    return list(collector.values.values())


@pytest.mark.parametrize("main", [True, False])
def test_token_is_encrypted_in_every_field_that_identifies_no_hardware_and_has_no_fixed_format(main):
    readable = set()
    for field in fields_of(DEFAULT_RELEASE, main=main):
        values = json.loads(field.document.replace("@here@", TOKEN).replace("@name@", "a"))
        title = values.get("kind", MAIN)
        for path, value in leaves(values):
            if value == TOKEN and not is_public(title, without_indexes(path)) and is_public_value(title, path, TOKEN):
                readable.add(next(key for key in reversed(path) if isinstance(key, str)))
    assert readable and readable <= set(IDENTIFIERS.split())


@pytest.mark.parametrize(
    "text",
    [
        "machine: {install: {extraKernelArgs: [rd.iscsi.pw=hush]}}",
        "machine: {install: {extraKernelArgs: [quiet anything=hush]}}",
        "machine: {install: {extraKernelArgs: ['netroot=iscsi:me:hush@10.0.0.1::::iqn.2000-01.net.example']}}",
        "machine: {kernel: {modules: [{name: a, parameters: [anything=hush]}]}}",
        "machine: {nodeAnnotations: {example.net/anything: hush}}",
        'machine: {nodeAnnotations: {example.net/config: \'{"anything": "hush"}\'}}',
        "machine: {nodeAnnotations: {example.net/alerts: 'https://hooks.example.net/hush'}}",
        "machine: {kubelet: {extraArgs: {anything: hush}}}",
        "machine: {env: {OPTIONS: level=debug anything=hush}}",
        "machine: {kubelet: {extraConfig: {staticPodURLHeader: {X-Anything: [hush]}}}}",
        "machine: {pods: [{metadata: {annotations: {anything: hush}}}]}",
        "machine: {sysctls: {net.ipv4.tcp_fastopen_key: hush}}",
        'machine: {udev: {rules: [\'ACTION=="add", RUN+="/bin/login me hush"\']}}',
        "cluster: {extraManifests: ['https://example.net/a.yaml?anything=hush']}",
        "{apiVersion: v1alpha1, kind: KubeNodeConfig, annotations: {anything: hush}}",
        "{apiVersion: v1alpha1, kind: KubeProxyConfig, extraArgs: {anything: hush}}",
        "{apiVersion: v1alpha1, kind: NewKindConfig, newField: hush}",
    ],
)
def test_ordinary_word_is_encrypted_where_nothing_says_that_it_is_a_setting(text):
    assert ["hush" in value for value in encrypted_in(text)] == [True]


@pytest.mark.parametrize(
    ("alphabet", "length"),
    [
        (string.ascii_lowercase + string.digits, 54),
        ("0123456789abcdef", 32),
        (string.ascii_letters + string.digits, 24),
    ],
)
def test_random_token_in_the_path_of_a_url_is_encrypted(alphabet, length):
    generator = random.Random(0)
    urls = [f"https://example.net/import/{''.join(generator.choices(alphabet, k=length))}.yaml" for _ in range(200)]
    assert [url for url in urls if is_public_value(MAIN, ("cluster", "extraManifests", 0), url)] == []


def test_ordinary_settings_stay_readable():
    assert encrypted_in(ORDINARY) == []


def test_name_of_a_node_stays_readable_unless_it_is_a_password():
    collector = SecretCollector(cluster="production", nodes=["worker-01"])
    annotations = {"a": "worker-01", "b": "production", "password": "production"}
    collector.extract(MAIN, (), {"machine": {"nodeAnnotations": annotations}})
    assert list(collector.values) == ["nodeAnnotationsPassword"]


def test_token_in_a_manifest_is_encrypted_under_the_name_of_a_setting_and_in_a_comment():
    text = f"kind: ConfigMap\nmetadata: {{name: a-7f8b9c6d5t}}\ndata: {{service: {TOKEN}, tag: 1a2b3c4}} # {TOKEN}\n"
    assert [span.value for span in find_secret_spans(text, KnownSecrets({}))] == [TOKEN, TOKEN]


def test_comment_of_a_patch_is_dropped_if_it_has_a_token():
    lines = ["# Registers the cluster.", f"# - https://example.net/import/{TOKEN}.yaml"]
    assert SecretCollector().public_comments(lines) == lines[:1]


@pytest.mark.parametrize(("argument", "key"), [("rd.iscsi.pw=hush", "schematicId"), ("iommu=pt", "extraKernelArgs")])
def test_image_lists_only_public_kernel_arguments(argument, key):
    image = {"extraKernelArgs": [argument]}
    installer = f"factory.talos.dev/metal-installer/{Schematic.of(Image.model_validate(image)).id}:{TALOS}"
    machine = Machine("a", parse_configuration(f"machine: {{install: {{image: '{installer}'}}}}"), images=(image,))
    settings = derive_images([machine], machine.talos, "metal", KnownSecrets({})).settings
    assert list(settings["images"]["default"]) == [key]


@pytest.mark.slow
def test_stack_with_encrypted_settings_renders_the_same_configs(tmp_path):
    everywhere = {
        "install": {"extraKernelArgs": [f"rd.iscsi.pw={TOKEN}"], "grubUseUKICmdline": False},
        "nodeAnnotations": {"example.net/alerts": f"https://example.net/{TOKEN}"},
        "nodeLabels": {"example.net/id": TOKEN},
        "kubelet": {"extraArgs": {"provider-id": TOKEN}},
    }
    manifests = {"extraManifests": [f"https://example.net/import/{TOKEN}.yaml"]}
    example = OlderCluster(
        all=(json.dumps({"machine": everywhere}),), controlplane=(json.dumps({"cluster": manifests}),)
    )
    result = import_example(example, tmp_path).result
    assert TOKEN not in str(result.files) and len(result.secrets) == 5
