"""The one disk of a Longhorn Node, and the rules of Longhorn's webhook for its changes.

Source: longhorn-manager v1.12.1, controller/node_controller.go and webhook/resources/node/validator.go.
"""

from dataclasses import dataclass, field
from typing import Any, Self

DISK_NAME = "default-disk"
USER_VOLUME = "longhorn"
"""A machine that joins with a user volume of this name has its replicas there, and not in /var/lib/longhorn."""
_USER_VOLUME_PATH = f"/var/mnt/{USER_VOLUME}/"


class DiskChangeError(ValueError):
    """The webhook has rejected a change."""


def _default_spec() -> dict[str, Any]:
    return {"path": "/var/lib/longhorn/", "diskType": "filesystem", "allowScheduling": True}


@dataclass
class LonghornDisk:
    """``spec`` is None while the disk is removed from its Node."""

    spec: dict[str, Any] | None = field(default_factory=_default_spec)
    erased_at: float | None = None
    """When the disk lost the UUID that Longhorn has recorded, or None if it still has it."""

    @classmethod
    def on_user_volume(cls) -> Self:
        """Return a disk whose data path is the user volume."""
        return cls({**_default_spec(), "path": _USER_VOLUME_PATH})

    @property
    def is_user_volume(self) -> bool:
        """Whether the disk is the user volume, which a reset keeps."""
        return self.spec is not None and self.spec.get("path") == _USER_VOLUME_PATH

    @property
    def is_erased(self) -> bool:
        """Whether the disk's UUID differs from the recorded one."""
        return self.erased_at is not None

    @property
    def is_usable(self) -> bool:
        """Whether the disk can hold replicas."""
        return self.spec is not None and not self.is_erased

    def change(self, spec: dict[str, Any] | None) -> None:
        """Change, remove or add the disk. Raises DiskChangeError."""
        if spec is None and self.spec and (self.spec.get("allowScheduling") or self.is_usable):
            raise DiskChangeError(f"disable the disk {DISK_NAME}, and remove its replicas, before you delete it")
        if spec is not None and self.spec is None:
            self.erased_at = None
        self.spec = spec
