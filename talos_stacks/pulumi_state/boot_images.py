"""The images that the nodes' machines were created from."""

from talos_stacks.pulumi_state import StateIndex


def boot_images(state: StateIndex) -> dict[str, str]:
    """Return by node name the image of its Scaleway Instance. The name is empty if the state lacks that image."""
    scaleway = state.of_package("scaleway")
    names = {image.id: name for name, image in scaleway.recorded("Image").items()}
    return {
        name: names.get(server.outputs.get("image", ""), "") for name, server in scaleway.recorded("Server").items()
    }
