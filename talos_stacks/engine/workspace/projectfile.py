"""Read and validate Pulumi.yaml."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.core.errors import CliError
from talos_stacks.core.trees import find_value
from talos_stacks.findings import Location
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.yaml.entries import Entry, parse_entries
from talos_stacks.machinery.yaml.load import MappingNode, load
from talos_stacks.topology.stackfile.syntax import keys_of

FILE = "Pulumi.yaml"
_RUNTIME = "python"


def read_setting(folder: Path, *keys: str) -> object:
    """Return the value under some keys, or None if it is missing. ``check`` reports an invalid file."""
    with suppress(OSError, ValueError, ConfigError, IndexError):
        return find_value(load((folder / FILE).read_text(encoding="utf-8-sig"))[0], *keys)
    return None


def check(folder: Path) -> None:
    """Raise CliError with all problems in a project's Pulumi.yaml."""
    try:
        keys = _read_keys(folder / FILE)
    except ConfigError as error:
        (problem,) = error.problems
        raise CliError(f"{Location(FILE, problem.line)}: is not valid YAML: {problem.message}") from None
    except UnicodeDecodeError:
        raise CliError(f"{FILE}: is not UTF-8 text; save it as UTF-8") from None
    except OSError as error:
        raise CliError(f"{FILE}: cannot be read: {error.strerror}") from None
    if problems := list(_find_problems(keys)):
        raise CliError("\n".join(problems))


def _read_keys(path: Path) -> Mapping[str, Entry]:
    root = next(iter(parse_entries(limits.read_text(path))), None)
    if root is None or not isinstance(root.node, MappingNode):
        raise CliError(f"{FILE}: must be a map with the keys name and runtime")
    return {name: entry for name, (entry, _) in keys_of(root, root.node).items()}


def _find_problems(keys: Mapping[str, Entry]) -> Iterator[str]:
    name = keys.get("name")
    if name is None or not name.text:
        yield f"{_location(name)}: the project has no name; add `name: talos-stacks`"
    runtime = keys.get("runtime")
    runtime_name = runtime.get("name") or runtime if runtime else None
    if runtime_name is None or runtime_name.text != _RUNTIME:
        yield f"{_location(runtime_name)}: the project's runtime must be {_RUNTIME}"


def _location(entry: Entry | None) -> str:
    return str(Location(FILE, entry.line if entry else None))
