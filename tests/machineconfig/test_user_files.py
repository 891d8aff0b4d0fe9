"""Entries of machine.files at which a node's boot would stop."""

import json

import pytest
from talos_stacks.components.changes.change import StackChange

from tests.components.changes.support import PLATFORM, deployed_resources, errors, read_state
from tests.machineconfig.cilium_stacks import plan_with_files
from tests.machineconfig.stacks import errors_and_warnings, raw
from tests.versions import CONTRACT_1_13

CRI, POD = "/etc/cri/conf.d/20-customization.part", "/etc/kubernetes/manifests/a.yaml"
OLD, NEW = "v1.13.9", "v1.14.9"


def patch(*entries):
    files = [{"path": path, "op": op, "content": "# a", "permissions": 0o644} for op, path in entries]
    return {"worker/70-files.yaml": json.dumps({"machine": {"files": files}})}


@pytest.mark.parametrize(
    ("talos", "entries", "hint"),
    [
        (NEW, [("overwrite", CRI)], "use `op: create`"),
        ("v1.15.0", [("append", CRI)], "use `op: create`"),
        (NEW, [("overwrite", "/etc/cri/conf.d/01-registries.part")], "remove this entry"),
        (NEW, [("overwrite", "/etc/cni/net.d/10-a.conf")], "remove this entry"),
        (NEW, [("append", POD)], "use `op: create`"),
        (OLD, [("create", f"{CRI}.old")], "use a path under /var"),
        (OLD, [("create", "/etc/kubernetes/manifests/more/a.yaml")], "use a path under /var"),
        (OLD, [("overwrite", CRI)], None),
        (NEW, [("create", CRI), ("append", "/etc/hosts"), ("overwrite", "/etc/nfsmount.conf")], None),
        (NEW, [("create", POD), ("append", POD)], None),
    ],
)
def test_entry_is_rejected_if_the_release_cannot_write_it(talos, entries, hint, tmp_path):
    found, _ = errors_and_warnings(tmp_path, patch(*entries), versions=CONTRACT_1_13 | {"talos": talos})
    assert [hint in line for line in found if line.endswith("[file-outside-var]")] == ([True] if hint else [])


def test_upgrade_waits_until_the_deployed_config_creates_the_file(tmp_path):
    def plan(talos, operation):
        return plan_with_files(tmp_path, raw(versions=CONTRACT_1_13 | {"talos": talos}), patch((operation, CRI)))

    def rejections(old, new):
        found = errors(StackChange(read_state(deployed_resources(old)), new, PLATFORM))
        return [line for line in found if "would not boot" in line]

    first, second, third = plan(OLD, "overwrite"), plan(OLD, "create"), plan(NEW, "create")
    (error,) = rejections(first, third)
    assert "would not boot on w1, because it rejects machine.files[0].op in the deployed config" in error
    assert rejections(first, second) == rejections(second, third) == []
