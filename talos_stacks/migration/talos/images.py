"""Derive a stack file's ``images`` by matching candidate schematics against each node's installer image."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from typing import Any

from pydantic import ValidationError

from talos_stacks.machineconfig.schematic import Schematic, installer
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.topology import IMAGE_FACTORY, Image


def images_of(machines: Sequence[Machine]) -> dict[str, Any]:
    """Return the keys ``images`` and ``imageFactory``, where the installer images identify them."""
    known = {machine.name: image for machine in machines if (image := _match_image(machine)) is not None}
    used = list(known.values())
    distinct = [image for index, image in enumerate(used) if image not in used[:index]]
    distinct.sort(key=used.count, reverse=True)
    images = {f"image{number}" if number else "default": image for number, image in enumerate(distinct)}
    settings: dict[str, Any] = {"images": images} if any(distinct) else {}
    factories = {f"https://{machine.installer.partition('/')[0]}" for machine in machines if machine.name in known}
    if len(factories) == 1 and factories != {IMAGE_FACTORY}:
        settings["imageFactory"] = factories.pop()
    return settings


def image_of(machine: Machine, images: Mapping[str, Any]) -> dict[str, str]:
    """Return a node's ``image`` key, or an empty mapping if it uses the default image."""
    node_image = _match_image(machine)
    name = next((name for name, image in images.items() if image == node_image), "default")
    return {} if name == "default" else {"image": name}


def images_in(schematics: Any) -> Iterator[dict[str, Any]]:
    """Yield every Image Factory schematic nested in a value, in the stack file's format."""
    if isinstance(schematics, dict) and ("customization" in schematics or "overlay" in schematics):
        yield _image_settings(schematics)
    elif isinstance(schematics, dict | list):
        for item in schematics.values() if isinstance(schematics, dict) else schematics:
            yield from images_in(item)


def _image_settings(schematic: Mapping[str, Any]) -> dict[str, Any]:
    customization = schematic.get("customization") or {}
    settings = {
        "extensions": (customization.get("systemExtensions") or {}).get("officialExtensions"),
        "extraKernelArgs": customization.get("extraKernelArgs"),
        "overlay": schematic.get("overlay"),
    }
    return {key: value for key, value in settings.items() if value}


def _match_image(machine: Machine) -> dict[str, Any] | None:
    """Return a node's image settings, or None if no known schematic produces its installer image."""
    host = machine.installer.partition("/")[0]
    for candidate, secure in product((*machine.images, {}), (False, True)):
        try:
            id_ = Schematic.of(Image.model_validate(candidate)).id
        except ValidationError:  # not expressible in a stack file
            continue
        if installer(host, "metal", id_, machine.talos, secure_boot=secure) == machine.installer:
            return {**candidate, **({"secureBoot": True} if secure else {})}
    return None
