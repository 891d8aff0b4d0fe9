"""A small Kubernetes API client: Nodes, cordon and drain, server-side apply, and Talos's manifest inventory."""

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_not_found
from talos_stacks.clients.kubernetes.drain import DrainError, drain
from talos_stacks.clients.kubernetes.nodes import Node

__all__ = ["Client", "DrainError", "KubernetesError", "Node", "drain", "unless_not_found"]
