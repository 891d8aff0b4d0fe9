"""What updates remember about earlier changes, because no machine config shows it.

The record is in the outputs of ``MachineSecrets``, which an update stores before it changes a node.
"""

import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex

_EARLIER, _IS_COMPLETE, _KEPT = "earlierValues", "knowsEarlierValues", "keptBehavior"


@dataclass(frozen=True, kw_only=True)
class ChangeRecord:
    """The values that a revert may restore, and the behavior of earlier Talos versions that nodes keep."""

    earlier: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The digests of the values that each subject may return to."""
    is_complete: bool = False
    """False for a cluster from a release without this record, which has applied breaking changes with a warning."""
    kept: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """The nodes that keep the old behavior, by the id of a Talos version's change."""

    @classmethod
    def of(cls, state: StateIndex) -> "ChangeRecord":
        """Read a state. Without its key, there are no earlier values."""
        outputs = state.cluster.outputs(tokens.MACHINE_SECRETS)
        return cls(
            earlier=outputs.get(_EARLIER) or {},
            is_complete=outputs.get(_IS_COMPLETE) is True,
            kept=outputs.get(_KEPT) or {},
        )

    def outputs(self, encrypt: Callable[[Any], Any]) -> dict[str, Any]:
        """Return the outputs that store the record, if any. A digest would confirm the guess of a weak secret."""
        outputs = {_EARLIER: self.earlier and encrypt(self.earlier), _IS_COMPLETE: self.is_complete, _KEPT: self.kept}
        return {name: value for name, value in outputs.items() if value}

    def can_return_to(self, subject: str, value: object) -> bool:
        """Return whether a change of a subject to this value is a revert."""
        return _digest(value) in self.earlier.get(subject, ())

    def with_earlier(self, subject: str, value: object) -> "ChangeRecord":
        """Return a record in which a subject may return to a value."""
        digests = sorted({*self.earlier.get(subject, ()), _digest(value)})
        return replace(self, earlier={**self.earlier, subject: digests})

    def without(self, subject: str) -> "ChangeRecord":
        """Return a record in which a subject has no way back."""
        return replace(self, earlier={name: digests for name, digests in self.earlier.items() if name != subject})


def _digest(value: object) -> str:
    """A value can be a private key."""
    return hashlib.sha256(json.dumps(value, sort_keys=True, default=str).encode()).hexdigest()[:16]
