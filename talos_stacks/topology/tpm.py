"""Check whether a node can seal a disk encryption key with a TPM."""

from talos_stacks.topology.node import Node
from talos_stacks.topology.topology import Topology


def tpm_error(topology: Topology, node: Node) -> tuple[str, str] | None:
    """Return a message and a hint if the node cannot seal a key with a TPM, or None if it can."""
    image = topology.images.get(node.image)
    if not node.has_tpm:
        add_tpm = f"set {node.tpm_setting} on the node in the stack file, or " if node.tpm_setting else ""
        return "requires a TPM, but the node has none", f"{add_tpm}use a kms, static or nodeID key"
    if image and not image.secure_boot:
        return (
            f"requires Secure Boot to seal the key with the TPM, but image {node.image} is not a Secure Boot image",
            f"set secureBoot: true in images.{node.image} in the stack file, or use another kind of key",
        )
    return None
