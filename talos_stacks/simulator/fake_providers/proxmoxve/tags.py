"""Which tags the token may set, as in PVE/GuestHelpers.pm of pve-guest-common."""

from collections.abc import Collection

from talos_stacks.simulator.fake_providers.proxmoxve import site
from talos_stacks.simulator.fake_providers.proxmoxve.errors import missing_permission
from talos_stacks.simulator.fake_providers.store import State


def allowed(state: State) -> list[str]:
    """Return what ``get_allowed_tags`` does. With ``user-allow=free``, the token may also set others."""
    options, is_privileged = site.datacenter_options(), not site.lacks_privilege("Sys.Modify")
    tags = set()
    if _policy() != "none" or is_privileged:
        tags.update(options.get("user-tag-access", {}).get("user-allow-list", ()))
    if _policy() in ("free", "existing") or is_privileged:
        for vm in state["vms"].values():
            tags.update(vm.get("has", {}).get("tags") or ())
    registered = set(options.get("registered-tags", ()))
    return sorted(tags | registered if is_privileged else tags - registered)


def check(state: State, old: Collection[str], new: Collection[str]) -> None:
    """Raise ApiError if the token may not add or remove one of the tags (``assert_tag_permissions``)."""
    if not site.lacks_privilege("Sys.Modify"):
        return
    registered = site.datacenter_options().get("registered-tags", ())
    for tag in sorted(set(new) - set(old)) + sorted(set(old) - set(new)):
        if tag in registered or (_policy() != "free" and tag not in allowed(state)):
            raise missing_permission(f"/, Sys.Modify for modifying tag '{tag}'")


def _policy() -> str:
    return str(site.datacenter_options().get("user-tag-access", {}).get("user-allow", "free"))
