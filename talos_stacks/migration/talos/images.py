"""Derive a stack file's ``images`` from each node's installer image and the project's schematics, and name them."""

import re
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.machineconfig.paths import MAIN, all_at, leaves
from talos_stacks.machineconfig.public_values import is_public_value
from talos_stacks.machineconfig.schematic import FactoryInstaller, Schematic
from talos_stacks.machinery.releases.talos_features import lacks_official_installer
from talos_stacks.machinery.releases.versions import ImageRef, Version
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.topology import IMAGE_FACTORY, Image
from talos_stacks.topology.images import OFFICIAL_INSTALLER
from talos_stacks.topology.topology import DEFAULT_IMAGE

_CONTENT_KEYS = ("keepExtensionOrder", "extensions", "extraKernelArgs", "overlay", "customization")
_ARM = "arm64"
_PUBLIC_HOST = IMAGE_FACTORY.removeprefix("https://")
_MAX_LISTED = 2
_MAX_LENGTH = 40


@dataclass(frozen=True)
class ImportedImages:
    """The stack keys ``images``, ``imageFactory`` and ``architecture`` if they are needed, and each node's image."""

    settings: dict[str, Any]
    names: Mapping[str, str]


def derive_images(
    machines: Sequence[Machine], talos: Version | None, platform: str, known: KnownSecrets
) -> ImportedImages:
    """Return images that every node already runs. ``talos`` is versions.talos, and ``platform`` is Talos's name."""
    installers = filter(None, (FactoryInstaller.parse(machine.image) for machine in machines))
    hosts = Counter(installer.host for installer in installers)
    host = max(hosts, key=hosts.__getitem__, default=_PUBLIC_HOST)
    used = [
        {**({"talos": str(machine.talos)} if machine.talos != talos else {}), **_image(machine, host, platform, known)}
        for machine in machines
    ]
    on_arm = [image for machine, image in zip(machines, used, strict=True) if _is_arm(machine, image)]
    is_all_arm = len(on_arm) == len(used)
    for image in () if is_all_arm else on_arm:
        image["architecture"] = _ARM
    distinct = [image for index, image in enumerate(used) if image not in used[:index]]
    architectures = Counter(image.get("architecture") for image in used)
    # The first image becomes the default for new nodes, so a tie goes to the one that most machines can run.
    distinct.sort(
        key=lambda image: (used.count(image), architectures[image.get("architecture")], "overlay" not in image),
        reverse=True,
    )
    names = [f"image{number}" if number else DEFAULT_IMAGE for number in range(len(distinct))]
    settings: dict[str, Any] = {"images": dict(zip(names, distinct, strict=True))} if any(distinct) else {}
    settings |= {} if host == _PUBLIC_HOST else {"imageFactory": f"https://{host}"}
    settings |= {"architecture": _ARM} if is_all_arm else {}
    by_node = {machine.name: names[distinct.index(image)] for machine, image in zip(machines, used, strict=True)}
    return ImportedImages(settings, by_node)


def images_in(schematics: Any) -> Iterator[dict[str, Any]]:
    """Yield every Image Factory schematic nested in a value, in the stack file's format."""
    if isinstance(schematics, dict) and ("customization" in schematics or "overlay" in schematics):
        yield _image_settings(schematics)
    elif isinstance(schematics, dict | list | tuple):
        for item in schematics.values() if isinstance(schematics, dict) else schematics:
            yield from images_in(item)


def by_schematic_id(image: Mapping[str, Any]) -> dict[str, Any]:
    others = {key: value for key, value in image.items() if key not in _CONTENT_KEYS}
    return {"schematicId": Schematic.of(Image.model_validate(image)).id, **others}


def _image_settings(schematic: Mapping[str, Any]) -> dict[str, Any]:
    customization = _without_empty(schematic.get("customization"))
    extensions = _without_empty(customization.pop("systemExtensions", None)).get("officialExtensions")
    return _without_empty(
        {
            "extensions": extensions,
            "extraKernelArgs": customization.pop("extraKernelArgs", None),
            "overlay": _without_empty(schematic.get("overlay")),
            "customization": customization,
        }
    )


def _without_empty(values: object) -> dict[str, Any]:
    return {key: value for key, value in values.items() if value} if isinstance(values, dict) else {}


def _image(machine: Machine, host: str, platform: str, known: KnownSecrets) -> dict[str, Any]:
    """Return a node's image. What a node reports wins, because `talosctl upgrade` does not update its config."""
    installer, running = FactoryInstaller.parse(machine.image), machine.running_schematic
    repository = ImageRef.parse(machine.image).repository or OFFICIAL_INSTALLER
    if installer and installer.host == host and running != "":
        name = {} if installer.name == f"{platform}-installer" else {"installerName": installer.name}
        image, is_secure = _contents(machine, running or installer.schematic_id, known) | name, installer.secure_boot
    elif repository == OFFICIAL_INSTALLER and (running or _needs_factory(machine)):
        image, is_secure = _contents(machine, running or Schematic().id, known), _has_tpm_key(machine)
    else:
        image = {"installer": repository}
        is_secure = "secureboot" in repository or (repository != OFFICIAL_INSTALLER and _has_tpm_key(machine))
    image |= {"tag": machine.tag} if machine.tag != str(machine.talos) else {}
    return image | ({"secureBoot": True} if is_secure else {})


def _is_arm(machine: Machine, image: Mapping[str, Any]) -> bool:
    """Return whether a node has an ARM processor. Overlays exist only for single-board computers, which all do."""
    return machine.architecture == _ARM if machine.architecture else "overlay" in image


def _needs_factory(machine: Machine) -> bool:
    """Return whether only the Image Factory has the plain installer of the node's Talos version."""
    return machine.talos is not None and lacks_official_installer(machine.talos)


def _contents(machine: Machine, schematic_id: str, known: KnownSecrets) -> dict[str, Any]:
    """Return the keys that result in a schematic ID: the contents if they are known and public, or else the ID."""
    for candidate in (*machine.images, {}):
        image = image_with_id(candidate, schematic_id)
        if image is not None and not known.names_in(image) and _is_public_image(image):
            return image
    return {"schematicId": schematic_id}


def _is_public_image(image: Mapping[str, Any]) -> bool:
    """Judge the parts of a schematic that hold free text. The stack file has no place for a secret."""
    texts = leaves({key: image.get(key) for key in ("extraKernelArgs", "customization")})
    return all(is_public_value(MAIN, path, text) for path, text in texts if isinstance(text, str))


def image_with_id(candidate: Mapping[str, Any], schematic_id: str) -> dict[str, Any] | None:
    """Return an image with the order of extensions that results in a schematic ID, or None if neither order does."""
    for image in (dict(candidate), {"keepExtensionOrder": True, **candidate}):
        try:
            if Schematic.of(Image.model_validate(image)).id == schematic_id:
                return image
        except ValueError:  # not expressible in a stack file
            continue
    return None


def _has_tpm_key(machine: Machine) -> bool:
    """Return whether the TPM seals a volume's key, which suggests Secure Boot."""
    paths = (("machine", "systemDiskEncryption", "*"), ("encryption",))
    documents = machine.configuration.documents
    return any(any(all_at(document.values, *path, "keys", "*", "tpm")) for document in documents for path in paths)


def name_images(cluster: dict[str, Any]) -> None:
    """Rename the images of a stack file's ``cluster``, also in its nodes."""
    images, nodes = cluster.get("images", {}), cluster["nodes"]
    names = {DEFAULT_IMAGE: DEFAULT_IMAGE}
    for old, image in images.items():
        if old != DEFAULT_IMAGE:
            users = [node for node in nodes if node.get("image") == old]
            candidates = map(_slug, (*_features(image, images[DEFAULT_IMAGE]), *_users(users, nodes)))
            names[old] = next((name for name in candidates if name and name not in (*names.values(), *images)), old)
    if images:
        cluster["images"] = {names[old]: image for old, image in images.items()}
    for node in nodes:
        if "image" in node:
            node["image"] = names[node["image"]]


def _features(image: Mapping[str, Any], default: Mapping[str, Any]) -> Iterator[str]:
    if "overlay" in image and image["overlay"] != default.get("overlay"):
        yield image["overlay"].get("name", "")
    own = [name for name in image.get("extensions", ()) if name not in default.get("extensions", ())]
    if len(own) <= _MAX_LISTED:
        yield "-".join(name.rpartition("/")[2] for name in own)
    if image.get("secureBoot") and not default.get("secureBoot"):
        yield "secure-boot"
    if "talos" in image:
        yield f"talos-{image['talos']}"


def _users(users: Sequence[Mapping[str, Any]], nodes: Sequence[Mapping[str, Any]]) -> Iterator[str]:
    role = users[0]["role"]
    if list(users) == [node for node in nodes if node["role"] == role]:
        yield role
    if len(users) <= _MAX_LISTED:
        yield "-and-".join(node["name"] for node in users)
    yield f"like-{users[0]['name']}"


def _slug(text: str) -> str:
    return "-".join(re.findall(r"[a-z0-9]+", text.lower())) if len(text) <= _MAX_LENGTH else ""
