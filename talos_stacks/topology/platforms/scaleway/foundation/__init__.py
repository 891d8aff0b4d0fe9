"""The ``foundation`` key of a stack file: shared infrastructure for clusters, and the outputs that they read."""

from talos_stacks.topology.platforms.scaleway.foundation.compatibility import foundation_mismatches
from talos_stacks.topology.platforms.scaleway.foundation.loader import foundation_warnings, load_foundation
from talos_stacks.topology.platforms.scaleway.foundation.outputs import OUTPUT, Outputs, check_outputs, read_outputs
from talos_stacks.topology.platforms.scaleway.foundation.settings import (
    SECRETS,
    Bucket,
    Foundation,
    PrivateNetwork,
    PublicGateway,
    SecretContainer,
)
