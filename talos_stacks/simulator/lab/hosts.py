"""Take a Proxmox VE host of a lab down, and bring it back."""

import asyncio

from talos_stacks.findings import join_names
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.proxmoxve import hosts
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile


def set_state(run: Run, stack: StackFile, host: str, state: str) -> str:
    """Make a host ``down``, ``isolated`` or ``up``, and describe the result. Raises LabError."""
    if stack.platform != "proxmox":
        raise LabError(f"{stack.name} is not on Proxmox VE, so it has no hosts; use `talos-stacks lab power`")
    store = Store(run.folder / "proxmox.json")
    names = hosts.names(store.read(), stack.cluster)
    if host not in names:
        raise LabError(f"unknown host {host}; hosts in this lab: {', '.join(names)}")
    machines = SimulatorClient(run.socket)
    if state == "up":
        changed = asyncio.run(hosts.bring_up(store, machines, host))
        effect = "started"
    else:
        changed = asyncio.run(hosts.take_down(store, machines, host, cuts_power=state == "down"))
        effect = "lost power"
    return f"{host} is {state}" + (f"; {join_names(changed)} {effect}" if changed else "")
