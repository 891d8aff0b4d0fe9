"""The table of all RPC handlers, by method path."""

from collections.abc import Mapping

from talos_stacks.simulator.machine.api import apply, cosi, etcd, health, inspect, lifecycle, upgrade
from talos_stacks.simulator.machine.api.dispatch import RpcHandler

HANDLERS: Mapping[str, RpcHandler] = {
    "/machine.MachineService/ApplyConfiguration": apply.apply_configuration,
    **cosi.HANDLERS,
    **etcd.HANDLERS,
    **health.HANDLERS,
    **inspect.HANDLERS,
    **lifecycle.HANDLERS,
    **upgrade.HANDLERS,
}
