"""The entries of a node that is being replaced. A smaller ``minute`` means an older entry."""

from talos_stacks.core import tokens
from talos_stacks.state.update_records import BEGUN, begun_output

PREFIX = "urn:pulumi:trial::own::"


def entry(*types, name="w-1", minute=None, **marks):
    created = {} if minute is None else {"created": f"2026-12-01T00:{minute:02}:00.123456789Z"}
    return {"urn": f"{PREFIX}{'$'.join(types)}::{name}", "type": types[-1], **created, **marks}


def vm(minute, **marks):
    return entry(tokens.PROXMOX_NODE, tokens.PROXMOX_VM, minute=minute, **marks)


def membership(minute, **marks):
    return entry(tokens.BRING_UP, tokens.MEMBERSHIP, minute=minute, **marks)


def release(minute, **marks):
    return entry(tokens.BRING_UP, tokens.RELEASE, minute=minute, **marks)


def apply(minute, **marks):
    return entry(tokens.BRING_UP, tokens.CONFIGURATION_APPLY, minute=minute, **marks)


UNFINISHED = entry(tokens.MACHINE_SECRETS, name="machine-secrets", outputs={BEGUN: begun_output("1", ())})
