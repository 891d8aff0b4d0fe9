"""What an operator does to a cluster: edits of the stack file and patches, and commands."""

import copy
import json
import shutil
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from random import Random

from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, SUPPORT
from talos_stacks.machinery.releases.versions import read_version
from talos_stacks.simulator import control
from tests.chaos.cluster import Cluster
from tests.documents import document
from tests.e2e.support.rehearsal import Json
from tests.waiting import eventually

Action = Callable[[Cluster, Random], str]
"""Performs one action and returns its description, or an empty string if the cluster does not allow it now."""

MAX_NODES = {"controlplane": 5, "worker": 3}
MIN_NODES = {"controlplane": 3, "worker": 1}


def names_with_role(cluster: Cluster, role: str) -> list[str]:
    """Return the nodes of a role that are not retiring."""
    return [node["name"] for node in cluster.topology["nodes"] if node["role"] == role and not node.get("retire")]


def upgrade_talos(cluster: Cluster, random: Random) -> str:
    return _bump_version(cluster, "talos", random, last=NEWEST_TALOS.minor)


def upgrade_kubernetes(cluster: Cluster, random: Random) -> str:
    """Upgrade to a Kubernetes version that the running Talos supports, ignoring a Talos upgrade in this round."""
    if not cluster.can_upgrade_kubernetes:
        return ""
    running = min(read_version(machine["talos"]) for machine in cluster.machines().values())
    return _bump_version(cluster, "kubernetes", random, last=SUPPORT[running.contract].kubernetes_to.minor)


def _bump_version(cluster: Cluster, key: str, random: Random, last: int) -> str:
    """Set the next patch release, or sometimes the next minor version up to ``last``."""
    minor, patch = map(int, cluster.topology["versions"][key].removeprefix("v1.").split("."))
    version = f"v1.{minor + 1}.0" if minor < last and random.random() < 0.3 else f"v1.{minor}.{patch + 1}"
    cluster.topology["versions"][key] = version
    return f"{key} {version}"


def switch_image(cluster: Cluster, random: Random) -> str:
    """Give one node another schematic of the same Talos version."""
    node = random.choice(cluster.topology["nodes"])
    node["image"] = "default" if node.get("image") == "other" else "other"
    return f"the {node['image']} image for {node['name']}"


def change_sysctl(cluster: Cluster, random: Random) -> str:
    """Change a setting that takes effect without a reboot."""
    folder, number = _patch_folder(cluster, random), random.randrange(100_000, 999_999)
    cluster.patch(f"{folder}/90-chaos.yaml", _sysctl_patch(cluster, "vm.max_map_count", number))
    return f"vm.max_map_count {number} for {folder}"


def _sysctl_patch(cluster: Cluster, name: str, value: int) -> str:
    if cluster.has_documents:
        return document("SysctlConfig", params={name: str(value)})
    return f"machine:\n  sysctls:\n    {name}: '{value}'\n"


def change_environment(cluster: Cluster, random: Random) -> str:
    """Change a setting that needs a reboot."""
    folder, number = _patch_folder(cluster, random), random.randrange(1000)
    if cluster.has_documents:
        patch = document("EnvironmentConfig", variables={"CHAOS": str(number)})
    else:
        patch = f"machine:\n  env:\n    CHAOS: '{number}'\n"
    cluster.patch(f"{folder}/91-chaos.yaml", patch)
    return f"CHAOS={number} for {folder}"


def _patch_folder(cluster: Cluster, random: Random) -> str:
    """Choose a patch folder. Most belong to one node, which is quicker to roll out than a role or all nodes."""
    return random.choice(
        ["all", *MAX_NODES, *(f"node/{name}" for role in MAX_NODES for name in names_with_role(cluster, role))]
    )


def add_node(cluster: Cluster, random: Random) -> str:
    return add_node_with_role(cluster, random.choice(sorted(MAX_NODES)))


def add_node_with_role(cluster: Cluster, role: str) -> str:
    taken = {node["name"] for node in cluster.topology["nodes"]}
    free = [number for number in range(1, 10) if f"lab-{role}-0{number}" not in taken]
    if len(names_with_role(cluster, role)) >= MAX_NODES[role]:
        return ""
    octet = {"controlplane": 10, "worker": 20}[role] + free[0]
    disk = {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}
    name = f"lab-{role}-0{free[0]}"
    control.delete_machine(name, at=cluster.run.socket)  # A retired machine has an older Talos on its disk.
    cluster.topology["nodes"].append({"name": name, "role": role, "address": f"127.0.10.{octet}", "installDisk": disk})
    return f"{name} joins"


def retire_node(cluster: Cluster, random: Random) -> str:
    """Retire a node, unless another is retiring."""
    role = random.choice(sorted(MAX_NODES))
    fewest = max(MIN_NODES[role], 2) if cluster.has_workloads else MIN_NODES[role]  # A last replica never drains.
    if len(names_with_role(cluster, role)) <= fewest or any("retire" in node for node in cluster.topology["nodes"]):
        return ""
    name = random.choice(names_with_role(cluster, role))
    cluster.node(name)["retire"] = True
    return f"{name} retires"


EDITS: Mapping[Action, int] = {
    upgrade_talos: 1,
    upgrade_kubernetes: 1,
    switch_image: 3,
    change_sysctl: 3,
    change_environment: 2,
    add_node: 3,
    retire_node: 3,
}
"""The edits and their weights. One that changes every node takes as long as ten other steps."""


def move_node(cluster: Cluster, random: Random) -> str:
    """Move a node to its second address, or back. This needs a round of its own, because it excludes an upgrade."""
    node = random.choice(cluster.topology["nodes"])
    network, _, octet = node["address"].rpartition(".")
    node["address"] = f"{network}.{(int(octet) + 100) % 200}"
    return f"{node['name']} moves to {node['address']}"


@dataclass(frozen=True)
class Files:
    """A commit of the stack file and the patches."""

    topology: Json
    patches: Mapping[Path, str]

    @classmethod
    def of(cls, cluster: Cluster) -> Files:
        return cls(copy.deepcopy(cluster.topology), {file: file.read_text() for file in _patch_files(cluster)})


def _patch_files(cluster: Cluster) -> list[Path]:
    return list((cluster.project / "patches").rglob("*-chaos.yaml"))


def revert(cluster: Cluster, files: Files) -> str:
    """Go back to a commit, except for what the change rules would reject: a minor version, or who is a member."""
    for file in _patch_files(cluster):
        file.unlink()
    for file, text in files.patches.items():
        file.write_text(text)
    for key, version in files.topology["versions"].items():
        if version.rpartition(".")[0] == cluster.topology["versions"][key].rpartition(".")[0]:
            cluster.topology["versions"][key] = version
    for earlier in files.topology["nodes"]:
        cluster.node(earlier["name"]).update(address=earlier["address"], image=earlier.get("image", "default"))
    return "a revert"


def delete_retired_entries(cluster: Cluster) -> None:
    """Delete the entries and patches of retired nodes."""
    entries: list[Json] = cluster.topology["nodes"]
    for node in [node for node in entries if node.get("retire")]:
        entries.remove(node)
        shutil.rmtree(cluster.project / "patches/node" / node["name"], ignore_errors=True)


def replace(cluster: Cluster, random: Random) -> str:
    name = random.choice([node["name"] for node in cluster.topology["nodes"]])
    cluster.replace(name)
    return f"{name} is replaced"


def hold(cluster: Cluster, random: Random) -> str:
    """Hold a node that may be off, while all others get a change. It then catches up."""
    node, is_off = random.choice(cluster.topology["nodes"]), random.random() < 0.5
    name, since = node["name"], len(cluster.journal())
    node["hold"] = True
    cluster.patch("all/93-chaos.yaml", _sysctl_patch(cluster, "fs.aio-max-nr", random.randrange(10**5, 10**6)))
    cluster.save()
    if is_off:
        cluster.power(name, "off")
    cluster.resume()
    others = {other["name"] for other in cluster.topology["nodes"]} - {name}
    assert set(cluster.machines_with("configuration", since)) == others, cluster.log_tail
    if is_off:
        cluster.power(name, "on")
    del node["hold"]
    cluster.save()
    cluster.resume()
    return f"{name} is held while it {'is off' if is_off else 'runs'}, and catches up"


def snapshot(cluster: Cluster, random: Random) -> str:
    return f"a snapshot in {Path(_snapshot(cluster)).name}"


def _snapshot(cluster: Cluster) -> str:
    return str(json.loads(cluster.cli("etcd", "snapshot", "--output", "json"))["where"])


def restore(cluster: Cluster, random: Random) -> str:
    """Take a snapshot, lose quorum by wiping etcd on a majority of the control planes, and restore."""
    location = _snapshot(cluster)
    victims = random.sample(
        names_with_role(cluster, "controlplane"), len(names_with_role(cluster, "controlplane")) // 2 + 1
    )
    since = len(cluster.journal())
    for name in victims:
        cluster.fault(name, "etcd-lost")
        cluster.power(name, "off")  # All are off before the first can rejoin.
    for name in victims:
        cluster.power(name, "on")
    for name in victims:
        eventually(lambda name=name: name in cluster.machines_with("boot", since), what=f"the boot of {name}")
        control.clear_fault(name, at=cluster.run.socket)
    eventually(lambda: not any(map(_has_quorum, cluster.machines().values())), what="the loss of quorum")
    cluster.cli("etcd", "restore", location, "--identity", str(cluster.identity), "--yes")
    return f"restored after {' and '.join(victims)} lost their data"


def _has_quorum(machine: Json) -> bool:
    return bool(machine["etcd"] and machine["etcd"]["healthy"])


COMMANDS: Mapping[Action, int] = {replace: 3, hold: 3, snapshot: 1, restore: 1}
"""The commands, which run only on a healthy cluster, and their weights."""
