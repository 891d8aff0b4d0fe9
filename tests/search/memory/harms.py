"""Record what the guards exist to prevent, as the cluster sees it."""

from collections import Counter

from talos_stacks.clients.talos.models import Stage
from tests.memory_cluster.defects import is_affected
from tests.memory_cluster.etcd import Etcd
from tests.memory_cluster.machine import Machine


class Harms:
    """``events`` has everything that a guard may refuse. ``outages`` counts how often each machine went down."""

    def __init__(self, memory, monkeypatch):
        self.events = set()
        self.outages = Counter()
        self._memory = memory
        go_down, activate, remove = Machine.go_down, Machine.activate, Etcd.remove

        def watched_go_down(machine, *arguments, **options):
            if not machine.stage.is_going_down:
                self.note_outage(machine)
            go_down(machine, *arguments, **options)

        def watched_activate(machine, config):
            was_broken = is_broken(machine)
            activate(machine, config)
            if is_broken(machine) and not was_broken:
                self.events.add(f"{machine.name} was broken")

        def watched_remove(etcd, member_id):
            names, had_quorum = set(etcd.names), etcd.leader is not None
            remove(etcd, member_id)
            self.events.update(f"{name} was removed from etcd" for name in names - set(etcd.names))
            if had_quorum and etcd.leader is None:
                self.events.add("etcd lost quorum")

        monkeypatch.setattr(Machine, "go_down", watched_go_down)
        monkeypatch.setattr(Machine, "activate", watched_activate)
        monkeypatch.setattr(Etcd, "remove", watched_remove)
        memory.on_change = self._note_change

    def clear(self):
        self.events.clear()
        self.outages.clear()

    def note_outage(self, machine):
        """Call this just before a machine goes down."""
        name, memory = machine.name, self._memory
        self.outages[name] += 1
        self.events.add(f"{name} went down")
        if any(_is_application_on(pod, name) for pod in memory.kubernetes.pods.values()):
            self.events.add(f"{name} went down without a drain")
        for other in memory.machines.values():
            if other is not machine and _is_out_of_service(other):
                self.events.add(f"{name} went down while {other.name} was down")
        voters = [member for member in memory.etcd.members if not member.is_learner]
        others = [other for other in memory.machines.values() if other is not machine and other.reaches_etcd_peers]
        if machine.member in voters and sum(other.member in voters for other in others) <= len(voters) // 2:
            self.events.add("etcd lost quorum")

    def _note_change(self, call):
        match call.name:
            case "Reset":
                labels = [partition.label for partition in call.request.system_partitions_to_wipe]
                self.events.add(f"{call.target} erased {[*labels, *call.request.user_disks_to_wipe] or 'its disk'}")
            case "ApplyConfiguration" | "BlockDeviceWipe" | "Bootstrap" | "EtcdDefragment" | "Install" | "Upgrade":
                self.events.add(f"{call.name} on {call.target}")
            case "EtcdAlarmDisarm":
                self.events.add("the alarms were cleared")
            case "evict" if not call.target.startswith("talos-stacks-probe"):
                self.events.add(f"a pod of {call.target.partition('-')[0]} was evicted")
            case "delete":
                self.events.add(f"{call.target} was deleted")


def _is_application_on(pod, name):
    owners = [owner["kind"] for owner in pod["metadata"].get("ownerReferences", ())]
    return pod["spec"].get("nodeName") == name and owners == ["ReplicaSet"]


def is_broken(machine):
    """Return whether a machine's config or version keeps its kubelet or its API server from running."""
    defects = machine.cluster.defects
    has_api_defect = machine.is_control_plane and is_affected(machine, defects.api_server)
    return has_api_defect or is_affected(machine, defects.kubelet)


def _is_out_of_service(machine):
    return not machine.is_on or machine.stage is not Stage.RUNNING or is_broken(machine)
