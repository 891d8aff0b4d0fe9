"""Check the API server's audit policy and anonymous access."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, did_you_mean
from talos_stacks.machineconfig.checks.audit_rules import SELECTORS
from talos_stacks.machineconfig.final_config import FinalConfig

_AUTHENTICATION = "KubeAuthenticationConfig"
_POLICY = ("cluster", "apiServer", "auditPolicy")
_OMISSIONS = ("omitStages", "omitManagedFields")
_POLICY_KEYS = (
    ((), ("apiVersion", "kind", "metadata", "rules", *_OMISSIONS)),
    (("rules", "*"), ("level", *SELECTORS, *_OMISSIONS)),
    (("rules", "*", "resources", "*"), ("group", "resources", "resourceNames")),
)
"""The keys of each map in an audit policy, which Talos decodes strictly."""


def check_audit_policy(final: FinalConfig) -> Iterator[Finding]:
    """Reject an unknown key in the audit policy, because Talos then starts no control plane pod."""
    for steps, keys in _POLICY_KEYS if final.node.is_controlplane else ():
        for title, path, values in final.all_at(*_POLICY, *steps):
            for key in (key for key in values if key not in keys) if isinstance(values, dict) else ():
                message = f"Talos cannot read the audit policy, so no control plane pod starts: unknown key {key}"
                yield final.finding(
                    message, f"fix the name{did_you_mean(str(key), keys)}", title=title, path=(*path, key)
                )


def check_anonymous_access(final: FinalConfig) -> Iterator[Finding]:
    """Reject a KubeAuthenticationConfig without anonymous, because it allows anonymous requests everywhere."""
    for document in final.configuration.of_kind(_AUTHENTICATION):
        if "anonymous" not in (document.values.get("configuration") or {}):
            message = "does not set anonymous, so the API server accepts anonymous requests on all paths"
            hint = "add anonymous: {enabled: true, conditions: [{path: /livez}, {path: /readyz}, {path: /healthz}]}"
            yield final.finding(message, hint, title=document.title, path=("configuration",))
