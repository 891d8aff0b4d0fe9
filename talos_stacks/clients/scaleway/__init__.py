"""What is asked of Scaleway's API itself, where no provider plugin does it."""

from talos_stacks.clients.scaleway.client import Client, ScalewayError

__all__ = ["Client", "ScalewayError"]
