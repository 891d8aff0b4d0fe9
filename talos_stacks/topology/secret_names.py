"""The names of the stack secrets that the product itself reads."""

from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.platforms.bare_metal.settings import Bmc
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

SNAPSHOT_IDENTITY_KEY = "snapshotIdentity"
"""The age identity that opens snapshots beside the derived one."""
RECOVERED_SECRETS_KEY = "recoveredSecrets"
"""The running cluster's secrets.yaml. While it is set, every update is an import."""
BOOTSTRAP_TOKEN_KEY = "bootstrapToken"  # noqa: S105 - a config key
"""The secret that is required with a kubeadm PKI directory."""

PROGRAM_CREDENTIALS = frozenset(
    (
        SNAPSHOT_IDENTITY_KEY,
        MACHINE_SECRETS_KEY,
        RECOVERED_SECRETS_KEY,
        BOOTSTRAP_TOKEN_KEY,
        Bmc.model_fields["username_secret"].default,
        Bmc.model_fields["password_secret"].default,
        *(name for platform in PLATFORMS.values() for name in platform.secrets),
    )
)
"""The credentials that only the program needs, on any platform."""
CLUSTER_CREDENTIALS = frozenset(
    ("argocdRedis", "gitopsKey", *(name for platform in PLATFORMS.values() for name in platform.cluster_secrets))
)
"""The credentials that the built-in patches and manifests give to the cluster."""
