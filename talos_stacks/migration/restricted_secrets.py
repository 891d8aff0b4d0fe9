"""The uses of a secret that a pull request may not add, and the credentials that no patch should read."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Finding, Location, Path
from talos_stacks.machineconfig import Patch, Plan
from talos_stacks.machineconfig.model import PatchDocument, parse
from talos_stacks.machineconfig.paths import setting_of, without_indexes
from talos_stacks.machineconfig.placeholder import secrets_in
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.fields import ANY
from talos_stacks.machinery.yaml.entries import Entry
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import platform_secrets
from talos_stacks.topology.secret_names import PROGRAM_CREDENTIALS

_UNINTERPRETED = (("machine", "env"), ("cluster", "inlineManifests", ANY, "contents"))
"""Other settings in which the checks judge only the form of a secret."""


@dataclass(frozen=True)
class RestrictedUse:
    """One value of a patch that uses a secret. Uses are equal if they put the same text into the same field."""

    secret: str
    """The secret's name. It is empty for a JSON patch that copies a value, which may be any secret."""
    document: str
    path: Path
    text: str = field(repr=False)
    location: Location = field(compare=False)


def program_credentials(topology: Topology) -> frozenset[str]:
    """Return the names of the secrets that only the program needs, such as the platform's credential."""
    return PROGRAM_CREDENTIALS.union(platform_secrets(topology))


def credential_warnings(plan: Plan) -> Iterator[Finding]:
    """Warn about each patch that reads a credential of the program. Earlier releases allowed that, so it works."""
    credentials = program_credentials(plan.topology)
    for name, file in plan.secrets.items():
        if name in credentials:
            message = f"gives the cluster {name}, a credential that only talos-stacks needs"
            hint = "create a credential with only the rights that the cluster needs, and store it under another name"
            yield Finding(Location(file), message, hint)


def restricted_uses(plan: Plan, credentials: Collection[str]) -> Iterator[RestrictedUse]:
    """Yield each use of one of these credentials, and of any other secret outside the fields that are meant for one.

    The checks run again with the real values, and some of them evaluate a field, such as a disk selector. With a secret
    in such a field, the presence of an error would tell its value one character at a time.
    """
    if not plan.secrets:
        return
    of_nodes = (patch for patches in plan.patches.values() for patch in patches)
    for patch in dict.fromkeys((*of_nodes, *plan.withheld)):
        uses = list(_uses_in(patch, credentials))
        yield from uses
        unplaced = patch.secrets.intersection(credentials) - {use.secret for use in uses}
        for name in sorted(unplaced):
            yield RestrictedUse(name, "", (), patch.text, Location(patch.file))


def _uses_in(patch: Patch, credentials: Collection[str]) -> Iterator[RestrictedUse]:
    try:
        documents = parse(patch.text)
    except ConfigError:  # no secret is substituted into such a patch, and the checks report it
        return
    for document in documents:
        for entry in document.entries:
            location = Location(patch.file, patch.line(entry.line))
            if not document.is_mapping and len(entry.path) == 1 and (source := entry.get("from")):
                target = entry.get("path")
                yield RestrictedUse("", "", (source.text,), target.text if target else "", location)
            for name in _restricted_names(document, entry, credentials):
                if name in patch.secrets:
                    text = entry.text if name in secrets_in(entry.text) else ""
                    yield RestrictedUse(name, document.qualified_name, without_indexes(entry.path), text, location)


def _restricted_names(document: PatchDocument, entry: Entry, credentials: Collection[str]) -> list[str]:
    """Return the secrets in a value's key, and those in the value that a pull request may not put there."""
    names = secrets_in(str(entry.path[-1])) if entry.path else []
    for name in secrets_in(entry.text):
        if name in credentials or not _is_meant_for_secrets(document, entry.path):
            names.append(name)
    return list(dict.fromkeys(names))


def _is_meant_for_secrets(document: PatchDocument, path: Path) -> bool:
    if not document.is_mapping:  # a JSON patch, whose paths say nothing about the field
        return False
    setting = setting_of(document.qualified_name, path)
    return looks_secret(path, None) or looks_secret(setting, None) or is_within(setting, *_UNINTERPRETED)
