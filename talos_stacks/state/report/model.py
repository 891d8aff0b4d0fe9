"""What one run of the program reports. The report has no secret, so it names a machine config by its digest."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from talos_stacks.state.host_outage import HostOutage
from talos_stacks.state.report.differences import Differences
from talos_stacks.state.report.machines import MachineChange
from talos_stacks.state.vm_migrations import VmMigration

VERSION = 7
"""A release that changes any class in the report increments this. A command rejects any other version."""


@dataclass(frozen=True)
class FoundTalos:
    """The Talos that a node runs or has installed."""

    version: str
    schematic: str


@dataclass(frozen=True)
class FoundConfig:
    """The machine config that a node has, in terms of one that the state stores."""

    digest: str
    """The SHA-256 of the applied config, or of a target of the unfinished update."""
    image_sources: Mapping[str, str]
    """The SHA-256 of the stored config with each Kubernetes component's image, which may contain a secret.

    An upgrade changes the images apart from the rest.
    """
    other_images: Mapping[str, str]
    """The images that no stored config has, by component."""
    is_marked: bool = False
    """Whether the node needs its config again, even if the files ask for the same one."""


@dataclass(frozen=True)
class FoundWork:
    """What an unfinished update has done to the nodes beyond the state, by node name."""

    addresses: Mapping[str, str] = field(default_factory=dict)
    talos: Mapping[str, FoundTalos] = field(default_factory=dict)
    configs: Mapping[str, FoundConfig] = field(default_factory=dict)
    unchecked: Sequence[str] = ()
    """The nodes that could not be queried."""
    unbooted: Mapping[str, FoundTalos] = field(default_factory=dict)
    """The Talos that a node has installed and not booted yet."""


@dataclass(frozen=True)
class OpenRecord:
    """Work on a node that was not seen to finish, as an annotation of a Node records it."""

    node: str
    kind: str
    """The name of the annotation, without its prefix."""
    cause: str
    way_out: str
    is_held: bool = False

    def __str__(self) -> str:
        return f"{self.node}: {self.cause}; {self.way_out}"

    def to_json(self) -> dict[str, str | bool]:
        """Return the record as `status` and `preview` print it."""
        return {"node": self.node, "kind": self.kind, "cause": self.cause, "hint": self.way_out, "held": self.is_held}


@dataclass(frozen=True)
class ProgramReport:
    """The results of a preview or an update. A program that fails has reported only what it knew by then."""

    inputs: Sequence[str] = ()
    """A name and a digest for each input that the program has read, joined by an equals sign."""
    renamed_to: str = ""
    """The name that the ``Cluster`` component needs in the state before the program can continue."""
    unplannable: Sequence[str] = ()
    """What the next update does that Pulumi's update plan cannot hold, such as "renews a client certificate"."""
    openstack_identity: Mapping[str, str] = field(default_factory=dict)
    """The inputs of the OpenStack provider that say who logs in. Only a state check reports them."""
    outage: HostOutage = field(default_factory=HostOutage)
    """What the update does about offline hosts."""
    deletion_obstacles: Sequence[str] | None = None
    """Why the platform would not delete the machines. None unless the program has checked all of them."""
    found: FoundWork = field(default_factory=FoundWork)
    differences: Differences | None = None
    """None in an update. With the stack file's topology, also before the first config and while one is unknown."""
    growing: Sequence[str] = ()
    """The nodes that need a reboot to fill a larger disk."""
    machine_updates: Sequence[str] = ()
    """The nodes that are drained before the rollout, for an update of a machine that the program has created."""
    rejoining_first: Sequence[str] = ()
    """The nodes that have lost their machines, and rejoin before any healthy node changes."""
    joining_before_upgrades: Sequence[str] = ()
    """The nodes that join or rejoin without waiting for a Kubernetes upgrade."""
    migrations: Mapping[str, VmMigration] = field(default_factory=dict)
    """The VMs that migrate to another host, by node name."""
    machines: Mapping[str, MachineChange] = field(default_factory=dict)
    """The VMs that may change or are held, by node name. Only Pulumi's steps say which of them the update changes."""
    unverified: Sequence[str] = ()
    """Why nodes are not known to run their configs at the end of an update."""
    caveats: Sequence[str] = ()
    """Other reasons why an update without steps does not leave the stack up to date."""
    is_settled: bool = False
    """Whether the preview of an `up` has observed that an update without steps would find and store nothing."""
    unrefreshed: Sequence[str] = ()
    """The names of the nodes, and descriptions of other things, that a refresh could not read. A warning says why."""
    unfinished: Sequence[OpenRecord] = ()
    """The records on the Nodes. Only a preview with a refresh reads them, and a warning describes each."""
    deviating: Sequence[str] = ()
    """The nodes whose drains or reboots may differ from the plan. A warning has told the user why."""
