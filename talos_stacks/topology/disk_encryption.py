"""How the disks of a machine are encrypted: what opens them."""

from typing import Annotated, Self

from pydantic import Field, model_validator

from talos_stacks.topology.model import Model, refuse
from talos_stacks.topology.types import Flag, Https, matching, typed

_KEY = r"[A-Za-z][A-Za-z0-9_-]*"
_KEY_NAME = matching(_KEY, "the name of a secret", "write a letter first, then letters, digits, - and _")


class DiskEncryption(Model):
    """Keys to the disks of a machine, each of which opens them. Talos encrypts a partition when it makes it."""

    tpm: Flag = False
    """A key that the machine's TPM seals; its image is one with secureBoot."""
    kms: Https | None = Field(default=None, examples=["https://kms.example.net:4050"])
    """The URL of a server that seals a key. The machine boots only while that answers, if it has no other key."""
    node_id: Flag = Field(default=False, alias="nodeID")
    """A key made of the machine's UUID: it protects a disk that is taken away from its machine."""
    passphrase: Annotated[str, *typed(_KEY_NAME, "diskPassphrase", _KEY)] | None = None
    """The secret of this stack that opens all but the partition STATE too: beside that one Talos keeps it in clear."""

    @model_validator(mode="after")
    def _opens_state(self) -> Self:
        if not (self.tpm or self.kms or self.node_id):
            refuse("has no key with which the machine opens its disk by itself", "add tpm, kms or nodeID", hidden=True)
        return self
