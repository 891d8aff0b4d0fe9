"""What the services of new system extensions wait for, given to a machine before it boots the image that has them."""

from dataclasses import replace

from talos_stacks.clients.talos import ApplyMode, Credentials, TalosError
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.errors import SILENT
from talos_stacks.clients.talos.polling import Patience, label, until_met
from talos_stacks.machinery import Configuration, parse_configuration
from talos_stacks.topology import Node

_KINDS = ("ExtensionServiceConfig", "KernelModuleConfig")


async def configure_extensions(
    node: Node, wanted: str, recorded: str, credentials: Credentials, patience: Patience
) -> None:
    """Give a machine the configurations of services and the kernel modules that are ``wanted`` and not ``recorded``.

    Nothing else changes. Raises NotReady and TalosError.
    """
    if not any(word in wanted for word in (*_KINDS, "modules:")):
        return
    new, old = parse_configuration(wanted), parse_configuration(recorded)

    async def give() -> Unmet | None:
        try:
            client = await fleet.client(node)
            version, texts = (await client.version()).tag, await client.machine_configurations()
            kept = texts.get("persistent", texts["v1alpha1"])
            has = parse_configuration(kept, version)
            ready = with_extensions(has, new, old)
            if ready != has:
                patience.report(f"{label(node)}: gets what the services of its extensions wait for")
                mode = ApplyMode.NO_REBOOT if kept == texts["v1alpha1"] else ApplyMode.STAGED
                await client.apply(ready.text, mode=mode)
        except TalosError as error:
            if error.code not in SILENT:
                raise
            return Unmet(error.message, error.cure, "it to take what its extensions wait for")
        return None

    async with patience.fleet(credentials) as fleet:
        await until_met(node, give, patience)


def with_extensions(has: Configuration, wanted: Configuration, recorded: Configuration) -> Configuration:
    """Return what a machine ``has`` with the same; what an earlier try gave it gives way to what is wanted now."""
    known = {each.id for each in recorded.documents}
    new = {each.id: each for each in wanted.documents if each.kind in _KINDS and each.id not in known}
    documents = {each.id: each.copy() for each in has.documents} | new
    loaded = {each["name"] for each in has.find("machine", "kernel", "modules") or ()}
    modules = wanted.v1alpha1["machine"].get("kernel", {}).get("modules", ())
    if missing := [each for each in modules if each["name"] not in loaded]:
        machine = documents["v1alpha1", ""].values["machine"]
        machine.setdefault("kernel", {}).setdefault("modules", []).extend(missing)
    return replace(has, documents=tuple(documents.values()))
