"""The bare-metal clusters of the whole stacks, and what those on Proxmox VE have in common with them."""

import re
import uuid
from dataclasses import dataclass, replace
from typing import Any

from tests.versions import DEFAULT

NETWORK = "10.9.0"
FREE_ADDRESS = f"{NETWORK}.99"
Json = dict[str, Any]


@dataclass(frozen=True)
class Cluster:
    """A cluster and its stack. Commands name ``target``, and mistakes involve ``sibling``, a node of the same role."""

    name: str
    vip: str
    addresses: dict[str, str]
    """By node. The first is the bootstrap node, and the last two are the target and its sibling."""
    other_target: str = ""

    @property
    def target(self) -> str:
        return self.other_target or list(self.addresses)[-2]

    @property
    def sibling(self) -> str:
        return list(self.addresses)[-1]

    @property
    def control_planes(self) -> list[str]:
        return [name for name in self.addresses if "cp" in name]

    def topology(self, recipient: str) -> Json:
        """Return the cluster in the stack file. All stacks share the key of their backups."""
        return {
            "name": self.name,
            "versions": dict(DEFAULT),
            "secrets": {"generate": True},
            "network": {"nodes": f"{NETWORK}.0/24", "gateway": f"{NETWORK}.1", "interface": "eth0", "vip": self.vip},
            "platform": {"kind": "bare-metal"},
            "allowSchedulingOnControlPlanes": True,
            "rollout": {"timeout": 60},
            "backup": {"recipients": [recipient], "to": f"backups/{self.name}"},
            "nodes": [self.entry(name) for name in self.addresses],
        }

    def entry(self, name: str) -> Json:
        """Return a node in the stack file. Its data disks are /dev/sdb and /dev/sdc."""
        return {
            "name": name,
            "role": "controlplane" if name in self.control_planes else "worker",
            "address": self.addresses[name],
            "installDisk": {"serial": serial(name, "system")},
            "disks": {disk: {"serial": serial(name, disk)} for disk in ("first", "second")},
        }

    def disk_of(self, machine: str, disk: str) -> tuple[str, str]:
        """Return a machine's UUID, as the lab derives it, and the serial of one of its disks."""
        return str(uuid.uuid5(uuid.NAMESPACE_DNS, machine)), serial(machine, disk)

    def disks_in(self, erasure: Json) -> set[tuple[str, str]]:
        """Return the disks that a journal entry shows as erased by a command. Only the test deletes machines."""
        if erasure["what"] == "deletion":
            return set()
        return {(erasure["uuid"], serial) for serial in erasure["serials"]}


def mentions(text: str, name: str) -> bool:
    return bool(re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text))


def serial(machine: str, disk: str) -> str:
    return f"{machine}-{disk}"


SMALL = Cluster("small", f"{NETWORK}.5", {"small-cp": f"{NETWORK}.11", "w-1": f"{NETWORK}.21", "w-2": f"{NETWORK}.22"})
"""The subject of most commands, because it is rebuilt quickly."""
TRIO = Cluster("trio", f"{NETWORK}.6", {"cp-1": f"{NETWORK}.31", "cp-2": f"{NETWORK}.32", "cp-3": f"{NETWORK}.33"})
"""The subject of the commands that need several etcd members."""
FOUR = replace(TRIO, name="four", addresses=TRIO.addresses | {"w-1": f"{NETWORK}.21"})
"""The subject of the accidents. It has a lab of its own."""
COPY = Cluster("copy", f"{NETWORK}.7", {"copy-cp": f"{NETWORK}.41"})
"""A third stack, which is never deployed. The lab needs it to have a machine of its own."""
