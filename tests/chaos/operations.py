"""What a person does to a cluster: edits of its stack file and patches, and commands beside them."""

import json
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from random import Random

from talos_stacks.simulator import control
from tests.chaos.cluster import Cluster
from tests.e2e.support.rehearsal import Json
from tests.waiting import eventually

Act = Callable[[Cluster, Random], str]
"""Does one thing and returns what it was; empty where the cluster, as it is, does not allow it."""

MOST = {"controlplane": 5, "worker": 3}
FEWEST = {"controlplane": 3, "worker": 1}


def nodes(cluster: Cluster, role: str) -> list[str]:
    """The names of a role's nodes, but of none that retires."""
    return [each["name"] for each in cluster.topology["nodes"] if each["role"] == role and not each.get("retire")]


def upgrade(cluster: Cluster, random: Random) -> str:
    """Another Talos."""
    return _next(cluster, "talos", random, last=14)


def upgrade_kubernetes(cluster: Cluster, random: Random) -> str:
    """Another Kubernetes that the Talos on record can run: it changes after Talos did, so not in the same round."""
    if not cluster.has_kubernetes:
        return ""
    running = min(each["talos"] for each in cluster.machines)
    return _next(cluster, "kubernetes", random, last=int(running.split(".")[1]) + 23)


def _next(cluster: Cluster, what: str, random: Random, last: int) -> str:
    """The next patch release, or at times the first of the next minor version."""
    minor, patch = map(int, cluster.topology["versions"][what].removeprefix("v1.").split("."))
    version = f"v1.{minor + 1}.0" if minor < last and random.random() < 0.3 else f"v1.{minor}.{patch + 1}"
    cluster.topology["versions"][what] = version
    return f"{what} {version}"


def other_image(cluster: Cluster, random: Random) -> str:
    """Another schematic under the same version, for one node."""
    node = random.choice(cluster.topology["nodes"])
    node["image"] = "default" if node.get("image") == "other" else "other"
    return f"the {node['image']} image for {node['name']}"


def edit(cluster: Cluster, random: Random) -> str:
    """A patch that machines take while they run."""
    where, number = _level(cluster, random), random.randrange(100_000, 999_999)
    cluster.patch(f"{where}/90-chaos.yaml", f"machine:\n  sysctls:\n    vm.max_map_count: '{number}'\n")
    return f"vm.max_map_count {number} for {where}"


def edit_that_reboots(cluster: Cluster, random: Random) -> str:
    """A patch that needs a reboot."""
    where, number = _level(cluster, random), random.randrange(1000)
    cluster.patch(f"{where}/91-chaos.yaml", f"machine:\n  env:\n    CHAOS: '{number}'\n")
    return f"CHAOS={number} for {where}"


def _level(cluster: Cluster, random: Random) -> str:
    """A folder of patches: mostly that of one node, which takes less time than a role, or all."""
    return random.choice(["all", *MOST, *(f"node/{name}" for role in MOST for name in nodes(cluster, role))])


def add(cluster: Cluster, random: Random) -> str:
    """A node that is not there yet."""
    role = random.choice(sorted(MOST))
    taken = {each["name"] for each in cluster.topology["nodes"]}
    free = [number for number in range(1, 10) if f"lab-{role}-0{number}" not in taken]
    if len(nodes(cluster, role)) >= MOST[role]:
        return ""
    octet = {"controlplane": 10, "worker": 20}[role] + free[0]
    disk = {"busPath": "/pci0000:00/0000:00:05.0/virtio2/"}
    name = f"lab-{role}-0{free[0]}"
    control.delete_machine(name, at=cluster.run.socket)  # one that has retired: it has an older Talos on its disk
    cluster.topology["nodes"].append({"name": name, "role": role, "address": f"127.0.10.{octet}", "installDisk": disk})
    return f"{name} joins"


def retire(cluster: Cluster, random: Random) -> str:
    """A node that leaves, one at a time; its entry goes when it has left."""
    role = random.choice(sorted(MOST))
    if len(nodes(cluster, role)) <= FEWEST[role] or any("retire" in each for each in cluster.topology["nodes"]):
        return ""
    name = random.choice(nodes(cluster, role))
    cluster.node(name)["retire"] = True
    return f"{name} retires"


EDITS: Mapping[Act, int] = {
    upgrade: 1,
    upgrade_kubernetes: 1,
    other_image: 3,
    edit: 3,
    edit_that_reboots: 2,
    add: 3,
    retire: 3,
}
"""What is edited, and how often: what changes every machine takes as long as ten other steps."""


def without_retired(cluster: Cluster) -> None:
    """Take out the entries of nodes that have left, and their patches."""
    entries: list[Json] = cluster.topology["nodes"]
    for each in [each for each in entries if each.get("retire")]:
        entries.remove(each)
        shutil.rmtree(cluster.project / "patches/node" / each["name"], ignore_errors=True)


def replace(cluster: Cluster, random: Random) -> str:
    """A machine that is made anew under its name."""
    name = random.choice([each["name"] for each in cluster.topology["nodes"]])
    cluster.replace(name)
    return f"{name} is replaced"


def snapshot(cluster: Cluster, random: Random) -> str:
    """A snapshot."""
    return f"a snapshot in {Path(_snapshot(cluster)).name}"


def _snapshot(cluster: Cluster) -> str:
    return str(json.loads(cluster.talos_stacks("etcd", "snapshot", "--output", "json"))["where"])


def restore(cluster: Cluster, random: Random) -> str:
    """A snapshot; then two control planes lose what they have of etcd, and with it the majority; then a restore."""
    where = _snapshot(cluster)
    planes = random.sample(nodes(cluster, "controlplane"), len(nodes(cluster, "controlplane")) // 2 + 1)
    since = len(cluster.journal())
    for name in planes:
        cluster.fault(name, "etcd-lost")
        cluster.power(name, "off")  # all of them, before the first could join again
    for name in planes:
        cluster.power(name, "on")
    for name in planes:
        booted = {"event": "boot", "machine": name}
        eventually(
            lambda: any(booted.items() <= each.items() for each in cluster.journal()[since:]),  # noqa: B023
            what=f"the boot of {name}",
        )
        control.clear_fault(name, at=cluster.run.socket)
    eventually(lambda: not any(_leads(each) for each in cluster.machines), what="the rest to know no leader")
    cluster.talos_stacks("etcd", "restore", where, "--identity", str(cluster.identity), "--yes")
    return f"restored after {' and '.join(planes)} lost their data"


def _leads(machine: Json) -> bool:
    """Whether its member of etcd answers with a majority behind it."""
    return bool(machine["etcd"] and machine["etcd"]["healthy"])


COMMANDS: Mapping[Act, int] = {replace: 3, snapshot: 1, restore: 1}
"""What is done beside the file, to a cluster that is whole, and how often."""
