"""Find the nodes in a set of files: full configs from ``talosctl gen config``, and per-node patches."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import PurePath

from talos_stacks.findings import Finding, FindingsError, Location, join_names
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration
from talos_stacks.machinery.contract import DEFAULT_RELEASE
from talos_stacks.machinery.documents import Document, write_documents
from talos_stacks.machinery.patches import apply_patches, read_patch
from talos_stacks.migration.talos.machine import Machine, node_name

_BASE_CONFIG_HINT = "add the base config that `talosctl gen config` generates for this machine type"
_TYPE_WORDS = {"controlplane": "control[-_]?plane|cp|master", "worker": "worker"}
_NODE_FLAG_HINT = "pass --control-plane NAME=ADDRESS or --worker NAME=ADDRESS"


@dataclass(frozen=True)
class NodeSpec:
    """A node as specified on the command line, for details that its files lack."""

    name: str
    machine_type: str
    address: IPv4Address | None = None


def machines_in(texts: Mapping[str, str], said: Sequence[NodeSpec] = ()) -> tuple[Machine, ...]:
    """Return the nodes that the files describe. Raises FindingsError with all errors at once.

    A file belongs to one node if it sets a hostname or a static address, or is named after a node in ``said``. Another
    full config is the base for its machine type. Other patches, and those for a node with a full config, are not used.
    """
    files = _NodeFiles(texts, said)
    machines = files.machines()
    if files.errors or not machines:
        raise FindingsError(
            files.errors or [Finding(Location(), "the files do not identify any node", _NODE_FLAG_HINT)]
        )
    return tuple(sorted(machines, key=lambda machine: (not machine.is_control_plane, machine.name)))


class _NodeFiles:
    """The files of one cluster, sorted into those of single nodes and the base configs."""

    def __init__(self, texts: Mapping[str, str], said: Sequence[NodeSpec]) -> None:
        self._texts, self._configs = texts, _parse_files(texts)
        self._said = {node_name(node.name): node for node in said}
        self._full = [file for file, config in self._configs.items() if config.find("machine", "token")]
        self._names = {file: self._name_in(file) for file in texts}
        self.errors: list[Finding] = []

    def machines(self) -> list[Machine]:
        """Return the nodes, and add to ``errors`` why a file or a given node yields none."""
        own = [file for file in self._full if self._names[file]]
        machines = [self._machine(file, self._names[file], self._configs[file], file) for file in own]
        patches: dict[str, list[str]] = {name: [] for name in self._said}
        has_base = len(own) < len(self._full)
        for file, name in self._names.items() if has_base or not own else ():
            if name and file not in self._full and not any(self._shares_address(file, other) for other in own):
                patches.setdefault(name, []).append(file)
        complete = {machine.name for machine in machines}
        built = (self._from_base(name, files) for name, files in patches.items() if name not in complete)
        return [*machines, *filter(None, built)]

    def _name_in(self, file: str) -> str:
        """Return the name of the node that a file is for, or an empty string."""
        path, addresses = PurePath(file), self._addresses(file)
        if hostname := self._configs[file].hostname:
            return node_name(hostname)
        for name, node in self._said.items():
            is_named = name in (node_name(path.name), path.parent.name) or path.stem == str(node.address)
            if node.address in addresses or (is_named and not (file in self._full and path.stem == node.machine_type)):
                return name
        is_base = file in self._full and path.stem in _TYPE_WORDS and not Machine(file, self._configs[file]).address
        if is_base or not addresses:
            return ""
        hostnames = {
            node_name(config.hostname)
            for other, config in self._configs.items()
            if config.hostname and other not in self._full
        }
        return path.parent.name if path.parent.name in hostnames else node_name(path.name)

    def _addresses(self, file: str) -> set[IPv4Address]:
        static = (address.ip for link in link_settings(self._configs[file]) for address in link.addresses)
        return {ip for ip in static if isinstance(ip, IPv4Address) and not (ip.is_link_local or ip.is_loopback)}

    def _shares_address(self, file: str, other: str) -> bool:
        return not self._addresses(file).isdisjoint(self._addresses(other))

    def _from_base(self, name: str, files: Sequence[str]) -> Machine | None:
        """Return a node that has the base config of its type, with its own patches."""
        kind, location = self._type_of(name, files), Location(files[0] if files else "")
        bases = [file for file in self._full if not self._names[file] and self._configs[file].machine_type == kind]
        if len(rivals := [file for file in files if self._configs[file].hostname]) > 1:
            self.errors.append(
                Finding(Location(rivals[1]), f"has the same hostname as {rivals[0]}", "omit or merge one of the files")
            )
        elif not kind:
            self.errors.append(
                Finding(location, f"does not show whether {name} is a control plane node", _NODE_FLAG_HINT)
            )
        elif not bases:
            subject = f"is a patch for {name}" if files else f"{name} has no config of its own"
            self.errors.append(Finding(location, f"{subject}, but {kind}.yaml is missing", _BASE_CONFIG_HINT))
        elif len({self._configs[file].text for file in bases}) > 1:
            message = f"{name} may have the config {join_names(bases, conjunction='or')}"
            self.errors.append(Finding(location, message, "give the node the name of its file, or remove the others"))
        else:
            source = files[0] if files else f"{name}, from {PurePath(bases[0]).name}"
            return self._machine(source, name, self._patched(bases[0], files), bases[0], *files)
        return None

    def _type_of(self, name: str, files: Sequence[str]) -> str:
        """Return a node's machine type if the user, one of its patches or their paths state it."""
        if name in self._said:
            return self._said[name].machine_type
        for config in (self._configs[file] for file in files):
            if config.find("machine", "type"):
                return config.machine_type
            if config.vips or config.find("cluster", "etcd"):  # Talos rejects these on a worker
                return "controlplane"
        words = " ".join([name, *(part for file in files for part in PurePath(file).parts[-2:])]).lower()
        kinds = [
            kind for kind, pattern in _TYPE_WORDS.items() if re.search(rf"(?<![a-z])({pattern})s?(?![a-z])", words)
        ]
        return kinds[0] if len(kinds) == 1 else ""

    def _patched(self, base: str, files: Sequence[str]) -> Configuration:
        config = self._configs[base]
        for file in files:
            try:
                config = _apply_patch(config, self._texts[file])
            except ConfigError as error:
                hint = f"correct it, so that it applies to {PurePath(base).name}"
                self.errors += [Finding(Location(file, one.line), one.message, hint) for one in error.problems]
        return config

    def _machine(self, source: str, name: str, config: Configuration, *files: str) -> Machine:
        return Machine(source, config, name, self._said[name].address if name in self._said else None, files=files)


def machines_per_file(texts: Mapping[str, str], names: Iterable[str]) -> tuple[Machine, ...]:
    """Return one node per file, with the one of ``names`` in the file's name as its label. Raises FindingsError."""
    known = list(names)
    return tuple(
        Machine(file, config, label=_label_of(file, known) or config.hostname or PurePath(file).stem)
        for file, config in _parse_files(texts).items()
    )


def _label_of(file: str, names: Sequence[str]) -> str:
    """Return the longest name that a file's name ends with, or else the longest one in its path."""
    stem = PurePath(file).stem
    return max((name for name in names if name in file), key=lambda name: (stem.endswith(name), len(name)), default="")


def _parse_files(texts: Mapping[str, str]) -> dict[str, Configuration]:
    configs, errors = {}, []
    for file, text in texts.items():
        try:
            configs[file] = settings_of(text)
        except ConfigError as error:
            hint = "omit this file if it is neither a machine config nor a patch"
            errors += [Finding(Location(file, problem.line), problem.message, hint) for problem in error.problems]
    if errors:
        raise FindingsError(errors)
    return configs


def settings_of(text: str) -> Configuration:
    """Return what a config or a strategic merge patch sets, without its deletions. Raises ConfigError."""
    if "$patch" not in text:
        return parse_configuration(text)
    steps = read_patch(text, DEFAULT_RELEASE).steps
    return Configuration(tuple(step for step in steps if isinstance(step, Document)), DEFAULT_RELEASE)


def _apply_patch(base: Configuration, text: str) -> Configuration:
    patched = apply_patches(list(base.documents), [read_patch(text, base.release)], base.release)
    return parse_configuration(write_documents(patched, base.release))
