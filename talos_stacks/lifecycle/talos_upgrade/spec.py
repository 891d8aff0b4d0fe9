"""The Talos release and schematic of a node, as a resource: its properties, and what a change of them means."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.compatibility import refusal
from talos_stacks.lifecycle.node.spec import MAINTENANCE, TASK, Outage, task
from talos_stacks.lifecycle.provider.inputs import Kinds, mistakes
from talos_stacks.lifecycle.provider.unknown import UNKNOWN
from talos_stacks.versions import read_version

UNFINISHED = "unfinished"
"""On record where a refresh saw the marker of an upgrade that did not end: an update ends it."""
_COMPARED = ("address", "version", "schematic")
"""Which machine it is, and what it is asked for; all else are settings of the way there."""


@dataclass(frozen=True)
class Release(Outage):
    """What a node shall run, and how it gets there."""

    version: str
    schematic: str
    image: str
    staged: bool

    @classmethod
    def of(cls, inputs: Mapping[str, Any]) -> "Release":
        """Take checked inputs."""
        return cls(
            **task(inputs),
            accept_quorum_loss=bool(inputs["acceptQuorumLoss"]),
            version=inputs["version"],
            schematic=inputs["schematic"],
            image=inputs["image"],
            staged=bool(inputs["staged"]),
        )


_KINDS: Kinds = {**TASK, "version": str, "schematic": str, "image": str, "staged": bool, "acceptQuorumLoss": bool}


def failures(inputs: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield what is wrong with inputs: property and reason. What is not known yet is right."""
    yield from mistakes(inputs, _KINDS, "release")
    version, image = inputs.get("version"), inputs.get("image")
    if isinstance(version, str):
        if read_version(version) is None:
            yield "version", f"{version} is not a version, such as v1.13.9"
        elif isinstance(image, str) and not image.endswith(f":{version}"):
            yield "image", f"{image} is not the installer of {version}"


def changed(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return what differs from what is on record or was seen by a refresh; settings do not count."""
    return [name for name in (*_COMPARED, UNFINISHED) if inputs.get(name) not in (state.get(name), UNKNOWN)]


def is_new(state: Mapping[str, Any]) -> bool:
    """Whether a refresh saw that the machine was reset or installed anew: it is another one, to be configured again."""
    return state.get("stage") == MAINTENANCE


def path_refusal(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> str:
    """Return why the machine cannot go from the version on record to the wanted one, empty where it can."""
    return refusal(str(state.get("version", "")), str(inputs.get("version", "")))
