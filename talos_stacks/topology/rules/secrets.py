"""Validation rules for the source of the machine secrets."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.topology.topology import Topology


def check_secrets_source(topology: Topology) -> Iterator[Finding]:
    """Require machine secrets to be either generated or imported.

    A section with only ``rotations`` is valid, and means that the secrets were generated.
    """
    secrets = topology.secrets
    if secrets.generate and secrets.import_from is not None:
        hint = "remove generate to import the secrets, or remove importFrom to generate them"
        yield Finding.at(("secrets", "importFrom"), secrets.import_from, "conflicts with generate: true", hint)
    if not secrets.generate and secrets.import_from is None and not secrets.rotations:
        hint = "set generate: true, or set importFrom to the path of a secrets.yaml"
        yield Finding.at(("secrets",), NOTHING, "has no source", hint)
