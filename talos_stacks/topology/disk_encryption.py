"""The keys that unlock a node's encrypted disks."""

from typing import Annotated, Self

from pydantic import Field, model_validator

from talos_stacks.topology.model import Model, reject
from talos_stacks.topology.types import Flag, Https, secret_name


class DiskEncryption(Model):
    """Disk encryption keys, any one of which unlocks the disks. Talos encrypts a partition only when creating it."""

    tpm: Flag = False
    """Use a key sealed by the node's TPM. Requires an image with `secureBoot`."""
    kms: Https | None = Field(default=None, examples=["https://kms.example.net:4050"])
    """The URL of a Talos KMS server that seals a key. Without another key, the node boots only while it is up."""
    node_id: Flag = Field(default=False, alias="nodeID")
    """Use a key derived from the machine's UUID. This protects only a disk that is removed from its machine."""
    passphrase: Annotated[str, *secret_name("diskPassphrase")] | None = None
    """The name of a stack secret that holds a recovery passphrase. It does not unlock the STATE partition, because
    Talos would store it there in plaintext."""

    @model_validator(mode="after")
    def _validate_automatic_key(self) -> Self:
        if not (self.tpm or self.kms or self.node_id):
            reject("has no key that lets the node unlock its disks at boot", "add tpm, kms or nodeID", hidden=True)
        return self
