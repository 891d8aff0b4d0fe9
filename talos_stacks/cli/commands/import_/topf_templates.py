"""Find the secrets that a topf template takes from the environment and from vals, without rendering it."""

import json
import os
import re
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

from talos_stacks.cli.commands.import_.encrypted import SourceFile, read_source, resolve_source
from talos_stacks.cli.commands.import_.source_secrets import Secret, is_setting
from talos_stacks.core.errors import CliError

_ACTION = re.compile(r"\{\{.*?\}\}", re.DOTALL)
_TEMPLATE_COMMENT = re.compile(r"\{\{-? ?/\*.*?\*/ ?-?\}\}", re.DOTALL)
_YAML_COMMENT = re.compile(r"""^((?:[^"'\n]|"[^"\n]*"|'[^'\n]*')*?)(?<!\S)#.*""", re.MULTILINE)
_ENVIRONMENT = re.compile(r"""(?<![\w.$"/-])(?:expand)?env\b""")
_LITERAL_ENVIRONMENT = re.compile(r"""\b(?:expand)?env\s+["`]|[{(=]-?\s*["`][^"`]*["`]\s*\|\s*(?:expand)?env\b""")
_VARIABLE = re.compile(r"""["`${](\w+)""")
_MIN_CANDIDATE = 8
"""The length from which any variable may be the secret behind a computed name. Shorter ones would match by chance."""
_REFERENCE = re.compile(r"""(?<=["'])ref\+\w+://[^"'+\n]*|ref\+\w+://[^\s"'+,\]}]*""")
"""A vals reference. It ends with its YAML scalar, or at a plus sign."""


def read_template(path: Path, folder: Path, plaintext: Sequence[str]) -> SourceFile:
    """Read a template. Its vals references are ignored if ``plaintext`` matches its name. Raises CliError."""
    source = read_source(path, folder)
    text = _TEMPLATE_COMMENT.sub("", source.text)
    secrets = [*source.secrets, *_variables_in(text)]
    name = os.path.relpath(path, folder)
    if not any(fnmatchcase(name, pattern) for pattern in plaintext):
        references = json.dumps({"references": _references_in(text, name)})
        secrets += [(name, value) for _, value in resolve_source(references, path, folder, with_vals=True).secrets]
    return SourceFile(source.stored, source.text, tuple(secrets))


def _variables_in(text: str) -> Iterator[Secret]:
    for action in filter(_ENVIRONMENT.search, _ACTION.findall(text)):
        names = _VARIABLE.findall(action)
        is_computed = bool(_ENVIRONMENT.search(_LITERAL_ENVIRONMENT.sub("", action)))
        for name, value in os.environ.items():
            if (name in names or (is_computed and len(value) >= _MIN_CANDIDATE)) and not is_setting(value):
                yield name, value


def _references_in(text: str, name: str) -> list[str]:
    """Return a template's vals references. Raises CliError if one is known only after rendering."""
    text = _YAML_COMMENT.sub(r"\1", text)
    references: list[str] = _REFERENCE.findall(text)
    if any("{{" in reference for reference in references) or any("ref+" in action for action in _ACTION.findall(text)):
        raise CliError(
            f"{name} computes a vals reference, so the import cannot tell which value is secret;"
            f" move the reference to `data` in topf.yaml, or pass --plaintext {name} if you can commit its result"
        )
    return references
