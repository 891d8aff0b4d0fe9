"""A small Scaleway API client, for the calls that the Scaleway provider does not cover."""

from talos_stacks.clients.scaleway.client import Client, ScalewayError

__all__ = ["Client", "ScalewayError"]
