"""What the services of new system extensions wait for, given to a machine before it boots the image that has them."""

from dataclasses import replace

from machinery import parse_configuration
from talosapi import ApplyMode, Credentials, TalosError
from talosapi.conditions import Unmet
from talosapi.errors import SILENT
from talosapi.waiting import Patience, label, until_met
from topology import Node

_KIND = "ExtensionServiceConfig"


async def configure_extensions(node: Node, wanted: str, credentials: Credentials, patience: Patience) -> None:
    """Add those ExtensionServiceConfig documents of the ``wanted`` configuration whose names the machine has not.

    Nothing else changes, and a service that is not there yet reads nothing. Raises NotReady and TalosError.
    """
    if _KIND not in wanted:
        return
    whole = parse_configuration(wanted)

    async def give() -> Unmet | None:
        try:
            client = await fleet.client(node)
            texts = await client.machine_configurations()
            kept = texts.get("persistent", texts["v1alpha1"])
            has = {each.name for each in parse_configuration(kept, lenient=True).of_kind(_KIND)}
            if new := tuple(each for each in whole.of_kind(_KIND) if each.name not in has):
                patience.report(f"{label(node)}: gets the {_KIND} of {', '.join(each.name for each in new)} first")
                mode = ApplyMode.NO_REBOOT if kept == texts["v1alpha1"] else ApplyMode.STAGED
                parts = (kept.removesuffix("\n"), replace(whole, documents=new).text)
                await client.apply("\n---\n".join(parts), mode=mode)
        except TalosError as error:
            if error.code not in SILENT:
                raise
            return Unmet(error.message, error.cure, "it to take the configuration of its extensions")
        return None

    async with patience.fleet(credentials) as fleet:
        await until_met(node, give, patience)
