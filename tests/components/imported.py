"""The secrets of stacks that import their machines."""

_SCALEWAY_SECRETS = (f"scaleway{owner}{key}Key" for owner in ("", "Cluster") for key in ("Access", "Secret"))
SECRETS = dict.fromkeys(("proxmoxApiToken", "openstackSecret", *_SCALEWAY_SECRETS), "none")
