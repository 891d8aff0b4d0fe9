"""The gates that inspect simulated machines."""

from unittest.mock import AsyncMock

import pulumi
from talos_stacks.components.rollout.context import NodeRegistry, RolloutContext
from talos_stacks.components.rollout.effect_gate import EffectGate
from talos_stacks.components.rollout.hardware_gate import HardwareGate

from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.inspection.recorded_machines import RecordedMachines
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.state.deployed import AppliedConfig, DeployedState
from tests.components.rollout.support import lab_topology
from tests.documents import document
from tests.versions import CONTRACT

OCTETS = {"a": 11, "b": 12, "c": 13}
HARDWARE = {"disks": [{"serial": "SYS"}, {"name": "/dev/sdb", "serial": "DATA", "size": 4 << 30}], "assumes": ()}
NO_LABELS = document("KubeNodeConfig", labels={"$patch": "delete"}, taints={"$patch": "delete"})  # no Kubernetes runs


class Update:
    """The gates of one update. ``desired`` and ``applied`` have the patches of each node."""

    def __init__(self, lab, desired, applied=None, timeout=60, replaced=(), project=None, **stack):
        nodes = [
            {"name": name, "role": "controlplane", "address": f"{lab.network}.{octet}", "installDisk": {"serial": "S"}}
            for name, octet in OCTETS.items()
        ]
        network = {"nodes": f"{lab.network}.0/24", "vip": lab.vip, "interface": "e"}
        self.topology = topology = lab_topology(nodes=nodes, network=network, **stack)
        self.a, self.b, self.c = topology.nodes

        def text(name, patches):
            no_labels = [NO_LABELS] if lab.contract == CONTRACT else []
            return lab.configuration(name, "controlplane", *no_labels, *patches.get(name, ()))

        self.configs = {name: text(name, desired) for name in OCTETS}
        state = DeployedState(
            nodes={
                name: AppliedConfig(name, f"{lab.network}.{OCTETS[name]}", text(name, applied))
                for name in applied or ()
            },
            replaced_nodes=frozenset(replaced),
        )
        registry = NodeRegistry(configs={name: pulumi.Output.from_input(it) for name, it in self.configs.items()})
        access = AsyncMock(return_value=lab.credentials()), WaitOptions(timeout=timeout)
        recorded = RecordedMachines(project, "office", topology) if project else None
        context = RolloutContext(topology, topology.nodes, *access, state, registry, recorded=recorded)
        self.hardware = HardwareGate(context)
        self.effects = EffectGate(context)
        self.probe = HealthProbe(topology, (), *access)


async def boot(lab, names="abc", **hardware):
    return [await lab.in_maintenance(name, OCTETS[name], **HARDWARE, **hardware) for name in names]
