"""The images of a cluster that runs: a stack file says what is in them, an installer is named after that."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from typing import Any

from pydantic import ValidationError

from talos_stacks.machineconfig.schematic import Schematic, installer
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.topology import IMAGE_FACTORY, Image


def images_of(machines: Sequence[Machine]) -> dict[str, Any]:
    """Return ``images`` and ``imageFactory``, as far as the names of installers tell them."""
    known = {machine.name: each for machine in machines if (each := _image(machine)) is not None}
    there = list(known.values())
    kinds = [each for index, each in enumerate(there) if each not in there[:index]]
    kinds.sort(key=there.count, reverse=True)
    images = {f"image{number}" if number else "default": each for number, each in enumerate(kinds)}
    found: dict[str, Any] = {"images": images} if any(kinds) else {}
    factories = {f"https://{machine.installer.partition('/')[0]}" for machine in machines if machine.name in known}
    if len(factories) == 1 and factories != {IMAGE_FACTORY}:
        found["imageFactory"] = factories.pop()
    return found


def image_of(machine: Machine, images: Mapping[str, Any]) -> dict[str, str]:
    """Return a node's ``image``; nothing where it has the default one."""
    own = _image(machine)
    name = next((name for name, each in images.items() if each == own), "default")
    return {} if name == "default" else {"image": name}


def images_in(schematics: Any) -> Iterator[dict[str, Any]]:
    """Yield the images of all schematics of the Image Factory in a value, as a stack file has them."""
    if isinstance(schematics, dict) and ("customization" in schematics or "overlay" in schematics):
        yield _in_words(schematics)
    elif isinstance(schematics, dict | list):
        for each in schematics.values() if isinstance(schematics, dict) else schematics:
            yield from images_in(each)


def _in_words(schematic: Mapping[str, Any]) -> dict[str, Any]:
    customization = schematic.get("customization") or {}
    found = {
        "extensions": (customization.get("systemExtensions") or {}).get("officialExtensions"),
        "extraKernelArgs": customization.get("extraKernelArgs"),
        "overlay": schematic.get("overlay"),
    }
    return {key: value for key, value in found.items() if value}


def _image(machine: Machine) -> dict[str, Any] | None:
    """Return what is in a machine's image; None where nothing is known that makes the name of its installer."""
    host = machine.installer.partition("/")[0]
    for said, secure in product((*machine.images, {}), (False, True)):
        try:
            id_ = Schematic.of(Image.model_validate(said)).id
        except ValidationError:  # one that no stack can have
            continue
        if installer(host, "metal", id_, machine.talos, secure_boot=secure) == machine.installer:
            return {**said, **({"secureBoot": True} if secure else {})}
    return None
