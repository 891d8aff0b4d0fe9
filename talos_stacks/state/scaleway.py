"""What the state says about Scaleway's Instances, their volumes and the gateway."""

from talos_stacks.core import tokens
from talos_stacks.state import StateIndex, urn_name
from talos_stacks.state.resource import StateResource


def machine_zones(state: StateIndex) -> dict[str, str]:
    """Return by node name the zone of its Scaleway Instance, or else of the volumes that its next Instance needs."""
    scaleway = state.of_package("scaleway")
    zones = {urn_name(volume.parent): volume.outputs.get("zone") for volume in scaleway.recorded("Volume").values()}
    zones |= {name: server.outputs.get("zone") for name, server in scaleway.recorded("Server").items()}
    return {name: str(zone) for name, zone in zones.items() if zone}


def boot_images(state: StateIndex) -> dict[str, str]:
    """Return by node name the image of its Scaleway Instance. The name is empty if the image is another tool's."""
    scaleway = state.of_package("scaleway")
    names = {image.id: name for name, image in scaleway.recorded("Image").items()}
    found = {}
    for node, server in scaleway.recorded("Server").items():
        # Scaleway names a root volume after its image, which may have been deleted since.
        volume_name = (server.outputs.get("rootVolume") or {}).get("name") or ""
        former_image = volume_name.partition("_")[0] if ".qcow2_" in volume_name else ""
        found[node] = names.get(server.outputs.get("image", ""), former_image)
    return found


_SEPARATOR = "@"


def volume_generations(state: StateIndex) -> dict[str, list[StateResource]]:
    """Return the volumes by their names on the platform, oldest first.

    A Scaleway node gets a new volume for /var with each new Instance. Its Pulumi name ends with a generation, as in
    ``worker-ephemeral@2``, and the state has both volumes until the replacement has finished.
    """
    generations: dict[str, list[StateResource]] = {}
    for volume in sorted(state.recorded("Volume").values(), key=_generation):
        generations.setdefault(platform_name(volume), []).append(volume)
    return generations


def current_volumes(state: StateIndex) -> dict[str, StateResource]:
    """Return by its name on the platform each volume that an Instance has, or else the newest one."""
    servers = state.recorded(tokens.SCALEWAY_SERVER).values()
    attached = {volume_id for server in servers for volume_id in server.output("additionalVolumeIds") or ()}
    return {
        name: next((volume for volume in volumes if volume.id in attached), volumes[-1])
        for name, volumes in volume_generations(state).items()
    }


def successor_name(volume: StateResource) -> str:
    return f"{platform_name(volume)}{_SEPARATOR}{_generation(volume) + 1}"


def is_attached(volume: StateResource, state: StateIndex) -> bool:
    server = state.recorded(tokens.SCALEWAY_SERVER).get(volume.node_name)
    if server:
        return volume.id in (server.output("additionalVolumeIds") or ())
    return volume.name in state.recorded("VolumeAttach")


def platform_name(volume: StateResource) -> str:
    """Return a volume's name without its generation."""
    return volume.name.partition(_SEPARATOR)[0]


def _generation(volume: StateResource) -> int:
    return int(volume.name.partition(_SEPARATOR)[2] or 1)


OPEN_PORT = "openKubernetesPort"
"""The output of the platform's component."""


def open_kubernetes_port(state: StateIndex) -> int | None:
    port = state.outputs(tokens.SCALEWAY_PLATFORM).get(OPEN_PORT)
    return int(port) if port else None
