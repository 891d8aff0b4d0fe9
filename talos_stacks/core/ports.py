"""The default ports of the APIs on a node, and a port forward to one."""

from dataclasses import dataclass

TALOS_API_PORT = 50000
KUBERNETES_API_PORT = 6443
KUBEPRISM_PORT = 7445


@dataclass(frozen=True)
class PortForward:
    """A TCP port forward from a public port of the gateway to a private address and port."""

    public: int
    address: str
    private: int
