"""The files that ``talosctl gen config`` and people write: whole configurations, and patches of one machine each."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import PurePath

from talos_stacks.findings import Finding, FindingsError, Place
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration
from talos_stacks.machinery.documents import write_documents
from talos_stacks.machinery.patches import apply_patches, read_patch
from talos_stacks.migration.talos.machine import Machine

_ADD = "add what `talosctl gen config` makes for all machines of a type"
_SAY = "name it: --control-plane NAME=ADDRESS, or --worker NAME=ADDRESS"


@dataclass(frozen=True)
class Said:
    """What a person says of a machine: its files may not."""

    name: str
    machine_type: str
    address: IPv4Address | None = None


def machines_in(texts: Mapping[str, str], said: Sequence[Said] = ()) -> tuple[Machine, ...]:
    """Return the machines that files describe, by their names; raises FindingsError with everything that is unclear.

    A whole configuration with a host name is a machine's own. One without is for all machines of its type; other files
    are patches of it, each for the machine whose host name it sets, or whose name the file has.
    """
    read, known = _read(texts), {each.name: each for each in said}
    whole = {file: each for file, each in read.items() if each.find("machine", "token")}
    types = {each.machine_type: each for each in whole.values() if not each.hostname}
    machines = [_machine(file, each, known) for file, each in whole.items() if each.hostname]
    found = []
    for file in read.keys() - whole.keys():
        name = read[file].hostname or PurePath(file).name.partition(".")[0]
        kind = known[name].machine_type if name in known else ""
        if kind in types:
            machines.append(_machine(file, _patched(types[kind], texts[file]), known, name))
        elif kind:
            found.append(Finding(Place(file=file), f"is a patch for {name}, and there is no {kind}.yaml", _ADD))
        else:
            found.append(Finding(Place(file=file), f"does not say whether {name} is a control plane", _SAY))
    there = {each.name for each in machines}
    machines += [
        _machine(f"{each.name}, by {each.machine_type}.yaml", types[each.machine_type], known, each.name)
        for each in said
        if each.name not in there and each.machine_type in types
    ]
    if found or not machines:
        raise FindingsError(found or [Finding(Place(), "the files name no machine", _SAY)])
    return tuple(sorted(machines, key=lambda each: (not each.is_control_plane, each.name)))


def machine_each(texts: Mapping[str, str], names: Iterable[str]) -> tuple[Machine, ...]:
    """Return the machines of files that are one machine's each; raises FindingsError.

    One without a host name has it at the end of its file's name: one of ``names``.
    """
    known = list(names)
    found = []
    for file, each in _read(texts).items():
        stem = PurePath(file).stem
        name = each.hostname or max(filter(stem.endswith, known), key=len, default=stem)
        found.append(_machine(file, each, {}, name))
    return tuple(found)


def _read(texts: Mapping[str, str]) -> dict[str, Configuration]:
    read, found = {}, []
    for file, text in texts.items():
        try:
            read[file] = parse_configuration(text)
        except ConfigError as error:
            cure = "leave it out if it is neither a machine configuration nor a patch of one"
            found += [Finding(Place(file, each.line), each.message, cure) for each in error.problems]
    if found:
        raise FindingsError(found)
    return read


def _machine(source: str, read: Configuration, known: Mapping[str, Said], name: str = "") -> Machine:
    name = name or read.hostname
    return Machine(source, read, name, known[name].address if name in known else None)


def _patched(base: Configuration, text: str) -> Configuration:
    documents = [each.copy() for each in base.documents]
    patched = apply_patches(documents, [read_patch(text, base.release)], base.release)
    return parse_configuration(write_documents(patched, base.release))
