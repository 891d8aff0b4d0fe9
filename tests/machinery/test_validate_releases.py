"""Validation that depends on the release, and the messages for the documents that Talos 1.15 added.

tests/oracle compares the verdicts with Talos's library. No library is available for the later patch releases of 1.13
and 1.14, so their first releases here come from the tags of Talos's source.
"""

import pytest

from talos_stacks.machinery import ConfigError, parse_configuration, validate
from tests.machinery.texts import has_valid_path

CONTROL_PLANE = "machine: {type: controlplane, ca: {crt: YWJj, key: YWJj}}\ncluster: {network: {}}\n"
VOLUME = "UserVolumeConfig name: v, volumeType: directory"
MACHINE = "VirtualMachineConfig name: a, powerState: running, memory: {size: 1Gi}, firmware: {type: uefi}"
CONTAINER = f"ContainerConfig name: a, image: a/b@sha256:{'a' * 64}"
WEBHOOK = "KubeAuthorizerConfig name: a, type: Webhook"
KUBECONFIG = "{current-context: a, contexts: [{name: a, context: {cluster: c}}], clusters: [{name: c, cluster: {%s}}]}"


def problems(release, *documents, main=CONTROL_PLANE):
    """Return the errors, or else the warnings, for documents that are each written as a kind and its fields."""
    parts = (document.partition(" ") for document in documents)
    text = main + "".join(f"---\n{{apiVersion: v1alpha1, kind: {kind}, {fields}}}\n" for kind, _, fields in parts)
    try:
        configuration = parse_configuration(f"version: v1alpha1\n{text}", release)
    except ConfigError as error:
        return [str(error)]
    try:
        found = [("warning: ", warning) for warning in validate(configuration, "cloud")]
    except ConfigError as error:
        found = [("", problem) for problem in error.problems]
    assert all(has_valid_path(problem) for _, problem in found)
    return [f"{prefix}{problem}" for prefix, problem in found]


def whole(release, *documents, machine=""):
    """Return the problems on a control plane that every release accepts without the documents."""
    main = (
        f"machine: {{type: controlplane, ca: {{crt: YWJj, key: YWJj}}, {machine}}}\n"
        "cluster: {controlPlane: {endpoint: 'https://a:6443'}}\n"
    )
    return problems(release, *documents, main=main)


PTP_RELEASES = {"v1.13.10": False, "v1.13.11": True, "v1.14.2": False, "v1.14.3": True, "v1.15.0": True}
BLANK_RELEASES = {"v1.13.10": False, "v1.13.11": True, "v1.14.1": False, "v1.14.2": True, "v1.15.0": True}
NEW_MINOR = {"v1.14.9": False, "v1.15.0": True}
OLD_MINOR = {"v1.14.9": True, "v1.15.0": False}


@pytest.mark.parametrize(
    ("document", "message", "releases"),
    [
        ("TimeSyncConfig ntp: {servers: [/dev/ptp0]}", "move it to ptp.devices", PTP_RELEASES),
        ("TimeSyncConfig ptp: {devices: [ptp0]}", "must be a PTP device", PTP_RELEASES),
        ("HostnameConfig hostname: a b", "will not resolve", BLANK_RELEASES),
        ("StaticHostConfig name: 10.0.0.1, hostnames: [a b]", "will not resolve", BLANK_RELEASES),
        ("ResolverConfig searchDomains: {domains: [a b]}", "will not resolve", BLANK_RELEASES),
        (
            "ImageVerificationConfig rules: [{image: library/nginx, skip: true}]",
            "matches no image",
            {"v1.13.9": False, "v1.13.10": True, "v1.14.0": True},
        ),
        ("EtcFileConfig name: iscsi/iscsid.conf", "is reserved", {"v1.14.7": True, "v1.14.8": False, "v1.15.0": False}),
        ("EtcFileConfig name: nvme/hostnqn", "is reserved", {"v1.14.7": True, "v1.14.8": True, "v1.15.0": True}),
        ("EtcFileConfig name: a//b", "must be written as a/b", {"v1.14.7": False, "v1.14.8": True, "v1.15.0": True}),
        ("ExtensionServiceConfig name: a, configFiles: [{content: a, mountPath: /a/}]", "a final /", NEW_MINOR),
        ("ExtensionServiceConfig name: A, environment: [A=b]", "only lowercase letters", NEW_MINOR),
        (f"{WEBHOOK}, webhook: {{timeout: 3s}}", "either kubeconfig or webhook.connectionInfo", NEW_MINOR),
        (f"{WEBHOOK}, webhook: {{connectionInfo: {{type: KubeConfigFile}}}}", "content in kubeconfig", NEW_MINOR),
        ("BGPInstanceConfig name: a, localASN: 1, neighbors: [{link: a, holdTime: 1s}]", "whole seconds", NEW_MINOR),
        ("BlackholeRouteConfig name: 10.0.0.1/8", "has host bits", NEW_MINOR),
        (f"{CONTAINER}, mounts: [{{userVolume: {{name: v, destination: /v}}}}]", "inline data volume", NEW_MINOR),
        (f"{CONTAINER}, dependsOn: {{time: true}}", "use lifecycle.dependsOn", NEW_MINOR),
        ("SysctlConfig params: {a: 2024-01-01}", "quote the date", OLD_MINOR),
        ("UserVolumeConfig name: a, volumeType: tmpfs, provisioning: {maxSize: 1Gi}", "not supported", OLD_MINOR),
        ("ExistingVolumeConfig name: a, discovery: {volumeSelector: {match: system_disk}}", "unknown", OLD_MINOR),
    ],
)
def test_problem_depends_on_the_release(document, message, releases):
    for release, is_reported in releases.items():
        found = whole(release, document)
        assert [message in line for line in found] == [True] * is_reported, (release, found)


@pytest.mark.parametrize(("release", "is_reported"), PTP_RELEASES.items())
def test_time_server_that_is_a_device_must_be_a_ptp_device(release, is_reported):
    message = 'machine.time.servers: "/dev/sda" must be a PTP device, such as /dev/ptp0'
    assert whole(release, machine="time: {servers: [/dev/ptp0, /dev/sda]}") == [message] * is_reported


@pytest.mark.parametrize(("release", "is_reported"), NEW_MINOR.items())
def test_external_volume_needs_a_name_of_its_own(release, is_reported):
    external = "ExternalVolumeConfig name: v, filesystemType: virtiofs, mount: {virtiofs: {tag: a}}"
    assert ["mutually exclusive" in line for line in whole(release, VOLUME, external)] == [True] * is_reported


@pytest.mark.parametrize(
    ("documents", "message"),
    [
        (["EtcdMemberConfig image: a"], "EtcdMemberConfig: an EtcdCAConfig is required"),
        (["EtcdCAConfig acceptedCAs: []"], "EtcdCAConfig: issuingCA is missing"),
        (
            ["ExternalVolumeConfig name: a, filesystemType: nfs, mount: {nfs: {server: a, path: a}}"],
            "ExternalVolumeConfig/a: mount.nfs: path must be an absolute path",
        ),
        (
            ["InlineDataVolumeConfig name: a, files: {a: {}, a/b: {}}"],
            "InlineDataVolumeConfig/a: files has a path that is both a file and a folder",
        ),
        (
            [f"InlineDataVolumeConfig name: a, files: {{a: {{contents: {'a' * (2**20 - 1)}}}, b: {{contents: a}}}}"],
            "InlineDataVolumeConfig/a: files exceed 1MiB, with each file rounded up to 4KiB",
        ),
        (
            [f"{CONTAINER}, lifecycle: {{healthCheck: {{tcp: {{}}}}}}"],
            "ContainerConfig/a: lifecycle: healthCheck: tcp.port is missing",
        ),
        (
            [f"{CONTAINER}, devices: [{{rawVolume: {{name: r, destination: /dev/r}}}}]"],
            'ContainerConfig/a: devices[0].rawVolume.name "r" must name a RawVolumeConfig that no other device uses',
        ),
        (
            [f"{MACHINE}, cpu: {{count: 1}}, disks: [{{name: a, pool: p, size: 1Gi, provision: {{blank: {{}}}}}}]"],
            'VirtualMachineConfig/a: disks[0].pool "p" has no StoragePoolConfig',
        ),
        (
            [f"{MACHINE}, cpu: {{count: 1, slice: a}}"],
            "VirtualMachineConfig/a: cpu.slice must name one of virtualMachines.slices in the CPUPartitionConfig",
        ),
        (
            [VOLUME, "StoragePoolConfig name: a, volume: {name: v}", "StoragePoolConfig name: b, volume: {name: v}"],
            'StoragePoolConfig/b: volume.name "v" is already used by another StoragePoolConfig',
        ),
        (
            [
                "WorkloadResourceConfig kubepods: {memory: {limit: 80%}}",
                "KubeletConfig image: a, config: {kubeReserved: {memory: 1Gi}}",
            ],
            "KubeletConfig: config.kubeReserved.memory conflicts with kubepods.memory.limit in the "
            "WorkloadResourceConfig",
        ),
        (
            ["CPUPartitionConfig kubepods: {cpus: 2-3}", "KubeletConfig image: a, extraArgs: {reserved_cpus: '0'}"],
            "KubeletConfig: extraArgs: reserved-cpus conflicts with kubepods.cpus in the CPUPartitionConfig",
        ),
        (["VXLANConfig name: a, parent: b"], "VXLANConfig/a: id must be from 1 to 16777215"),
        (
            [f"LinkConfig name: {name}, routes: [{{gateway: 10.0.0.1}}]" for name in "ab"],
            "warning: LinkConfig/b: routes[0] has the destination, table and metric of another route, so only one of "
            "them is installed",
        ),
    ],
    ids=lambda value: value[:40] if isinstance(value, str) else "",
)
def test_message_names_the_document_and_the_field(documents, message):
    assert problems("v1.15.0", *documents) == [message]


@pytest.mark.parametrize(
    ("kubeconfig", "count"),
    [
        (KUBECONFIG % "server: canary", 0),
        (KUBECONFIG % "server: canary, certificate-authority: canary", 1),
        (KUBECONFIG % "proxy-url: canary", 1),
        ("canary: [", 1),
        ("canary", 1),
    ],
)
def test_message_does_not_quote_a_kubeconfig(kubeconfig, count):
    found = problems("v1.15.0", f"KubeAuthenticationWebhookConfig kubeconfig: '{kubeconfig}'")
    assert len(found) == count and "canary" not in "".join(found)
