"""Whether a machine can seal a key with a TPM."""

from talos_stacks.topology.node import Node
from talos_stacks.topology.topology import Topology


def unsealed(topology: Topology, node: Node) -> tuple[str, str] | None:
    """Why it cannot, and the cure; None where it can."""
    image = topology.images.get(node.image)
    if not node.has_tpm:
        given = f"set {node.tpm_setting} for it in the stack file, or " if node.tpm_setting else ""
        return "seals a key with a TPM, and the machine has none", f"{given}use a key of kms, static or nodeID"
    if image and not image.secure_boot:
        return (
            f"seals a key with a TPM, and the image {node.image} is not for secure boot, without which Talos cannot"
            " seal it",
            f"set secureBoot: true in images.{node.image} in the stack file, or use another kind of key",
        )
    return None
