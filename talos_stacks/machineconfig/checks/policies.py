"""What the API server goes through in order: audit rules, keys for encryption at rest; and whom it lets in unnamed."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.machineconfig.paths import Path, all_at
from talos_stacks.machinery.encryption import ENCRYPTION

_RULES = ("cluster", "apiServer", "auditPolicy", "rules")
_ALL = frozenset(("level", "omitStages", "omitManagedFields"))
"""What an audit rule says that does not narrow what it is for."""
_AUTHENTICATION = "KubeAuthenticationConfig"
_RESOURCES = ("config", "resources", "*", "resources", "*")


def reaches_what_it_says(final: Final) -> Iterator[Finding]:
    """No audit rule stands behind one for everything, and no resource has a second list of keys: the first counts."""
    rules = [rule for _, rule in all_at(final.configuration.fields, *_RULES, "*")]
    whole = next((at for at, rule in enumerate(rules) if isinstance(rule, dict) and rule.keys() <= _ALL), len(rules))
    if whole + 1 < len(rules):
        message = f"the audit rule never matches: rule {whole + 1} before it is for everything"
        yield final.finding(message, "put it before that one", path=(*_RULES, whole + 1))
    first: dict[str, Path] = {}
    for title, path, resource in final.all_at(*_RESOURCES, kinds=(ENCRYPTION,)):
        if first.setdefault(str(resource), path) != path:
            place = final.place_of(first[str(resource)], title)
            message = f"the keys for {resource} are never used: {place} has others, and the first count"
            yield final.finding(message, "take it out", title=title, path=path, value=str(resource))


def says_who_needs_no_name(final: Final) -> Iterator[Finding]:
    """The document about authentication says where nobody needs a name: without a word on it, that is everywhere."""
    for document in final.configuration.of_kind(_AUTHENTICATION):
        if "anonymous" not in (document.values.get("configuration") or {}):
            message = "says nothing of anonymous, and the API server then takes requests without a name everywhere"
            cure = "add anonymous: {enabled: false}, or conditions with paths such as /livez"
            yield final.finding(message, cure, title=document.title, path=("configuration",))
