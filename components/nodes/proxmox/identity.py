"""Tell a node's VM from another guest that has its ID."""

from .deployed import DeployedVm
from .observations import Observation


def identity_problem(name: str, vm: DeployedVm, observation: Observation) -> str:
    """Return why the observed guest is not a node's VM, with the fix. It continues a sentence after the node's name.

    It is empty for the node's VM. The caller reports a guest that is missing or could not be read.
    """
    guest = observation.guest or {}
    awaits_its_name = vm.is_imported and vm.outputs.get("name") != name
    if awaits_its_name or guest.get("name") in (None, name) or guest.get("pool") == vm.pool:
        return ""
    return (
        f"has the VM ID {vm.vm_id}, but that guest is named {guest['name']} and is not in the stack's pool;"
        f" if it is the node's VM, run `qm set {vm.vm_id} --name {name}`; if it has only got the ID of a"
        " deleted VM, give it another ID, and run `talos-stacks pulumi refresh`"
    )
