"""Machine configs for comparison, each with a redacted copy that is safe to show."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.machineconfig.paths import Documents
from talos_stacks.machineconfig.redaction import DocumentPath, redact_live, redact_rendered, secret_paths


@dataclass(frozen=True)
class ComparableConfig:
    """One side of a comparison."""

    documents: Documents = field(repr=False)
    redacted: Documents = field(repr=False)
    """The documents with their secrets redacted."""
    secret_paths: frozenset[DocumentPath] = frozenset()
    """The locations of values that derive from a secret of the stack."""


def with_secret_paths(rendered: Documents, secret_paths: frozenset[DocumentPath]) -> ComparableConfig:
    """Prepare a rendered machine config, given the locations of its secrets."""
    return ComparableConfig(rendered, redact_rendered(rendered, secret_paths), secret_paths)


def comparable_pair(
    running: str, rendered: str, *, with_placeholders: str | None, version: str, secrets: Iterable[str]
) -> tuple[ComparableConfig, ComparableConfig]:
    """Prepare a node's running config and its rendered one. Raises ConfigError.

    ``with_placeholders`` is the node's ``placeholder_config``, and ``secrets`` has all secret values of the stack.
    """
    live, desired = normalize_configs([running, rendered], version)
    hidden = None if with_placeholders is None else normalize_configs([with_placeholders], version)[0]
    new = with_secret_paths(desired, secret_paths(desired, hidden))
    return ComparableConfig(live, redact_live(live, new.redacted, secrets)), new
