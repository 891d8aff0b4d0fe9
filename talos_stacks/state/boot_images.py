"""The images that the nodes' machines were created from."""

from talos_stacks.state import StateIndex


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
