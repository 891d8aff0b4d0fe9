"""The names behind the stack key ``talosAccess``, which the program, the provider and `talos-stacks login` share."""

from typing import Literal, get_args

TalosRole = Literal["os:admin", "os:operator", "os:reader", "os:etcd:backup"]
TALOS_ROLES: tuple[TalosRole, ...] = get_args(TalosRole)
"""The roles that a group can have, from the highest to the lowest."""
NAMESPACE = "talos-access"
"""The Kubernetes namespace with the Secret of each role."""
CONFIG_MAP = "cluster"
"""The ConfigMap with what the talosconfig in a Secret lacks: the cluster's name, endpoints and nodes."""
MANUAL = "docs/how-to/credentials.md"


def account_name(role: str) -> str:
    """Return the name of a role's Talos ServiceAccount, and of its Secret, Role and RoleBinding."""
    return role.removeprefix("os:").replace(":", "-")


ROLES_HELP = """roles:
  os:reader       status, the logs of all pods, and Talos's manifests, which contain the bootstrap token
  os:operator     the same, and reboots, packet captures and etcd snapshots
  os:etcd:backup  etcd snapshots and status
  os:admin        everything, including the CA keys

The bootstrap token does not expire. It gives the identity of any node, and so the Secrets of its pods.
When someone leaves, run `rotate-ca talos`, `rotate-token` and `rotate-ca kubernetes`, and replace the
Secrets that they may have read (docs/how-to/credentials.md#remove-access)."""
