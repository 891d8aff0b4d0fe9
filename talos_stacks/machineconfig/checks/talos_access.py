"""Check what the stack key ``talosAccess`` grants, and how it combines with the user's patches."""

from collections.abc import Iterator

from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.model import deletes_document
from talos_stacks.machineconfig.talos_access import ACCESS_SOURCE, API_ACCESS, AUDIT
from talos_stacks.machinery.values import get
from talos_stacks.topology.talos_access import NAMESPACE

ADMIN = "talos-access-admin"
_AUTHENTICATORS = ("oidc-issuer-url", "authentication-config", "authentication-token-webhook-config-file")


def check_admin_role(final: FinalConfig) -> Iterator[Finding]:
    """Require a waiver as the opt-in for `os:admin` in `talosAccess`, because that role can read the CA keys."""
    for group, roles in final.topology.talos_access.items() if _applies(final) else ():
        if "os:admin" in roles:
            message = "lets the group read the CA keys, so a member can keep full access after leaving it"
            hint = f"use os:operator, or opt in with `waivers: [{{check: {ADMIN}, reason: ...}}]`"
            yield Finding.at(("talosAccess", group), "os:admin", message, hint)


def check_not_disabled(final: FinalConfig) -> Iterator[Finding]:
    """Reject a patch that disables Talos API access from Kubernetes, which `talosAccess` would enable again."""
    own = _without_access_patch(final)
    if own is None:
        return
    message = "disables Talos API access from Kubernetes, which talosAccess needs"
    hint, values = "remove this setting, or talosAccess", API_ACCESS.values(own)
    if values.get("enabled") is False:
        yield own.finding(message, hint, path=(*API_ACCESS.field, "enabled"))
    elif not values:  # the document has no key that disables it, so a patch deletes it instead
        patches = NodePatches(own.topology, own.node, own.patches)
        for part in patches.parts:
            if part.document.kind == API_ACCESS.kind and deletes_document(part.document):
                yield patches.finding(part, None, message, hint)


def check_shared_roles(final: FinalConfig) -> Iterator[Finding]:
    """Warn when `talosAccess` makes more roles available in the namespaces that a patch allows.

    Talos has one list of roles and one of namespaces, and does not pair them.
    """
    own = _without_access_patch(final)
    if own is None:
        return
    values, key = API_ACCESS.values(own), "allowedKubernetesNamespaces"
    namespaces = [name for name in values.get(key) or () if name != NAMESPACE]
    gained = [role for role in final.topology.talos_access_groups if role not in (values.get("allowedRoles") or ())]
    if namespaces and gained:
        title, path = API_ACCESS.locate(own)
        message = (
            f"whoever can create a talos.dev ServiceAccount in {join_names(namespaces)} can now also get"
            f" {join_names(gained)}, because Talos does not pair the roles of talosAccess with a namespace"
        )
        hint = (
            "let only administrators create those, then waive this check"
            " (docs/how-to/credentials.md#your-own-talos-api-access)"
        )
        yield own.finding(message, hint, title=title, path=(*path, key))


def check_audit_stages(final: FinalConfig) -> Iterator[Finding]:
    """Reject an audit policy that omits ResponseComplete, the stage that shows who used `talosAccess`."""
    stages = AUDIT.values(final).get("omitStages") if _applies(final) else None
    if isinstance(stages, list) and "ResponseComplete" in stages:
        title, path = AUDIT.locate(final)
        message = "omits ResponseComplete for all rules, so the log would not show who got credentials by talosAccess"
        yield final.finding(message, "omit the stage in single rules instead", title=title, path=(*path, "omitStages"))


def check_authenticator(final: FinalConfig) -> Iterator[Finding]:
    """Warn about `talosAccess` if the API server has no identity provider."""
    if not _applies(final) or final.topology.api_server.oidc:
        return
    arguments = final.find("cluster", "apiServer", "extraArgs") or {}
    documents = final.configuration.of_kind("KubeAuthenticationConfig")
    has_issuer = any(get(document.values, "configuration", "jwt") for document in documents)
    has_webhook = bool(final.configuration.of_kind("KubeAuthenticationWebhookConfig"))
    if not has_issuer and not has_webhook and not any(name in arguments for name in _AUTHENTICATORS):
        message = "applies only to the groups in client certificates, because the API server has no identity provider"
        yield Finding.at(("talosAccess",), NOTHING, message, "set apiServer.oidc")


def _applies(final: FinalConfig) -> bool:
    return bool(final.topology.talos_access) and final.node.is_controlplane


def _without_access_patch(final: FinalConfig) -> FinalConfig | None:
    """Return the config with only the user's own Talos API access, or None if ``talosAccess`` added nothing to it."""
    patches = [patch for patch in final.patches if patch.source != ACCESS_SOURCE] if _applies(final) else final.patches
    own = build_shared_config(final.topology, final.node, patches) if len(patches) < len(final.patches) else None
    return own if isinstance(own, FinalConfig) else None
