"""The zones in which the nodes' machines are."""

from talos_stacks.state import StateIndex, urn_name


def machine_zones(state: StateIndex) -> dict[str, str]:
    """Return by node name the zone of its Scaleway Instance, or else of the volumes that its next Instance needs."""
    scaleway = state.of_package("scaleway")
    zones = {urn_name(volume.parent): volume.outputs.get("zone") for volume in scaleway.recorded("Volume").values()}
    zones |= {name: server.outputs.get("zone") for name, server in scaleway.recorded("Server").items()}
    return {name: str(zone) for name, zone in zones.items() if zone}
