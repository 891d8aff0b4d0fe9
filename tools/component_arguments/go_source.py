"""Download Go modules, and read the flags and feature gates that their source defines."""

import json
import re
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from talos_stacks.machinery.releases.versions import Contract, read_contract

_STRING = r'"(?:[^"\\\n]|\\.)*"|`[^`]*`|\'(?:[^\'\\\n]|\\.)+\''
_COMMENT = re.compile(rf"({_STRING})|//[^\n]*|/\*.*?\*/", re.DOTALL)
_TOKEN = re.compile(rf"{_STRING}|[(\[{{}}\]),]")
_CONSTANT = re.compile(r'\b(?!const |var )(\w+)(?: +[\w.]+)? *:?= *(?:[\w.]*Feature\()?"([\w.-]+)"')
_FLAG_CALL = re.compile(r"\.(?:(\w*)Var(?:P|PF)?|(Bool|String|StringSlice|Duration|Float64|U?[Ii]nt\d*)P?)\(")
_TYPES = {"bool": "Bool", "duration": "Duration", "float": r"Float\d+", "int": r"U?[Ii]nt\d*"}
_GATE = re.compile(r"(\w+):\s*\{((?:[^{}]|\{[^{}]*\})*)\}")
_SPEC_VERSION = re.compile(r'\b(Version|MinCompatibilityVersion): version\.MustParse\("([\d.]+)"\)')


class SourceError(Exception):
    """The source has a form that this tool does not know."""


@dataclass(frozen=True)
class Module:
    """A downloaded Go module."""

    version: str
    root: Path

    def files(self, *patterns: str) -> list[Path]:
        """Return the files that match the patterns and are part of a Linux build."""
        paths = {path for pattern in patterns for path in self.root.glob(pattern)}
        return sorted(path for path in paths if not path.name.endswith(("_test.go", "_windows.go")))


@cache
def download(path: str, minor: str) -> Module:
    """Download the newest release of a module's minor version, such as ``v1.35``.

    If the module proxy lists no release of it yet, download the newest prerelease.
    """
    listed = _run_go("list", "-m", "-versions", "-json", path).get("Versions", [])
    versions = [version for version in listed if version.startswith(f"{minor}.")]
    if not versions:
        raise SourceError(f"the module proxy lists no version {minor} of {path}")
    releases = [version for version in versions if "-" not in version]
    module = _run_go("mod", "download", "-json", f"{path}@{(releases or versions)[-1]}")
    return Module(module["Version"], Path(module["Dir"]))


def _run_go(*arguments: str) -> dict[str, Any]:
    command = ["go", *arguments]
    result = subprocess.run(command, capture_output=True, text=True, check=False, cwd=tempfile.gettempdir())
    answer: dict[str, Any] = json.loads(result.stdout or "{}")
    if result.returncode:
        raise SourceError(f"`{' '.join(command)}` failed: {answer.get('Error') or result.stderr}")
    return answer


@cache
def code_of(file: Path) -> str:
    """Return a file's text without comments."""
    return strip_comments(file.read_text())


def strip_comments(text: str) -> str:
    """Return Go or protobuf source without its comments."""
    return _COMMENT.sub(lambda match: match[1] or "", text)


def flag_definitions(file: Path) -> Iterator[tuple[str, str]]:
    """Yield the name and value type of each flag. A name that is not a constant is yielded as its Go expression."""
    text = file.read_text()
    if not any(word in text for word in ('flag"', "FlagSet", "Flags()")):  # skips most files cheaply
        return
    code = code_of(file)
    for call in _FLAG_CALL.finditer(code):
        arguments = _call_arguments(code, call.end())
        if len(arguments) >= 3:  # at least a name, a value and the usage text
            name, method = arguments[0 if call[2] else 1], call[2] or call[1]
            kind = next((kind for kind, pattern in _TYPES.items() if re.fullmatch(pattern, method)), "other")
            is_literal = re.fullmatch(r'"[\w.-]+"', name)
            yield name.strip('"') if is_literal else _constants(file.parent).get(name, f"({name})"), kind


def gate_definitions(file: Path, minor: Contract) -> Iterator[tuple[str, str]]:
    """Yield each feature gate's Go identifier, and the value that it is locked to in a version, or ""."""
    for identifier, body in _GATE.findall(code_of(file)):
        specs = [spec for spec in re.findall(r"\{[^{}]*\}", body) or [body] if "Default:" in spec]
        if specs:
            current = [spec for spec in specs if _is_in_effect(spec, minor)]
            is_locked = current and "LockToDefault: true" in current[-1]
            yield identifier, str(bool(re.search(r"\bDefault: +true", current[-1]))).lower() if is_locked else ""


def constants_in(file: Path) -> dict[str, str]:
    """Return the string constants of a file, by identifier."""
    return dict(_CONSTANT.findall(code_of(file)))


@cache
def _constants(package: Path) -> dict[str, str]:
    files = (file for file in sorted(package.glob("*.go")) if not file.name.endswith("_test.go"))
    return {name: value for file in files for name, value in constants_in(file).items()}


def _is_in_effect(spec: str, minor: Contract) -> bool:
    """Return whether a gate's spec applies by default, when the minimum compatibility version is the previous one."""
    limits = {"Version": minor, "MinCompatibilityVersion": Contract(minor.major, minor.minor - 1)}
    return all((read_contract(f"v{since}") or minor) <= limits[key] for key, since in _SPEC_VERSION.findall(spec))


def _call_arguments(code: str, start: int) -> list[str]:
    """Return the arguments of the call whose opening parenthesis ends at ``start``."""
    arguments, depth = [], 0
    for token in _TOKEN.finditer(code, start):
        if depth == 0 and token[0] in (",", ")"):
            arguments.append(code[start : token.start()].strip())
            start = token.end()
            if token[0] == ")":
                break
        depth += (token[0] in ("(", "[", "{")) - (token[0] in (")", "]", "}"))
    return [argument for argument in arguments if argument]
