"""What is asked of the Kubernetes API of a cluster: Nodes, and moving pods away from one."""

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_not_found
from talos_stacks.clients.kubernetes.drain import DrainError, drain
from talos_stacks.clients.kubernetes.nodes import Node

__all__ = ["Client", "DrainError", "KubernetesError", "Node", "drain", "unless_not_found"]
