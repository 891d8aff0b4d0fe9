"""The BootImages component, which registers schematics with the Image Factory."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Self

import pulumi
from pulumiverse_talos import imagefactory

from talos_stacks.machineconfig import Schematic
from talos_stacks.pulumi_state import tokens
from talos_stacks.topology import IMAGE_FACTORY

from .cluster_args import TopologyInput, load_topology
from .providers import talos_provider


@dataclass(frozen=True)
class BootImagesArgs:
    """The arguments of ``BootImages``."""

    schematics: Iterable[Schematic]
    """The schematics to register. Duplicates are registered once, and those with an ``existing_id`` not at all."""
    image_factory: str = IMAGE_FACTORY
    """The URL of the Image Factory. A Talos provider in the resource options takes precedence, but only a change of
    this value registers the schematics again."""

    @classmethod
    def from_topology(cls, topology: TopologyInput) -> Self:
        """Validate a topology and take the schematics of its nodes."""
        validated = load_topology(topology)
        return cls([Schematic.of(validated.image_of(node)) for node in validated.nodes], validated.image_factory)


class BootImages(pulumi.ComponentResource):
    """The schematics of the boot and installer images, registered with the Image Factory.

    Schematic IDs are computed locally, so that a preview shows every image URL. Each run fails if the Image Factory
    returns a different ID.
    """

    registered: Mapping[str, pulumi.Output[str]]
    """The registered ID of each schematic, keyed by the computed ID. Resources that use an image depend on it."""

    def __init__(self, name: str, args: BootImagesArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(tokens.BOOT_IMAGES, name, None, opts)
        options = pulumi.ResourceOptions(
            parent=self,
            provider=talos_provider(name, args.image_factory, self),
            replacement_trigger=args.image_factory,  # a new URL only updates the provider, which registers nothing
        )
        # A URN does not include the parent's name. Only the cluster's component has no prefix, to keep its URNs.
        prefix = "" if name == "boot-images" else f"{name}-"
        unique: dict[str, Schematic] = {}
        for schematic in args.schematics:
            if schematic.id not in unique or not schematic.existing_id:
                unique[schematic.id] = schematic
        self.registered = {
            id_: pulumi.Output.from_input(id_)
            if schematic.existing_id
            else imagefactory.Schematic(
                f"{prefix}schematic-{id_[:8]}", schematic=schematic.yaml, opts=options
            ).id.apply(partial(verify_schematic_id, id_))
            for id_, schematic in unique.items()
        }
        self.register_outputs({"schematics": list(self.registered.values())})


def verify_schematic_id(computed: str, answer: str) -> str:
    """Return the schematic ID from the Image Factory. Raise ``pulumi.RunError`` if it differs from the computed ID."""
    if answer != computed:
        raise pulumi.RunError(
            f"schematic {computed}: the Image Factory returned the ID {answer}, so it does not serve the installer"
            " images in the machine configs; check `imageFactory` in the stack file and the Image Factory's version"
        )
    return answer
