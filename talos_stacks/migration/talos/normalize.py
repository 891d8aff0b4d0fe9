"""What means the same to Talos, however it is written."""

from collections.abc import Mapping
from typing import Any

from talos_stacks.machineconfig.checks.machine import FOR_CONTROL_PLANES
from talos_stacks.machineconfig.paths import MAIN, Documents
from talos_stacks.machineconfig.templates.context import HOSTNAME_DOCUMENT
from talos_stacks.migration.talos.machine import Machine, present_name
from talos_stacks.versions import Contract

_HOST_NAME = "HostnameConfig"


def meant(documents: Documents, machine: Machine, contract: Contract) -> Documents:
    """Return a configuration of a machine in one form where several mean the same.

    Its host name is where the contract has it, also where it was made up once. An interface that does not say whether
    it asks for an address asks for none. An installer has its present name. A disk is ignored beside what selects one.
    A worker has no settings for control planes, which it ignores.
    """
    main = documents.get(MAIN) or {}
    for path in () if machine.is_control_plane else FOR_CONTROL_PLANES:
        main = _without(main, path)
    named = _at(main, "machine", "network").get("hostname") or documents.get(_HOST_NAME, {}).get("hostname")
    name = named or machine.name
    main = _without(main, ("machine", "network", "hostname"))
    devices = _at(main, "machine", "network").get("interfaces")
    if devices:
        plain = [{key: value for key, value in each.items() if key != "dhcp" or value} for each in devices]
        main = _with(main, ("machine", "network", "interfaces"), plain)
    if _at(main, "machine", "install").get("diskSelector"):
        main = _without(main, ("machine", "install", "disk"))
    image = _at(main, "machine", "install").get("image")
    if isinstance(image, str):
        main = _with(main, ("machine", "install", "image"), present_name(image))
    others = {title: values for title, values in documents.items() if title not in (MAIN, _HOST_NAME)}
    if contract < HOSTNAME_DOCUMENT:
        return {MAIN: _with(main, ("machine", "network", "hostname"), name), **others}
    document = {"apiVersion": "v1alpha1", "kind": _HOST_NAME, "auto": "off", "hostname": name}
    return {MAIN: main, **others, _HOST_NAME: document}


def _at(values: Mapping[str, Any], *path: str) -> Mapping[str, Any]:
    for key in path:
        values = values.get(key) or {}
    return values


def _with(values: Mapping[str, Any], path: tuple[str, ...], value: Any) -> dict[str, Any]:
    key, *below = path
    return {**values, key: _with(values.get(key) or {}, tuple(below), value) if below else value}


def _without(values: Mapping[str, Any], path: tuple[str, ...]) -> dict[str, Any]:
    """Return a map without a value in it, and without the maps that held nothing else."""
    key, *below = path
    rest = {each: value for each, value in values.items() if each != key}
    if key not in values or not below:
        return rest
    inner = _without(values[key] or {}, tuple(below))
    return {each: inner if each == key else value for each, value in values.items()} if inner else rest
