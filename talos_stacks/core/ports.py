"""Default ports of the APIs on a node."""

TALOS_API_PORT = 50000
KUBERNETES_API_PORT = 6443
