"""Find the secrets in the text of a Kubernetes manifest, so that an import can keep the rest of it readable."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from talos_stacks.core.secrets.formats import is_sensitive_name, manifest_may_have_secret
from talos_stacks.core.secrets.public import has_random_word
from talos_stacks.machineconfig.embedded_yaml import DOCUMENT_START, holds_yaml, literal_block, properties_of
from talos_stacks.machineconfig.kubernetes_secrets import ManifestValue, mappings_in, secrets_of, values_of
from talos_stacks.machineconfig.placeholder import placeholder, substitute_in_manifest
from talos_stacks.machinery.yaml.entries import Entry
from talos_stacks.machinery.yaml.load import MappingNode, Node, ScalarNode
from talos_stacks.migration.talos.known_secrets import KnownSecrets

_COMMENT = re.compile(r"#[ \t]*(\S[^\r\n]*(?:[\r\n]\s*#[^\r\n]*)*)")
"""Comment lines with only blank lines between them, which can hold a whole Secret that is commented out."""
_MAX_SPANS_IN_BLOCK = 20
"""A block with more possible secrets, such as a dashboard, becomes one secret."""
_MAX_SPANS_IN_OBJECT = 100
_MAX_SPANS_IN_MANIFEST = 300
"""The same limits for an object and a whole manifest. Each secret takes a call of Pulumi, and room in its config."""
_FLAG = re.compile(r"--?([A-Za-z][\w.-]*)=(?=.)")
_DOCUMENT = re.compile(r"(?:---\s+)?(\S(?:.*\S)?)\s*", re.DOTALL)


@dataclass(frozen=True)
class SecretSpan:
    """A part of a manifest's text that is secret, with its value and the words after which to name it."""

    start: int
    end: int
    words: tuple[str, ...]
    value: str

    def moved(self, offset: int) -> SecretSpan:
        """Return the span in a text that has ``offset`` more characters before it."""
        return replace(self, start=self.start + offset, end=self.end + offset)


def find_secret_spans(text: str, known: KnownSecrets) -> list[SecretSpan] | None:
    """Return the secret parts of a manifest in their order, or None if they cannot be separated from the rest."""
    if known.name_of(text) or mappings_in(text) is None:
        return None
    known = known if known.names_in(text) else KnownSecrets({})
    spans: list[SecretSpan] = []
    offset = 0
    for document in DOCUMENT_START.split(text):
        spans += (span.moved(offset) for span in _spans_of_document(document, known))
        offset += len(document)
    if len(spans) > _MAX_SPANS_IN_MANIFEST:
        return None
    if known.names_in(with_references(text, spans, [""] * len(spans))):  # a secret spans several values
        return None
    return spans if _gives_same_text(text, spans) else None


def with_references(text: str, spans: Sequence[SecretSpan], references: Sequence[str]) -> str:
    pieces: list[str] = []
    position = 0
    for span, reference in zip(spans, references, strict=True):
        pieces += [text[position : span.start], reference]
        position = span.end
    return "".join(pieces) + text[position:]


def _spans_of_document(text: str, known: KnownSecrets) -> list[SecretSpan]:
    """Return the smallest spans whose values give the same text again, which the nodes must get byte for byte.

    A value does not say how its source was folded or escaped, so the whole document can become the secret.
    """
    for enters_yaml in (True, False):
        spans = _Finder(text, known, enters_yaml).spans()
        if spans is not None and len(spans) <= _MAX_SPANS_IN_OBJECT and _gives_same_text(text, spans):
            return spans
    whole = _DOCUMENT.fullmatch(text.rstrip())
    return [SecretSpan(*whole.span(1), ("manifest", "object"), whole[1])] if whole else []


def _gives_same_text(text: str, spans: Sequence[SecretSpan]) -> bool:
    values = {f"s{index}": span.value for index, span in enumerate(spans)}
    return substitute_in_manifest(with_references(text, spans, [*map(placeholder, values)]), values) == text


@dataclass(frozen=True)
class _Finder:
    """Searches one document. With ``enters_yaml``, it hides only the secrets of a block that is YAML again."""

    text: str
    known: KnownSecrets
    enters_yaml: bool

    def spans(self) -> list[SecretSpan] | None:
        """Return the spans in their order, or None if the text is no mapping."""
        roots = mappings_in(self.text)
        if roots is None:
            return None
        # An alias has the position of its anchor, so one value can be found several times.
        by_start: dict[int, list[SecretSpan]] = {}
        for root in roots:
            for key in _keys_of(root):
                if isinstance(key, ScalarNode) and self.known.names_in(key.value):
                    by_start[key.start_mark.index] = [self._span_of(key, ("manifest", "key"))]
            for value in values_of(root):
                if not value.is_public or self.known.names_in(value.entry.text):
                    by_start[value.entry.node.start_mark.index] = self._spans_of(value)
        spans = [*(span for own in by_start.values() for span in own), *self._secret_comments(roots)]
        return sorted(spans, key=lambda span: span.start)

    def _spans_of(self, value: ManifestValue) -> list[SecretSpan]:
        span = self._span_of(value.entry.node, (value.owner, value.label))
        if value.is_secret_data or self.known.name_of(value.entry.text):
            return [span]
        if flag := _FLAG.match(self.text, span.start, span.end):
            rest = span.value[len(flag[0]) :]
            is_known = self.known.names_in(span.value) != self.known.names_in(rest)
            return [span if is_known else SecretSpan(flag.end(), span.end, (value.owner, flag[1]), rest)]
        return self._spans_in_block(value) or [span]

    def _spans_in_block(self, value: ManifestValue) -> list[SecretSpan]:
        """Return the spans in a block that is YAML again. Its lines are valid YAML with their indentation too."""
        node = value.entry.node
        is_yaml = isinstance(node, ScalarNode) and node.style == "|" and holds_yaml(value.entry.path)
        if not (self.enters_yaml and is_yaml) or is_sensitive_name(value.label):
            return []
        start = self.text.find("\n", node.start_mark.index) + 1
        spans = replace(self, text=self.text[start : node.end_mark.index]).spans() or []
        if len(spans) > _MAX_SPANS_IN_BLOCK:
            return []
        return [replace(span.moved(start), words=(value.owner, *span.words)) for span in spans]

    def _span_of(self, node: Node, words: tuple[str, ...]) -> SecretSpan:
        """Return where the value of a scalar is written. Its anchor, its tag and its quotes stay in the file."""
        source = self.text[node.start_mark.index : node.end_mark.index].rstrip()
        start, end = node.start_mark.index + len(properties_of(source)), node.start_mark.index + len(source)
        style = node.style if isinstance(node, ScalarNode) else ""
        if style in ("'", '"'):
            return SecretSpan(start + 1, end - 1, words, node.value)
        is_usual_block = "\n" in node.value and self.text[start:end] == literal_block(node.value, self.text[:start])
        if not style or is_usual_block:
            return SecretSpan(start, end, words, node.value)
        body = self.text[start:end].partition("\n")[2].lstrip()  # the file keeps the header and the indentation
        return SecretSpan(end - len(body), end, words, node.value.strip())

    def _secret_comments(self, roots: Sequence[Entry]) -> Iterator[SecretSpan]:
        """Yield the comments that have a secret, or are inside of a Secret, where they may have an earlier value.

        A comment is whatever follows a # between two scalars.
        """
        secrets = [secret.node for root in roots for secret in secrets_of(root)]
        inside = [range(secret.start_mark.index, secret.end_mark.index) for secret in secrets]
        nodes = [node for root in roots for node in (*(entry.node for entry in root.walk()), *_keys_of(root))]
        scalars = {(node.start_mark.index, node.end_mark.index) for node in nodes if isinstance(node, ScalarNode)}
        position = 0
        for start, end in (*sorted(scalars), (len(self.text), len(self.text))):
            for comment in _COMMENT.finditer(self.text, position, start):
                is_in_secret = any(comment.start() in positions for positions in inside)
                is_suspect = manifest_may_have_secret(comment[1]) or has_random_word(comment[1])
                if is_in_secret or is_suspect or self.known.names_in(comment[1]):
                    yield SecretSpan(*comment.span(1), ("manifest", "comment"), comment[1])
            position = end


def _keys_of(root: Entry) -> Iterator[Node]:
    for entry in root.walk():
        if isinstance(entry.node, MappingNode):
            yield from (key for key, _ in entry.node.value)
