"""Find the nodes in a set of files: full configs from ``talosctl gen config``, and per-node patches."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import PurePath

from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration
from talos_stacks.machinery.documents import write_documents
from talos_stacks.machinery.patches import apply_patches, read_patch
from talos_stacks.migration.talos.machine import Machine

_BASE_CONFIG_HINT = "add the base config that `talosctl gen config` generates for this machine type"
_NODE_FLAG_HINT = "pass --control-plane NAME=ADDRESS or --worker NAME=ADDRESS"


@dataclass(frozen=True)
class NodeSpec:
    """A node as specified on the command line, for details that its files lack."""

    name: str
    machine_type: str
    address: IPv4Address | None = None


def machines_in(texts: Mapping[str, str], said: Sequence[NodeSpec] = ()) -> tuple[Machine, ...]:
    """Return the nodes that the files describe. Raises FindingsError with all errors at once.

    A full config with a hostname belongs to one node. One without is the base config for its machine type. Any other
    file is a patch for the node whose hostname it sets, or else the node that the file is named after.
    """
    configs, known = _parse_files(texts), {node.name: node for node in said}
    full_configs = {file: config for file, config in configs.items() if config.find("machine", "token")}
    base_configs = {config.machine_type: config for config in full_configs.values() if not config.hostname}
    machines = [_machine(file, config, known) for file, config in full_configs.items() if config.hostname]
    errors = []
    for file in configs.keys() - full_configs.keys():
        name = configs[file].hostname or PurePath(file).name.partition(".")[0]
        kind = known[name].machine_type if name in known else ""
        if kind in base_configs:
            try:
                machines.append(_machine(file, _apply_patch(base_configs[kind], texts[file]), known, name))
            except ConfigError as error:
                hint = f"correct it, so that it applies to {kind}.yaml"
                errors += [Finding(Location(file, problem.line), problem.message, hint) for problem in error.problems]
        elif kind:
            errors.append(
                Finding(Location(file=file), f"is a patch for {name}, but {kind}.yaml is missing", _BASE_CONFIG_HINT)
            )
        else:
            errors.append(
                Finding(Location(file=file), f"does not show whether {name} is a control plane node", _NODE_FLAG_HINT)
            )
    names = {machine.name for machine in machines}
    machines += [
        _machine(f"{node.name}, from {node.machine_type}.yaml", base_configs[node.machine_type], known, node.name)
        for node in said
        if node.name not in names and node.machine_type in base_configs
    ]
    if errors or not machines:
        raise FindingsError(errors or [Finding(Location(), "the files do not identify any node", _NODE_FLAG_HINT)])
    return tuple(sorted(machines, key=lambda machine: (not machine.is_control_plane, machine.name)))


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
            configs[file] = parse_configuration(text)
        except ConfigError as error:
            hint = "omit this file if it is neither a machine config nor a patch"
            errors += [Finding(Location(file, problem.line), problem.message, hint) for problem in error.problems]
    if errors:
        raise FindingsError(errors)
    return configs


def _machine(source: str, config: Configuration, known: Mapping[str, NodeSpec], name: str = "") -> Machine:
    name = name or config.hostname
    return Machine(source, config, name, known[name].address if name in known else None)


def _apply_patch(base: Configuration, text: str) -> Configuration:
    patched = apply_patches(list(base.documents), [read_patch(text, base.release)], base.release)
    return parse_configuration(write_documents(patched, base.release))
