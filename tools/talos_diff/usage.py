"""Find the files of this project that use one of Talos's names."""

import re
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path

_PACKAGE = "talos_stacks/"
_SOURCES = ("talos_stacks/**/*.py", "talos_stacks/**/*.proto", "components/**/*.py")
_SIMULATOR = "simulator/"
_STRING = re.compile(r'"([\w./:-]+)"')
_RESOURCE_CALL = re.compile(r"\.talos\.dev|\bread_specs\(")
_SERVICE_CALL = re.compile(r"\.(?:services|restart_service)\(")


class Usage:
    """Our source. Paths are relative to ``talos_stacks/``, except those in ``components/``."""

    def __init__(self, root: Path) -> None:
        paths = sorted(path for pattern in _SOURCES for path in root.glob(pattern) if path.parent.name != "gen")
        self._texts = {
            path.relative_to(root).as_posix().removeprefix(_PACKAGE): path.read_text(encoding="utf-8") for path in paths
        }

    @property
    def protos(self) -> Mapping[str, str]:
        """The text of each ``.proto`` file. They declare only the part of Talos's API that we use."""
        return {path: text for path, text in self._texts.items() if path.endswith(".proto")}

    def files_with(self, string: str) -> list[str]:
        """Return the Python files that have a string literal."""
        return self._strings.get(string, [])

    def files_matching(self, pattern: str, folder: str) -> list[str]:
        """Return the Python files below a folder in which a regular expression matches."""
        paths = (path for path in self._texts if path.startswith(folder) and path.endswith(".py"))
        return [path for path in paths if re.search(pattern, self._texts[path])]

    def readers_of(self, resource_type: str) -> list[str]:
        """Return the files that read a type of resource, and then those of the simulator that serve it.

        Our code may leave out the end of a type such as ``Disks.block.talos.dev``, and add it in a helper. A resource
        that only the simulator names is not read. A file that reads no resource may use the word for something else.
        """
        parts = resource_type.split(".")
        prefixes = (".".join(parts[: count + 1]) for count in range(len(parts)))
        paths = sorted({path for prefix in prefixes for path in self.files_with(prefix)})
        simulated = [path for path in paths if path.startswith(_SIMULATOR)]
        readers = [path for path in paths if path not in simulated and _RESOURCE_CALL.search(self._texts[path])]
        return [*readers, *simulated] if readers else []

    def observers_of(self, service: str) -> list[str]:
        """Return the files that ask for the state of a Talos service, or restart it."""
        paths = (path for path in self.files_with(service) if not path.startswith(_SIMULATOR))
        return [path for path in paths if _SERVICE_CALL.search(self._texts[path])]

    @cached_property
    def _strings(self) -> dict[str, list[str]]:
        index: dict[str, list[str]] = {}
        for path, text in self._texts.items():
            if path.endswith(".py"):
                for string in set(_STRING.findall(text)):
                    index.setdefault(string, []).append(path)
        return index
