"""The uses of a secret that a pull request may not add, and the credentials that no patch should read."""

from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from talos_stacks.findings import Finding, Location, Path
from talos_stacks.lifecycle.snapshots.settings import IDENTITY
from talos_stacks.machineconfig import Patch, Plan
from talos_stacks.machineconfig.documents import PatchDocument, parse
from talos_stacks.machineconfig.paths import without_indexes
from talos_stacks.machineconfig.placeholder import secrets_in
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.entries import Entry
from talos_stacks.migration.lost_state import RECOVERED_SECRETS_KEY
from talos_stacks.migration.secrets_source import BOOTSTRAP_TOKEN_KEY, MACHINE_SECRETS_KEY
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS, platform_secrets
from talos_stacks.topology.platforms.bare_metal.bmc import Bmc

_ALWAYS_CREDENTIALS = frozenset(
    (
        IDENTITY,
        MACHINE_SECRETS_KEY,
        RECOVERED_SECRETS_KEY,
        BOOTSTRAP_TOKEN_KEY,
        Bmc.model_fields["username_secret"].default,
        Bmc.model_fields["password_secret"].default,
        *(name for platform in PLATFORMS.values() for name in platform.secrets),
    )
)
_JSON_POINTERS = ("path", "from")


@dataclass(frozen=True)
class RestrictedUse:
    """One value of a patch that uses a secret. Uses are equal if they put the same text into the same field."""

    secret: str
    is_credential: bool
    """Whether the secret is a credential of the program. Otherwise, the use is in a map key or a document's name."""
    document: str
    path: Path
    text: str = field(repr=False)
    location: Location = field(compare=False)


def program_credentials(topology: Topology) -> frozenset[str]:
    """Return the names of the secrets that only the program needs, such as the platform's credential."""
    return _ALWAYS_CREDENTIALS.union(platform_secrets(topology))


def credential_warnings(plan: Plan) -> Iterator[Finding]:
    """Warn about each patch that reads a credential of the program. Earlier releases allowed that, so it works."""
    credentials = program_credentials(plan.topology)
    for name, file in plan.secrets.items():
        if name in credentials:
            message = f"gives the cluster {name}, a credential that only talos-stacks needs"
            hint = "create a credential with only the rights that the cluster needs, and store it under another name"
            yield Finding(Location(file), message, hint)


def restricted_uses(plan: Plan, credentials: Collection[str]) -> Iterator[RestrictedUse]:
    """Yield each use of one of these credentials, and of any secret in a map key or in a document's name.

    A preview shows keys and names. It hides those with a secret only by comparing them with the stack's secrets.
    """
    of_nodes = (patch for patches in plan.patches.values() for patch in patches)
    for patch in dict.fromkeys((*of_nodes, *plan.secret_manifests)):
        if not patch.is_secret:
            continue
        uses = list(_uses_in(patch, credentials))
        yield from uses
        unplaced = patch.secrets.intersection(credentials) - {use.secret for use in uses}
        for name in sorted(unplaced):
            yield RestrictedUse(name, True, "", (), patch.text, Location(patch.file))


def _uses_in(patch: Patch, credentials: Collection[str]) -> Iterator[RestrictedUse]:
    try:
        documents = parse(patch.text)
    except ConfigError:  # no secret is substituted into such a patch, and the checks report it
        return
    for document in documents:
        for entry in document.entries:
            in_names = secrets_in(str(entry.path[-1])) if entry.path else []
            in_value = secrets_in(entry.text)
            if _is_name(document, entry):
                in_names += in_value
            for name in dict.fromkeys((*in_names, *in_value)):
                if name in patch.secrets and (name in credentials or name in in_names):
                    yield RestrictedUse(
                        name,
                        name in credentials,
                        document.qualified_name,
                        without_indexes(entry.path),
                        entry.text if name in in_value else "",
                        Location(patch.file, patch.line(entry.line)),
                    )


def _is_name(document: PatchDocument, entry: Entry) -> bool:
    """Return whether a value names a document or, in a JSON patch, the keys that an operation changes."""
    if document.is_mapping:
        return entry.path == ("name",)
    return len(entry.path) == 2 and entry.path[-1] in _JSON_POINTERS
