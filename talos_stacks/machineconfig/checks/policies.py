"""Check the API server's audit rules, encryption providers and anonymous access."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import Path, all_at
from talos_stacks.machinery.encryption import ENCRYPTION_KIND

_RULES = ("cluster", "apiServer", "auditPolicy", "rules")
_NON_SELECTING_KEYS = frozenset(("level", "omitStages", "omitManagedFields"))
"""Audit rule keys that do not narrow which requests the rule matches."""
_AUTHENTICATION = "KubeAuthenticationConfig"
_RESOURCES = ("config", "resources", "*", "resources", "*")


def check_unreachable_rules(final: FinalConfig) -> Iterator[Finding]:
    """Warn about audit rules after a catch-all rule, and a second key list for a resource, as the first match wins."""
    rules = [rule for _, rule in all_at(final.configuration.fields, *_RULES, "*")]
    catch_all = next(
        (index for index, rule in enumerate(rules) if isinstance(rule, dict) and rule.keys() <= _NON_SELECTING_KEYS),
        len(rules),
    )
    if catch_all + 1 < len(rules):
        message = f"this audit rule never matches, because rule {catch_all + 1} before it matches everything"
        yield final.finding(message, "move it before that rule", path=(*_RULES, catch_all + 1))
    first: dict[str, Path] = {}
    for title, path, resource in final.all_at(*_RESOURCES, kinds=(ENCRYPTION_KIND,)):
        if first.setdefault(str(resource), path) != path:
            source = final.source_of(first[str(resource)], title)
            message = f"these keys for {resource} are never used, because the keys in {source} come first"
            yield final.finding(message, "remove them", title=title, path=path, value=str(resource))


def check_anonymous_access(final: FinalConfig) -> Iterator[Finding]:
    """Warn when a KubeAuthenticationConfig omits anonymous, which then allows anonymous requests everywhere."""
    for document in final.configuration.of_kind(_AUTHENTICATION):
        if "anonymous" not in (document.values.get("configuration") or {}):
            message = "does not set anonymous, so the API server accepts anonymous requests on all paths"
            hint = "add anonymous: {enabled: false}, or limit it with conditions for paths such as /livez"
            yield final.finding(message, hint, title=document.title, path=("configuration",))
