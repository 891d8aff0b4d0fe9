"""Parse the bytes of a stack file or a shared file into its top-level map."""

import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.composer import compose_shared
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.machinery.yaml.load import MappingNode


class StackFileError(FindingsError):
    """A file cannot be read as a stack file. ``line`` starts at 1."""

    def __init__(self, file: str, line: int | None, message: str, hint: str = "fix the file") -> None:
        super().__init__([Finding(Location(file, line), message, hint)])


class InvalidKeysError(StackFileError):
    """Some keys keep a stack's settings from being read."""

    def __init__(self, errors: Iterable[Finding]) -> None:
        FindingsError.__init__(self, errors)


@contextmanager
def yaml_errors(file: str) -> Iterator[None]:
    """Turn the parser's ConfigError into a StackFileError."""
    try:
        yield
    except ConfigError as error:
        (problem,) = error.problems
        raise StackFileError(file, problem.line, f"is not valid YAML: {problem.message}") from None


def decode_text(file: str, content: bytes) -> str:
    """Return a file's text with line feeds and without a byte order mark. Raises StackFileError."""
    try:
        return re.sub(r"\r\n?", "\n", content.decode("utf-8-sig"))
    except UnicodeDecodeError:
        raise StackFileError(file, None, "is not UTF-8 text", "save it as UTF-8") from None


def parse_root(file: str, content: bytes) -> tuple[Entry, MappingNode]:
    """Return the top-level map of a stack file. Raises StackFileError, or ConfigError for invalid YAML."""
    text = decode_text(file, content)
    documents = parse_entries(text)
    root = documents[0] if documents else None
    if root is None or not isinstance(root.node, MappingNode):
        raise StackFileError(file, None, "has no configuration: it must be a map with the key config")
    if len(documents) > 1:
        line = documents[1].line
        raise StackFileError(file, line, "starts a second YAML document, which Pulumi ignores", "remove it")
    if compose_shared(text)[0] is not root.node:  # `pulumi config set` would delete all settings
        message = "follows an empty YAML document, and Pulumi reads only that one"
        raise StackFileError(file, root.line, message, "remove the --- lines above it")
    return root, root.node
