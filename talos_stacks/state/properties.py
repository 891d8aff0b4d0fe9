"""The inputs and outputs of our own resources that the readers of a state need. They are stored, so none may change."""

BACK = "back"
"""The output that a refresh sets if the removed kubeadm machine is running again."""

MACHINE = "machine"
"""The input with the ID of a machine that the user's program has created."""
