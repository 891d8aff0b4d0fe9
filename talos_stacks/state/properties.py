"""The inputs and outputs of our own resources that the readers of a state need. They are stored, so none may change."""

BACK = "back"
"""The output that a refresh sets if the removed kubeadm machine is running again."""

MACHINE = "machine"
"""The input with the ID of a machine that the user's program has created."""

CA_KINDS = ("talos", "kubernetes")
"""The CAs that can be rotated, by their names in the stack file."""
TOKEN = "token"  # noqa: S105 - the bootstrap token's name in the stack file
KINDS = {**{name: f"{name.title()} CA" for name in CA_KINDS}, TOKEN: "bootstrap token"}
"""Everything that can be rotated, with its name in messages."""
