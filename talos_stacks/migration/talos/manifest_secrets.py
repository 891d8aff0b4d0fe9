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
_COMMENT = re.compile(r"#[ \t]*(\S[^\r\n]*(?:[\r\n]\s*#[^\r\n]*)*)")
"""Comment lines with only blank lines between them, which can hold a whole Secret that is commented out."""
_REFERRING_FLAG = re.compile(r"--[\w-]+-(?:name|namespace|file|path|dir)=[\w./$()-]+(?!\S)")
"""A flag such as --secret-name=ca or --token-file=/run/token, which only says where a secret is."""
_FLAG_BEFORE_VALUE = re.compile(r"--?[\w.-]+(?<!-file)(?<!-path)(?<!-dir)")
"""An argument whose value is the next one, unless that value only says where a file is."""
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
    if not all(isinstance(root.node, MappingNode) for root in roots):  # not a manifest
        return None
    has_known = bool(known.names_in(text))
    finder = _Finder(text, known if has_known else KnownSecrets({}))
    objects = [secret for root in roots for secret in _secret_objects(root)]
    secrets = [secret for root in roots for item in listed_objects(root) for secret in finder.secrets_of(item)]
    secrets += [value for secret in objects for value in _data_of(secret)]
    # An alias has the position of its anchor, so one value can be found several times.
    by_start = {span.start: span for span in (finder.span_of(node, words) for node, words in secrets)}
    spans = sorted((*by_start.values(), *finder.secret_comments(roots, objects)), key=lambda span: span.start)
    if has_known and known.names_in(_outside(text, spans)):  # a secret spans several values
        return None
    return spans


def _secret_objects(root: Entry) -> Iterator[Entry]:
    """Yield the Secrets with data at any depth, because the values of a chart or an operator can hold whole objects."""
    for entry in root.walk():
        kind = _text_at(entry, "kind")
        if kind == "SecretList":  # its items need no kind
            yield from entry.items_at("items")
        elif kind == "Secret" and any(map(entry.get, DATA_KEYS)):
            yield entry


def _data_of(secret: Entry) -> Iterator[tuple[Node, tuple[str, ...]]]:
    name = _text_at(secret, "metadata", "name")
    for section in secret.keys:
        for entry in section.walk() if section.path[-1] in DATA_KEYS else ():
            if entry.text and not entry.is_empty:
                yield entry.node, (name, str(entry.path[-1]))


def _outside(text: str, spans: Sequence[SecretSpan]) -> str:
    starts = [0, *(span.end for span in spans)]
    ends = [*(span.start for span in spans), len(text)]
    return "".join(text[start:end] for start, end in zip(starts, ends, strict=True))


@dataclass(frozen=True)
class _Finder:
    text: str
    known: KnownSecrets

    def secrets_of(self, item: Entry) -> Iterator[tuple[Node, tuple[str, ...]]]:
        """Yield the keys and values of one object that are known or look secret, each with the words for its name."""
        kind = _text_at(item, "kind")
        name = _text_at(item, "metadata", "name")
        for entry in item.walk():
            for key, _ in entry.node.value if isinstance(entry.node, MappingNode) else ():
                if isinstance(key, ScalarNode) and self.known.names_in(key.value):
                    yield key, (name, "key")
            for child in entry.children:
                label = _label(entry, child)
                if child.text and self._is_secret(kind, label, child.text):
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

    def secret_comments(self, roots: Sequence[Entry], secrets: Sequence[Entry]) -> Iterator[SecretSpan]:
        """Yield the comments that have a secret, or are inside of ``secrets``, where they may have an earlier value.

        A comment is whatever follows a # between two scalars.
        """
        inside = [range(secret.node.start_mark.index, secret.node.end_mark.index) for secret in secrets]
        nodes = [entry.node for root in roots for entry in root.walk()]
        nodes += [key for node in nodes if isinstance(node, MappingNode) for key, _ in node.value]
        scalars = {(node.start_mark.index, node.end_mark.index) for node in nodes if isinstance(node, ScalarNode)}
        position = 0
        for start, end in (*sorted(scalars), (len(self.text), len(self.text))):
            for comment in _COMMENT.finditer(self.text, position, start):
                is_in_secret = any(comment.start() in positions for positions in inside)
                if is_in_secret or self.known.names_in(comment[1]) or manifest_looks_secret(comment[1]):
                    yield SecretSpan(comment.start(1), comment.end(1), ("manifest", "comment"))
            position = end


def _label(parent: Entry, child: Entry) -> str:
    """Return the name of a value: its key, the name beside it, the flag before it, or the key of its list."""
    key = child.path[-1]
    outer = parent.path[-1] if parent.path and isinstance(parent.path[-1], str) else ""
    if key == "value":
        names = (_text_at(parent, "name"), _text_at(parent, "key"), outer)
        # A secret is named after its label, so the label must not be one.
        return next((name for name in names if name and not manifest_looks_secret(name)), key)
    if isinstance(key, str):
        return key
    before = parent.items[key - 1].text if key else ""
    if _FLAG_BEFORE_VALUE.fullmatch(before) and not child.text.startswith(("-", "$(")):
        return before
    return outer


def _text_at(entry: Entry, *path: str) -> str:
    value = entry.get(*path)
    return value.text if value else ""
