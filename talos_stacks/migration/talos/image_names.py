"""Name the images of an imported stack after what sets each apart from the default one."""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.topology.topology import DEFAULT_IMAGE

_MAX_LISTED = 2
_MAX_LENGTH = 40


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
