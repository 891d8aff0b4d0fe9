"""Look up the secrets of a patch in what is deployed. A new value in an old place is a new leak."""

import json
import re
from base64 import b64encode
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property

from talos_stacks.core import tokens
from talos_stacks.core.secrets.masking import MIN_LENGTH
from talos_stacks.findings import Finding
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.documents import PatchDocument, parse
from talos_stacks.machineconfig.kubernetes_secrets import listed_objects
from talos_stacks.machineconfig.placeholder import has_placeholder, with_markers
from talos_stacks.machineconfig.redaction import find_plaintext_secrets
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.state import StateIndex, reveal
from talos_stacks.state.deployed import DeployedState


@dataclass(frozen=True)
class DeployedValues:
    """The lines of all values in the deployed configs and Kubernetes Secrets."""

    plan: Plan
    state: DeployedState
    resources: StateIndex

    def has_secrets_of(self, finding: Finding) -> bool:
        """Return whether each secret in the value that a finding points at is deployed."""
        plan, location = self.plan, finding.location
        node = plan.topology.node(location.nodes[0])
        patches = [patch for patch in (*plan.patches[node.name], *plan.withheld) if patch.file == location.file]
        texts = (
            entry.text
            for part in NodePatches(plan.topology, node, patches).parts
            for entry in part.document.entries
            if (entry.path, part.patch.line(entry.line)) == (location.path, location.line)
        )
        return all(self._has(line) for text in texts for line in _secret_lines(text))

    def has_value(self, value: str) -> bool:
        """Return whether the value of a stack secret is deployed, as it is or in base64."""
        spellings = _lines_of(value), [b64encode(value.encode()).decode()]
        return any(all(map(self._has_text, lines)) for lines in spellings)

    def _has_text(self, text: str) -> bool:
        """A secret can be a part of a line, as in a URL. A short one must then follow a key, unlike any word."""
        before = "" if len(text) >= MIN_LENGTH else r"(?:=|: )[\"']?"
        embedded = re.compile(rf"{before}{re.escape(text)}(?!\w)")
        return text in self._lines or any(embedded.search(line) for line in self._lines if text in line)

    def _has(self, line: str) -> bool:
        if not has_placeholder(line):
            return line in self._lines
        start = with_markers(line).partition("<secret ")[0].rstrip("\"' ")
        return any(deployed.startswith(start) for deployed in self._lines)

    @cached_property
    def _lines(self) -> frozenset[str]:
        texts = [node.text for node in self.state.nodes.values()]
        for kind, key in ((tokens.MANIFEST_SECRETS, "secrets"), (tokens.BOOTSTRAP_MANIFESTS, "manifests")):
            if resource := self.resources.only(kind):
                texts += map(reveal, (resource.input(key) or {}).values())
        values = {value for text in texts for value in _values(text)}
        in_manifests = {value for text in values if "Secret" in text for value in _values(text)}
        return frozenset(line for value in values | in_manifests for line in _lines_of(value))


def _secret_lines(text: str) -> Iterator[str]:
    """Yield the parts of a value that are secret, so that the rest of a file or manifest may change."""
    lines = _lines_of(text)
    data = list(_secret_data(text))
    yield from (line for value in data for line in _lines_of(value))
    if len(lines) == 1 and not data:
        yield from lines
    elif not data:
        yield from filter(_is_secret_line, lines)
    else:  # The state has a Secret as JSON, whose lines are not those of the patch.
        yield from filter(has_placeholder, lines)


def _is_secret_line(line: str) -> bool:
    (document,) = parse(f"content: {json.dumps(line)}")
    return has_placeholder(line) or any(find_plaintext_secrets(document))


def _secret_data(text: str) -> Iterator[str]:
    """Yield the values of the Secrets in a manifest."""
    for item in (item for document in _documents(text) for item in listed_objects(document.root)):
        if (kind := item.get("kind")) and kind.text == "Secret":
            yield from (value.text for key in ("data", "stringData") if (data := item.get(key)) for value in data.keys)


def _values(text: str) -> Iterator[str]:
    return (entry.text for document in _documents(text) for entry in document.entries if entry.text)


def _documents(text: str) -> Sequence[PatchDocument]:
    try:
        return parse(text)
    except ConfigError:  # a file in another format
        return ()


def _lines_of(text: str) -> list[str]:
    return [line.strip() for line in text.splitlines() if line.strip()]
