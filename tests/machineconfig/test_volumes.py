"""Volumes defined in patches: whole-disk selectors, and the mounts that expose volumes to pods."""

import copy
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig.checks.disks import evaluate_selector, is_unique_selector
from tests.machineconfig.stacks import BARE_METAL, IN_FIELDS, errors_and_warnings

WHOLE = (
    "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: %s\nvolumeType: disk\n"
    "provisioning: {diskSelector: {match: '%s'}}\n"
)
PART = (
    "apiVersion: v1alpha1\nkind: %s\nname: %s\nprovisioning: {minSize: 1GB, maxSize: 2GB, "
    "diskSelector: {match: '%s'}}\n"
)
SERIAL = 'disk.serial == "Z"'
MOUNT = "machine: {kubelet: {extraMounts: [{destination: %s, source: %s, type: bind}]}}\n"


def stack() -> dict[str, Any]:
    """Return a bare-metal stack whose worker has two extra disks, one of which holds the volume fast."""
    changes = copy.deepcopy(BARE_METAL)
    changes["platform"]["volumes"] = {"fast": {"disk": "local", "minSize": "10GiB"}}
    changes["nodes"][1]["disks"] = {"local": {"serial": "L1"}, "other": {"wwid": "naa.2", "type": "nvme"}}
    changes["nodes"][1]["installDisk"] = {"serial": "S1", "busPath": "/pci0/ata1", "type": "ssd"}
    return changes


def check_mounts(folder: Path, *texts: str) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Check the kubelet's extraMounts, which no document has."""
    return check(folder, *texts, **stack(), versions=IN_FIELDS)


def check(folder: Path, *texts: str, **changes: Any) -> tuple[tuple[str, ...], tuple[str, ...]]:
    files = {f"node/w1/{70 + index}-x.yaml": text for index, text in enumerate(texts)}
    return errors_and_warnings(folder, files, **(changes or stack()))


@pytest.mark.parametrize(
    ("match", "message"),
    [
        ("system_disk", "whole-disk volume data matches the system disk"),
        ("!system_disk", "matches the disk of fast (patches/worker/45-volumes.yaml.j2:9)"),
        ('disk.serial == "S1"', "whole-disk volume data matches the system disk"),
        ('disk.serial == "S1" && disk.size > 1u * GB', "matches the system disk"),
        ('disk.bus_path.startsWith("/pci0")', "matches the system disk"),
        ("!disk.rotational", "matches the system disk"),
        ('disk.serial == "L1"', "matches the disk of fast (patches/worker/45-volumes.yaml.j2:9)"),
        (
            'disk.serial == "L1" && disk.size > 1u * GB',
            "matches the disk of fast (patches/worker/45-volumes.yaml.j2:9)",
        ),
        ("disk.readonly", "matches no writable disk"),
    ],
)
def test_whole_disk_volume_on_a_used_disk_is_rejected(match: str, message: str, tmp_path: Path) -> None:
    (line,), _ = check(tmp_path, WHOLE % ("data", match))
    assert (
        line.startswith("patches/node/w1/70-x.yaml:5 (w1): the selector of ") and " data " in line and message in line
    )
    assert line.endswith("match by wwid or serial, as shown by talosctl get disks [whole-disk]")


@pytest.mark.parametrize("match", ['disk.dev_path == "/dev/sda"', "disk.size > 10u * GB", "disk.size <= 40u * GiB"])
def test_vm_system_disk_is_recognized_by_name_and_size(match: str, tmp_path: Path) -> None:
    (line,), _ = check(tmp_path, WHOLE % ("data", match), network__discovery=True)
    assert "matches the system disk" in line


@pytest.mark.parametrize(
    "other",
    [
        WHOLE % ("first", f"{SERIAL} && !disk.cdrom"),
        PART % ("UserVolumeConfig", "first", f"{SERIAL} && !system_disk"),
        PART % ("RawVolumeConfig", "first", SERIAL),
        PART % ("SwapVolumeConfig", "first", SERIAL),
        PART % ("VolumeConfig", "EPHEMERAL", SERIAL),
    ],
)
def test_disk_of_another_volume_is_rejected_with_its_location(other: str, tmp_path: Path) -> None:
    (line,), _ = check(tmp_path, other, WHOLE % ("data", SERIAL))
    assert "the selector of whole-disk volume data matches the disk of " in line
    assert "(patches/node/w1/70-x.yaml:" in line and line.startswith("patches/node/w1/71-x.yaml:5")


@pytest.mark.parametrize(
    "texts",
    [
        (WHOLE % ("data", SERIAL),),
        (WHOLE % ("data", 'disk.wwid == "naa.2"'),),
        (WHOLE % ("data", '"/dev/disk/by-id/y" in disk.symlinks'),),
        (WHOLE % ("data", SERIAL), WHOLE % ("more", 'disk.serial == "Y"')),
        (
            PART % ("UserVolumeConfig", "data", "system_disk"),
            PART % ("UserVolumeConfig", "more", "system_disk"),
            "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nprovisioning: {maxSize: 40GB}\n",
        ),
        (PART % ("UserVolumeConfig", "data", "!system_disk && disk.size > 1u * GB"),),
    ],
)
def test_unused_disk_passes(texts: tuple[str, ...], tmp_path: Path) -> None:
    assert check(tmp_path, *texts) == ((), ())


@pytest.mark.parametrize("match", ["disk.size > 100u * GB", 'disk.model == "x"', 'disk.dev_path == "/dev/sdb"'])
def test_ambiguous_whole_disk_selector_warns(match: str, tmp_path: Path) -> None:
    refused, (line,) = check(tmp_path, WHOLE % ("data", match))
    assert refused == ()
    assert "whole-disk volume data may match several disks, or the system disk; match by" in line


def test_ambiguous_selector_warns_even_if_it_excludes_the_system_disk(tmp_path: Path) -> None:
    (line,) = check(tmp_path, WHOLE % ("data", "disk.size > 100u * GB"), network__discovery=True)[1]
    assert "may match several disks, which Talos rejects; match by wwid or serial" in line


DISK = {"serial": "A", "rotational": True, "symlinks": ("/dev/disk/by-id/a",), "system_disk": False}


@pytest.mark.parametrize(
    ("expression", "answer"),
    [
        ('disk.serial == "A"', True),
        ("disk.serial == 'B' || disk.rotational", True),
        ('!(disk.serial == "A") && disk.size > 1u', False),
        ('disk.serial in ["B", "A"]', True),
        ('"/dev/disk/by-id/a" in disk.symlinks', True),
        ('"/dev/disk/by-id/b" in disk.symlinks', None),
        ("disk.size > 100u * GB", None),
        ('disk.serial == "A" && disk.size > 1u', None),
        ('disk.serial.startsWith("B")', False),
        ('glob("A*", disk.serial)', True),
        ("disk.rotational ? true : false", True),
        ("system_disk", False),
        ("disk.serial ==", None),
        ("disk.serial < 5", None),
        ("disk.size > 10u * GiB || disk.rotational", True),
    ],
)
def test_selector_is_evaluated_with_partial_attributes(expression: str, answer: bool | None) -> None:
    assert evaluate_selector(expression, DISK) is answer


def test_selector_is_unique_only_with_an_identifying_attribute() -> None:
    assert is_unique_selector('disk.serial == "A" && disk.size > 1u')
    assert is_unique_selector('"/dev/disk/by-id/a" in disk.symlinks')
    assert not is_unique_selector('disk.model == "A"') and not is_unique_selector('disk.serial != "A"')


@pytest.mark.parametrize(
    ("destination", "source", "message"),
    [
        ("/var/lib/fast", "/var/lib/fast", "volume fast (patches/worker/45-volumes.yaml.j2:6) is at /var/mnt/fast"),
        ("/data", "/var/fast/sub", "mounts /var/fast/sub from the system disk, but volume fast"),
        ("/data", "/var/mnt/../lib/fast", "mounts /var/lib/fast from the system disk"),
        ("/data", "/var/mnt/other", "the node has no volume other; add a UserVolumeConfig named other"),
        ("/data", "/var/mnt/raw", "mounts /var/mnt/raw, but volume raw (patches/node/w1/70-x.yaml:3) has no file"),
        ("/var/lib/kubelet", "/var/lib/x", "hides /var/lib/kubelet, which Talos needs, behind"),
        (
            "/data",
            "/mnt/fast",
            "mounts /mnt/fast, which cannot exist because the root file system is read-only; use source",
        ),
        ("/data", "/srv/x", "the root file system is read-only; use a path under /var, or a volume under /var/mnt"),
        ("/var/mnt", "/var/lib/x", "hides volume fast (patches/worker/45-volumes.yaml.j2:6) behind /var/lib/x"),
    ],
)
def test_mount_that_misses_or_hides_a_volume_warns(destination: str, source: str, message: str, tmp_path: Path) -> None:
    raw = PART % ("RawVolumeConfig", "raw", 'disk.serial == "R"')
    refused, (line,) = check_mounts(tmp_path, raw, MOUNT % (destination, source))
    assert refused == ()
    assert line.startswith("patches/node/w1/71-x.yaml:1 (w1): ") and message in line and line.endswith("[mount]")


@pytest.mark.parametrize(
    ("destination", "source"),
    [
        ("/data", "/var/mnt/fast"),
        ("/data", "/var/mnt/fast/sub"),
        ("/var/lib/longhorn", "/var/lib/longhorn"),
        ("/var/lib/kubelet", "/var/lib/kubelet"),
        ("/data", "/var/log/fast"),
        ("/data", "/opt/fast"),
    ],
)
def test_mount_of_an_existing_path_passes(destination: str, source: str, tmp_path: Path) -> None:
    assert check_mounts(tmp_path, MOUNT % (destination, source)) == ((), ())


def test_mount_of_a_machine_disks_partition_passes(tmp_path: Path) -> None:
    disks = "machine: {disks: [{device: /dev/disk/by-id/d, partitions: [{mountpoint: /var/mnt/old}]}]}\n"
    lines = check_mounts(tmp_path, disks, MOUNT % ("/data", "/var/mnt/old"))[1]
    assert not [line for line in lines if "[mount]" in line]


def test_mount_over_an_earlier_mount_warns(tmp_path: Path) -> None:
    inner, outer = MOUNT % ("/opt/x/y", "/var/a"), MOUNT % ("/opt/x", "/var/b")
    _, (line,) = check_mounts(tmp_path, inner, outer)
    assert "hides the earlier mount at /opt/x/y (patches/node/w1/70-x.yaml:1);" in line
    assert check_mounts(tmp_path, outer, inner) == ((), ())


def test_control_plane_extra_volumes_are_checked(tmp_path: Path) -> None:
    part = PART % ("UserVolumeConfig", "audit", SERIAL)
    text = "cluster: {apiServer: {extraVolumes: [{hostPath: /var/lib/audit, mountPath: /audit}]}}\n"
    files = {"controlplane/70-x.yaml": part, "controlplane/71-x.yaml": text}
    refused, (line,) = errors_and_warnings(tmp_path, files, versions=IN_FIELDS)
    assert refused == () and line.endswith("is at /var/mnt/audit; use hostPath: /var/mnt/audit [mount]")


def test_static_pod_that_misses_a_volume_warns(tmp_path: Path) -> None:
    spec = "{volumes: [{name: a, hostPath: {path: %s}}], containers: [{name: a, image: a.example/a}]}"
    pod = f"machine: {{pods: [{{metadata: {{name: a}}, spec: {spec}}}]}}\n"
    _, (line,) = check(tmp_path, pod % "/var/lib/fast")
    assert line.startswith("patches/node/w1/70-x.yaml:1 (w1): mounts /var/lib/fast from the system disk")
    assert line.endswith("use path: /var/mnt/fast [mount]")
    assert check(tmp_path, pod % "/var/mnt/fast") == ((), ())


def test_partition_that_hides_a_volume_warns(tmp_path: Path) -> None:
    text = "machine: {disks: [{device: /dev/disk/by-id/other, partitions: [{mountpoint: %s}]}]}\n"
    refused, (line,) = check(tmp_path, text % "/var/mnt/fast/")
    assert refused == () and "mounts a partition at /var/mnt/fast/, which hides volume fast (patches/worker/" in line
    assert check(tmp_path, text % "/var/mnt/slow") == ((), ())
