"""What is asked of the Kubernetes API of a cluster: Nodes, and moving pods away from one."""

from kubeapi.client import Client, KubernetesError, unless_not_found
from kubeapi.drain import DrainError, drain
from kubeapi.nodes import Node

__all__ = ["Client", "DrainError", "KubernetesError", "Node", "drain", "unless_not_found"]
