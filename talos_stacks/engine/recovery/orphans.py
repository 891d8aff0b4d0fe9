"""What the modules that delete the orphans of each platform share."""

from typing import Any

from talos_stacks.engine.stack import PulumiError, PulumiStack, parse_json


class OrphanError(PulumiError):
    """Something that an interrupted update has created may still exist, because it could not be deleted."""


def decrypted_config(stack: PulumiStack) -> dict[str, Any]:
    """Return the stack's config. Raises OrphanError, because one that cannot be read may still have the credential."""
    if config := stack.config("--show-secrets"):
        return config
    result = stack.run("config", "--json", "--show-secrets")
    if result.returncode:
        raise OrphanError(f"it may exist, and the credential for its deletion cannot be read: {result.stderr.strip()}")
    return parse_json(result.stdout)
