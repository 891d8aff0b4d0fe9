"""What stands before a cluster: the key ``foundation`` of a stack file, and what is told of it to who builds on it."""

from talos_stacks.topology.platforms.scaleway.foundation.compatibility import misplaced
from talos_stacks.topology.platforms.scaleway.foundation.loader import load_foundation
from talos_stacks.topology.platforms.scaleway.foundation.outputs import OUTPUT, Outputs, check_outputs, read_outputs
from talos_stacks.topology.platforms.scaleway.foundation.settings import (
    SECRETS,
    Bucket,
    Foundation,
    PrivateNetwork,
    PublicGateway,
    SecretContainer,
)
