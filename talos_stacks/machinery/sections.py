"""Write and parse a generated config in sections, so that each distinct section is processed once for all nodes.

A section is a typed document, or one key under ``machine`` or ``cluster``. The results share objects between configs,
and must not be modified.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from itertools import groupby
from typing import Any

from talos_stacks.core.trees import once_per_object
from talos_stacks.machinery.configuration import Configuration, parse_configuration
from talos_stacks.machinery.contract import DEFAULT_RELEASE, release_of
from talos_stacks.machinery.documents import V1ALPHA1_KIND, Document, check_compatible, read_documents, v1alpha1_first
from talos_stacks.machinery.encode import encode_shared
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.yaml.emit import dump
from talos_stacks.machinery.yaml.load import compose

_DOCUMENT_START = re.compile(r"^---\n", re.MULTILINE)
_SECTION_PARENT = re.compile(r"^(?=(?:machine|cluster):\n)", re.MULTILINE)
_SECTION_KEY = re.compile(r"^(?=    \w+:)", re.MULTILINE)


@dataclass(frozen=True)
class SectionedConfig:
    """A serialized config. Each document is a sequence of YAML texts, one per section, with the keys above it."""

    documents: tuple[tuple[str, ...], ...] = field(repr=False)

    @cached_property
    def text(self) -> str:
        """The config as ``write_documents`` serializes it."""
        return "---\n".join(map(_join_sections, self.documents))

    def parse(self, talos_version: str, *, lenient: bool = False) -> Configuration:
        """Return the result of ``parse_configuration`` for the text. Raises ConfigError as it does."""
        release = release_of(talos_version) if talos_version else DEFAULT_RELEASE
        try:
            documents = [
                _combine([_read_section(text, release, lenient) for text in texts]) for texts in self.documents
            ]
            check_compatible(documents, release)
        except ConfigError:
            documents = []
        if not documents:  # the error must have all problems of a document, with their lines in the whole text
            return parse_configuration(self.text, talos_version, lenient=lenient)
        return Configuration(tuple(documents), release)


def parse_shared(text: str, talos_version: str = "", *, lenient: bool = False) -> Configuration:
    """Return the result of ``parse_configuration``, with the sections that other nodes' configs have too."""
    sectioned = SectionedConfig(tuple(map(_split_text, _DOCUMENT_START.split(text))))
    if sectioned.text != text:
        return parse_configuration(text, talos_version, lenient=lenient)
    return sectioned.parse(talos_version, lenient=lenient)


def _split_text(document: str) -> tuple[str, ...]:
    """Split the text of a document into its sections, if it is laid out as Talos writes it."""
    sections: list[str] = []
    for block in filter(None, _SECTION_PARENT.split(document)):
        parent, _, body = block.partition("\n")
        if parent in ("machine:", "cluster:"):
            sections += (f"{parent}\n{child}" for child in _SECTION_KEY.split(body) if child)
        else:
            sections.append(block)
    return tuple(sections) or (document,)


def write_sections(documents: list[Document], release: Release) -> SectionedConfig:
    """Serialize documents, with the v1alpha1 document first. Raises ConfigError if Talos cannot write one."""
    encoded = (encode_document(document, release) for document in v1alpha1_first(documents))
    return SectionedConfig(
        tuple(tuple(_write_section(value, path=path) for path, value in split_sections(values)) for values in encoded)
    )


def encode_document(document: Document, release: Release) -> dict[str, Any]:
    """Return the result of ``Document.encode``, in which a section that configs share remains one object."""
    if document.kind == V1ALPHA1_KIND:
        return encode_shared(document.struct, document.values, release)
    return _encode_typed_document(document, release=release)


def split_sections(values: dict[str, Any]) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield the path and value of each section of an encoded document. Adjacent top-level scalars form one section."""
    if "kind" in values or not values:
        yield (), values
        return
    for is_map, entries in groupby(values.items(), lambda entry: isinstance(entry[1], dict) and bool(entry[1])):
        if is_map:
            yield from (((parent, key), value) for parent, children in entries for key, value in children.items())
        else:
            yield (), dict(entries)


@once_per_object
def _encode_typed_document(document: Document, *, release: Release) -> dict[str, Any]:
    return document.encode(release)


@once_per_object
def _write_section(value: Any, *, path: tuple[str, ...]) -> str:
    for key in reversed(path):
        value = {key: value}
    return dump([value])


def _join_sections(texts: Iterable[str]) -> str:
    """Concatenate the sections of a document. A section's first line is its parent key, which is written once."""
    parts, previous = [], None
    for text in texts:
        parent, _, rest = text.partition("\n")
        parts.append(rest if parent == previous else text)
        previous = parent
    return "".join(parts)


@lru_cache(maxsize=512)
def _read_section(text: str, release: Release, lenient: bool) -> Document:
    documents = read_documents(compose(text), release, lenient=lenient)
    if len(documents) != 1:
        raise ConfigError("a section must be one document")
    return documents[0]


def _combine(sections: list[Document]) -> Document:
    if len(sections) == 1:
        return sections[0]
    values: dict[str, Any] = {}
    for section in sections:
        for key, value in section.values.items():
            values[key] = values[key] | value if key in values else value
    return replace(sections[0], values=values, uncopyable=any(section.uncopyable for section in sections))
