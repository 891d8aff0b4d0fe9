"""The table of all RPC handlers, by method path."""

from collections.abc import Mapping

from talos_stacks.simulator.machine.api.apply import apply_configuration
from talos_stacks.simulator.machine.api.cosi import COSI
from talos_stacks.simulator.machine.api.dispatch import RpcHandler
from talos_stacks.simulator.machine.api.etcd import ETCD
from talos_stacks.simulator.machine.api.health import HEALTH
from talos_stacks.simulator.machine.api.inspect import CONTAINERS, INSPECT, events
from talos_stacks.simulator.machine.api.lifecycle import LIFECYCLE, RESET, WIPE, kubeconfig
from talos_stacks.simulator.machine.api.upgrade import IMAGES, LIFECYCLE_SERVICE, UPGRADE_CALLS

HANDLERS: Mapping[str, RpcHandler] = {
    **INSPECT,
    **CONTAINERS,
    **LIFECYCLE,
    **RESET,
    **WIPE,
    **ETCD,
    **IMAGES,
    **UPGRADE_CALLS,
    **LIFECYCLE_SERVICE,
    **HEALTH,
    **COSI,
    "/machine.MachineService/ApplyConfiguration": apply_configuration,
    "/machine.MachineService/Events": events,
    "/machine.MachineService/Kubeconfig": kubeconfig,
}
