"""Find the keys of the stack's snapshots before the program has registered its machine secrets."""

from talos_stacks.core import tokens
from talos_stacks.lifecycle.snapshots.settings import OwnKeys
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.secrets import from_properties
from talos_stacks.state import StateIndex
from talos_stacks.topology.secret_names import SNAPSHOT_IDENTITY_KEY

from .plan import RenderedStack


def snapshot_keys(plan: RenderedStack, state: StateIndex, corrected: Bundle | None = None) -> OwnKeys:
    """Use the secrets that the state will have after this update. ``corrected`` replaces the stored ones."""
    etcd_ca = plan.secrets_source.etcd_ca if plan.secrets_source else None
    secrets = state.only(tokens.SECRETS)
    if corrected:
        etcd_ca = corrected.etcd
    elif stored := secrets.output("machineSecrets") if secrets else None:
        etcd_ca = from_properties(stored).etcd
    return OwnKeys(etcd_ca, plan.config.get(SNAPSHOT_IDENTITY_KEY) or "")
