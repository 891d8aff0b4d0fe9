"""Compare the config keys of a stack file with those that its patches and platform read."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.engine.passphrase import empty_passphrase, given_passphrase
from talos_stacks.findings import NOTHING, Finding, nearest, secret_placeholder
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.migration.exposed_secrets import keys_in_git, plaintext_secrets
from talos_stacks.migration.restricted_secrets import program_credentials
from talos_stacks.project import PROJECT
from talos_stacks.topology.platforms import PLATFORMS, platform_secrets
from talos_stacks.topology.platforms.scaleway.foundation import SECRETS
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY, RECOVERED_SECRETS_KEY, SNAPSHOT_IDENTITY_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY
from talos_stacks.topology.stackfile import KEYS, PARTS

_UNUSED = "is not used"


def key_errors(file: StackFile, plan: Plan | None) -> Iterator[Finding]:
    """Report misspelled config keys and top-level keys. ``plan`` is None for a stack without a cluster."""
    for key in file.unknown_keys:
        suggestion = nearest(key, KEYS)
        hint = f'did you mean "{suggestion}"?' if suggestion else "remove it"
        yield Finding.at((key,), NOTHING, "is not a valid top-level key", hint)
    for key, suggestion in _unused_keys(file, plan):
        if suggestion:
            yield Finding.at((f"{PROJECT}:{key}",), NOTHING, _UNUSED, f'did you mean "{PROJECT}:{suggestion}"?')


def missing_secrets(file: StackFile, plan: Plan) -> Iterator[Finding]:
    """Report secrets that patches use but the stack does not have.

    Platform credentials may be missing, so that a stack file can be checked before they are set.
    """
    credentials = PLATFORMS[plan.topology.platform.kind].cluster_secrets
    for name, source in sorted(plan.secrets.items()):
        if name not in credentials and file.is_missing(name):
            hint = f"set it with `talos-stacks pulumi config set --secret {name} --stack {file.name}`"
            yield Finding.at((f"{PROJECT}:{name}",), NOTHING, f"is missing, but {source} uses it", hint)


def exposed_secrets(file: StackFile, plan: Plan | None) -> list[Finding]:
    """Report what gives a secret to the readers of the repository. Such a finding blocks only if it is new.

    Trying a passphrase takes half a second, so one that is not in the environment is left to the preview.
    """
    readable = {key: value for key, value in file.config.items() if value != secret_placeholder(key)}
    names = {*plan.secrets, *program_credentials(plan.topology)} if plan else SECRETS
    found = list(plaintext_secrets(file.name, readable, names).values())
    found += empty_passphrase(file.name, file.folder) if given_passphrase() == "" else ()
    found += keys_in_git(file.folder, plan.topology.secrets.import_from) if plan else ()
    return [replace(item, blocks_if_new=True) for item in found if not (plan and is_waived(plan.topology, item))]


def key_warnings(file: StackFile, plan: Plan | None) -> Iterator[Finding]:
    """Report unused keys. They may be obsolete, or set ahead of the patch that will use them."""
    for key, suggestion in _unused_keys(file, plan):
        if not suggestion:
            yield Finding.at((f"{PROJECT}:{key}",), NOTHING, _UNUSED, "remove it")


def _unused_keys(file: StackFile, plan: Plan | None) -> Iterator[tuple[str, str]]:
    """Yield each unused key, with the known key that it may be a typo of."""
    known = {*PARTS, *(SECRETS if "foundation" in file.config else ())}
    if plan:
        known |= {SNAPSHOT_IDENTITY_KEY, RECOVERED_SECRETS_KEY, *plan.secrets, *platform_secrets(plan.topology)}
        known |= {MACHINE_SECRETS_KEY, BOOTSTRAP_TOKEN_KEY} if plan.topology.secrets.import_from is not None else set()
    for key in file.config if plan is None or plan.is_complete else ():
        if key not in known and ":" not in key:
            yield key, nearest(key, known)
