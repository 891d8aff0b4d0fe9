"""What the credential of a provider in the state may do on OpenStack."""

from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.findings import join_names
from talos_stacks.platforms.clients import deployed_openstack_login, platform_client
from talos_stacks.state import StateIndex, StateResource


async def probe_credential(
    inputs: Mapping[str, Any], resources: Sequence[StateResource], state: StateIndex, *, must_delete: bool
) -> str:
    """Return what the credential of a provider lacks for its resources, as the rest of a sentence, or ""."""
    login = deployed_openstack_login(inputs, inputs.get("password") or inputs.get("applicationCredentialSecret", ""))
    if login is None:
        return "has no authUrl in the state"
    token = await platform_client(login, state).log_in()
    owners = {item.outputs["tenantId"] for item in resources if item.outputs.get("tenantId")}
    project = token["project"]["id"]
    if owners and project not in owners:
        return f"belongs to the project {project}, but the stack's resources are in {join_names(sorted(owners))}"
    if not must_delete:
        return ""
    if {role["name"] for role in token["roles"]} == {"reader"}:
        return "has only the role reader"
    rules = token.get("application_credential", {}).get("access_rules")
    if rules and not any(rule["service"] == "compute" and rule["method"] == "DELETE" for rule in rules):
        return "has no access rule for deleting a server"
    return ""
