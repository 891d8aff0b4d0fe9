"""`check` without --stack: findings and warnings across stacks."""

import json
import shutil
from pathlib import Path

import pytest

from tests.cli.support import ROOT, Run

pytestmark = pytest.mark.slow


def copy(checkout: Path, name: str, **changes: str) -> None:
    text = (ROOT / f"Pulumi.{name}.yaml").read_text()
    for old, new in changes.items():
        text = text.replace(old, new)
    (checkout / "Pulumi.copy.yaml").write_text(text)


def test_stacks_sharing_name_and_addresses_cause_warnings(checkout: Path, run: Run) -> None:
    copy(checkout, "lab")
    code, out, err = run("check")
    assert (code, out) == (0, "copy: no findings\nlab: no findings\nproject: no findings, 3 warnings\n")
    assert err.splitlines() == [
        "warning: project: name: lab used in both copy and lab; change one of them, unless the clusters share no"
        " platform and no kubeconfig",
        "warning: project: network.vip: 127.0.10.5 used in both copy and lab; change one of them,"
        " unless the networks are separate",
        "warning: project: nodes.address: 127.0.10.11 and 4 more used in both copy and lab; change one of them,"
        " unless the networks are separate",
    ]
    code, out, _ = run("check", "--output", "json")
    assert [(item["stack"], item["path"]) for item in json.loads(out)["warnings"]] == [
        (None, "name"),
        (None, "network.vip"),
        (None, "nodes.address"),
    ]
    assert run("check", "--stack", "lab")[2] == ""


def test_duplicate_server_name_in_one_region_warns(checkout: Path, run: Run) -> None:
    shutil.copy(ROOT / "Pulumi.openstack.yaml", checkout)
    copy(checkout, "openstack", **{"name: openstack\n": "name: other\n", "10.20.0.": "10.21.0."})
    (line,) = run("check")[2].splitlines()
    assert "project: nodes.name: openstack-controlplane-01 in RegionOne of https://cloud.example.net" in line


def test_duplicate_vm_id_warns_only_on_the_same_proxmox(checkout: Path, run: Run) -> None:
    shutil.copytree(ROOT / "patches/node", checkout / "patches/node")
    shutil.copy(ROOT / "Pulumi.homelab.yaml", checkout)
    copy(checkout, "homelab", **{"name: homelab": "name: other", "192.168.1.": "192.168.7."})
    _, _, err = run("check")
    line, device = sorted(err.splitlines(), key=lambda line: "gpu0" in line)
    assert "gpu0" in device and "used in both copy and homelab" in device
    assert "project: nodes.vmId: 121 on https://pve.example.internal" in line
    assert "and 2 more used in both copy and homelab; give each stack its own VM ID" in line
    elsewhere = {"192.168.1.": "192.168.7.", "pve.example.internal": "pve2.example.internal"}
    copy(checkout, "homelab", **{"name: homelab": "name: other"}, **elsewhere)
    assert run("check")[2] == ""


def test_two_stacks_with_one_proxmox_pool_cause_a_warning(checkout: Path, run: Run) -> None:
    shutil.copytree(ROOT / "patches/node", checkout / "patches/node")
    pool = {"host: pve": "host: pve\n      pool: talos"}
    copy(checkout, "homelab", **pool)
    (checkout / "Pulumi.copy.yaml").rename(checkout / "Pulumi.homelab.yaml")
    copy(
        checkout, "homelab", **pool, **{"name: homelab": "name: other", "192.168.1.12": "192.168.1.22", "gpu0": "gpu1"}
    )
    (line,) = run("check")[2].splitlines()
    assert "project: platform.pool: talos on https://pve.example.internal" in line


@pytest.mark.parametrize(
    "text",
    [
        "{% if node.data.hugepages is defined %}\nmachine: {sysctls: {vm.nr_hugepages: '1'}}\n{% endif %}\n",
        "{% if node.name == 'worker-9' %}\nmachine: {sysctls: {vm.nr_hugepages: '1'}}\n{% endif %}\n",
    ],
)
def test_patch_that_is_always_empty_causes_a_warning(text: str, checkout: Path, run: Run) -> None:
    (checkout / "patches/worker/70-hugepages.yaml.j2").write_text(text)
    code, _, err = run("check")
    assert code == 0
    assert err.splitlines() == [
        "warning: project: patches/worker/70-hugepages.yaml.j2: is empty for every node of every stack;"
        " correct its condition, add the data to a stack file, or remove the patch"
    ]
    assert run("check", "--stack", "lab")[2] == ""


def test_patch_with_only_comments_causes_a_warning(checkout: Path, run: Run) -> None:
    (checkout / "patches/all/70-old.yaml").write_text("# machine: {}\n")
    assert "patches/all/70-old.yaml: is empty for every node" in run("check")[2]


def test_stray_patch_folder_is_reported_once_for_all_stacks(checkout: Path, run: Run) -> None:
    copy(checkout, "lab", **{"name: lab\n": "name: copy\n", "127.0.10.": "127.0.11."})
    (checkout / "patches/platform/vmware").mkdir()
    code, out, _ = run("check")
    assert code == 2
    assert out.splitlines()[:3] == ["copy: no findings", "lab: no findings", "project: 1 finding"]
    assert out.splitlines()[3].startswith("  patches/platform/vmware: unknown folder vmware;")
    (checkout / "Pulumi.copy.yaml").unlink()
    assert run("check")[1].startswith("lab: 1 finding\n  patches/platform/vmware")
