"""A rule about a key of the stack file also applies when a patch sets the same thing."""

import json

import pytest

from tests.documents import document
from tests.machineconfig.stacks import BARE_METAL, IN_FIELDS, OLD, errors_and_warnings

LINK = "/dev/disk/by-id/wwn-0x5002538e40f1a2b3"
ARGUMENTS = "machine: {install: {extraKernelArgs: [mitigations=off]}}"
OIDC = {"apiServer__oidc": {"issuer": "https://login.example.net", "clientId": "kubernetes"}}
ETCD = "{apiVersion: v1alpha1, kind: EtcdMemberConfig, advertisedSubnets: [%s]}"


def data_disk(device: str) -> str:
    return json.dumps({"machine": {"disks": [{"device": device, "partitions": [{"mountpoint": "/var/mnt/old"}]}]}})


def volume(match: str) -> str:
    return document("UserVolumeConfig", name="a", provisioning={"diskSelector": {"match": match}, "minSize": "1GiB"})


def link(address: str, gateway: str = "") -> str:
    routes = {"routes": [{"destination": "10.60.0.0/16", "gateway": gateway}]} if gateway else {}
    return document("LinkConfig", name="eth7", addresses=[{"address": address}], **routes)


def resolver(address: str) -> str:
    return document("ResolverConfig", nameservers=[{"address": address}])


@pytest.mark.parametrize(
    ("check", "folder", "patch", "message"),
    [
        ("disk-name", "worker", data_disk("/dev/nvme1n1"), "/dev/nvme1n1 may refer to a different disk after a reboot"),
        ("disk-name", "worker", data_disk(LINK), None),
        ("disk-name", "worker", volume('disk.dev_path == "/dev/sdb"'), "names /dev/sdb, which may refer to"),
        ("disk-name", "worker", volume('glob("/dev/sd*", disk.dev_path)'), "names /dev/sd*, which may refer to"),
        ("disk-name", "worker", volume('disk.dev_path != "/dev/sda"'), None),
        ("disk-name", "worker", data_disk(LINK) + "\n---\n" + volume(f'"{LINK}" in disk.symlinks'), "also the disk of"),
        ("disk-twice", "all", data_disk(LINK), "is also the WWID of a disk on cp1"),
        ("disk-twice", "all", volume('disk.wwid == "naa.1"'), "naa.1 is also the WWID of a disk on cp1"),
        ("disk-twice", "all", volume('disk.wwid == "naa.1" || disk.wwid == "naa.2"'), None),
        ("unusable-address", "worker", link("10.50.0.255/24"), "is the network or broadcast address of 10.50.0.0/24"),
        ("unusable-address", "worker", link("10.50.0.0/31", "10.50.0.1"), None),
        ("unusable-address", "worker", link("10.50.0.5/24", "10.50.0.0"), "10.50.0.0 is the network or broadcast"),
        ("unusable-address", "worker", link("10.50.0.5/24", "10.50.0.5"), "is the link's own address"),
        ("unusable-address", "worker", resolver("127.0.0.1"), "127.0.0.1 is a loopback address"),
        ("unusable-address", "worker", resolver("192.168.1.255"), "is the network or broadcast address"),
        ("etcd-second-network", "controlplane", ETCD % "10.50.0.0/24", "etcd also stays on 192.168.1.121"),
        ("etcd-second-network", "controlplane", ETCD % "'!10.50.0.0/24', 192.168.0.0/16", None),
    ],
)
def test_patch_gets_the_warning_that_the_stack_file_would(check, folder, patch, message, tmp_path):
    _, warnings = errors_and_warnings(tmp_path, {f"{folder}/80-a.yaml": patch}, **BARE_METAL)
    found = [warning for warning in warnings if warning.endswith(f"[{check}]")]
    assert len(found) == bool(message)
    assert all(message in warning and warning.startswith(f"patches/{folder}/80-a.yaml") for warning in found)


@pytest.mark.parametrize("install", ["disk: /dev/sdb", "diskSelector: {model: 'Samsung*'}"])
def test_patch_cannot_make_the_install_disk_ambiguous(install, tmp_path):
    files = {"all/80-a.yaml": f"machine: {{install: {{{install}}}}}"}
    errors, _ = errors_and_warnings(tmp_path, files, **BARE_METAL, versions=IN_FIELDS)
    assert errors and all("patches/all/80-a.yaml" in error for error in errors)


@pytest.mark.parametrize(
    ("patch", "changes", "warns"),
    [
        (ARGUMENTS, {"versions": OLD}, True),
        (ARGUMENTS.replace("{extra", "{grubUseUKICmdline: false, extra"), {"versions": IN_FIELDS}, True),
        (ARGUMENTS, {"versions": OLD, "images__default__extraKernelArgs": ["mitigations=off"]}, False),
        (ARGUMENTS, {"versions": OLD, "roles": {"controlplane": {"nodes": {"bios": "seabios"}}}}, False),
    ],
)
def test_kernel_arguments_that_only_grub_reads_get_a_warning(patch, changes, warns, tmp_path):
    errors, warnings = errors_and_warnings(tmp_path, {"controlplane/80-a.yaml": patch}, **changes)
    found = [warning for warning in warnings if "images.default.extraKernelArgs" in warning]
    assert (errors, len(found)) == ((), warns)


@pytest.mark.parametrize(
    ("flag", "advice"),
    [
        ("oidc-signing-algs", "remove oidc-signing-algs, because the authentication config accepts all algorithms"),
        ("oidc-required-claim", "use configuration in a KubeAuthenticationConfig for oidc-required-claim"),
    ],
)
@pytest.mark.parametrize("is_document", [False, True])
def test_oidc_flag_without_a_key_is_not_sent_to_the_stack_file(flag, advice, is_document, tmp_path):
    arguments = {"extraArgs": {flag: "a=b"}}
    patch = json.dumps({"cluster": {"apiServer": arguments}})
    if is_document:
        patch = document("KubeAPIServerConfig", **arguments)
    errors, _ = errors_and_warnings(tmp_path, {"controlplane/80-a.yaml": patch}, **OIDC)
    assert advice in errors[-1] and "apiServer.oidc" not in "".join(errors)
