"""Find the secrets in the text of a Kubernetes manifest, so that an import can keep the rest of it readable."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from talos_stacks.machineconfig.kubernetes_secrets import DATA_KEYS, listed_objects
from talos_stacks.machineconfig.redaction import manifest_looks_secret
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.machinery.yaml.load import MappingNode, Node, ScalarNode
from talos_stacks.migration.talos.known_secrets import KnownSecrets

_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----")
_VALUE = re.compile(r"""(?:[&!]\S*\s+)*(?:(["'])(?P<quoted>.*)\1|(?P<other>.*\S))\s*""", re.DOTALL)
"""The source of a scalar. Its anchor, its tag and its quotes are not part of the value."""
_COMMENT = re.compile(r"#[ \t]*(\S[^\r\n]*(?:\r?\n[ \t]*#[^\r\n]*)*)")
"""Consecutive comment lines, which can hold a whole Secret that is commented out."""
_REFERRING_FLAG = re.compile(r"--[\w-]+-(?:name|namespace|file|path|dir)=[\w./$()-]+(?!\S)")
"""A flag such as --secret-name=ca or --token-file=/run/token, which only says where a secret is."""
_PUBLIC_KEYS = ("caBundle",)
"""The keys whose values are encoded like secrets, but are public."""


@dataclass(frozen=True)
class SecretSpan:
    """A part of a manifest's text that is secret, with the words after which to name it."""

    start: int
    end: int
    words: tuple[str, ...]


def without_certificates(text: str) -> str:
    """Return a text without its certificates, which are public although they are encoded like keys."""
    return _CERTIFICATE.sub("", text)


def find_secret_spans(text: str, known: KnownSecrets) -> list[SecretSpan] | None:
    """Return the secret parts of a manifest in their order, or None if they cannot be separated from the rest."""
    if known.name_of(text):
        return None
    try:
        roots = parse_entries(text)
    except ConfigError:
        return None
    has_known = bool(known.names_in(text))
    finder = _Finder(text, known if has_known else KnownSecrets({}))
    secrets = [secret for root in roots for item in listed_objects(root) for secret in finder.secrets_of(item)]
    # An alias has the position of its anchor, so one value can be found several times.
    by_start = {span.start: span for span in (finder.span_of(node, words) for node, words in secrets)}
    spans = sorted((*by_start.values(), *finder.secret_comments(roots)), key=lambda span: span.start)
    if has_known and known.names_in(_outside(text, spans)):  # a secret spans several values
        return None
    return spans


def _outside(text: str, spans: Sequence[SecretSpan]) -> str:
    starts = [0, *(span.end for span in spans)]
    ends = [*(span.start for span in spans), len(text)]
    return "".join(text[start:end] for start, end in zip(starts, ends, strict=True))


@dataclass(frozen=True)
class _Finder:
    text: str
    known: KnownSecrets

    def secrets_of(self, item: Entry) -> Iterator[tuple[Node, tuple[str, ...]]]:
        """Yield the secret keys and values of one Kubernetes object, each with the words for its name."""
        kind = _text_at(item, "kind")
        name = _text_at(item, "metadata", "name")
        for entry in item.walk():
            for key, _ in entry.node.value if isinstance(entry.node, MappingNode) else ():
                if isinstance(key, ScalarNode) and self.known.names_in(key.value):
                    yield key, (name, "key")
            for child in entry.children:
                label = _label(entry, child)
                is_data = kind == "Secret" and child.path[len(item.path)] in DATA_KEYS and not child.is_empty
                if child.text and (is_data or self._is_secret(kind, label, child.text)):
                    yield child.node, (name, label)

    def _is_secret(self, kind: str, label: str, value: str) -> bool:
        if self.known.names_in(value):
            return True
        if kind == "CustomResourceDefinition" or label in _PUBLIC_KEYS:  # a schema only describes credentials
            return False
        text = _REFERRING_FLAG.sub("", without_certificates(value))
        # Without the quote, a password that starts with a bracket would count as a nested section.
        return bool(text.strip()) and (manifest_looks_secret(text) or manifest_looks_secret(f'{label}: "{text}'))

    def span_of(self, node: Node, words: tuple[str, ...]) -> SecretSpan:
        """Return where the value of a scalar is written."""
        match = _VALUE.fullmatch(self.text, node.start_mark.index, node.end_mark.index)
        assert match is not None  # noqa: S101 - a scalar with a value has a source
        start, end = match.span("quoted" if match["quoted"] else "other")
        return SecretSpan(start, end, words)

    def secret_comments(self, roots: Sequence[Entry]) -> Iterator[SecretSpan]:
        """Yield the comments that have a secret. A comment is whatever follows a # between two scalars."""
        nodes = [entry.node for root in roots for entry in root.walk()]
        nodes += [key for node in nodes if isinstance(node, MappingNode) for key, _ in node.value]
        scalars = {(node.start_mark.index, node.end_mark.index) for node in nodes if isinstance(node, ScalarNode)}
        position = 0
        for start, end in (*sorted(scalars), (len(self.text), len(self.text))):
            for comment in _COMMENT.finditer(self.text, position, start):
                if self.known.names_in(comment[1]) or manifest_looks_secret(comment[1]):
                    yield SecretSpan(comment.start(1), comment.end(1), ("manifest", "comment"))
            position = end


def _label(parent: Entry, child: Entry) -> str:
    """Return the name of a value: its key, or the name beside it, as in the environment of a container."""
    key = child.path[-1]
    if key == "value" and (name := _text_at(parent, "name")):
        return name
    return key if isinstance(key, str) else ""


def _text_at(entry: Entry, *path: str) -> str:
    value = entry.get(*path)
    return value.text if value else ""
