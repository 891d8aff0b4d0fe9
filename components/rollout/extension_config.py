"""Configure new system extensions on a node before it boots the image that contains them."""

from dataclasses import replace

from talos_stacks.clients.talos import ApplyMode, Credentials, TalosError
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.errors import NO_RESPONSE
from talos_stacks.clients.talos.polling import WaitOptions, label, poll_until
from talos_stacks.machinery import Configuration, parse_configuration
from talos_stacks.topology import Node

_KINDS = ("ExtensionServiceConfig", "KernelModuleConfig")


async def configure_extensions(
    node: Node, desired: str, applied: str, credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Add the extension service configs and kernel modules that are new in ``desired``, and change nothing else.

    ``applied`` is the config in the state. Raises NotReady and TalosError.
    """
    if not any(keyword in desired for keyword in (*_KINDS, "modules:")):
        return
    new, old = parse_configuration(desired), parse_configuration(applied)

    async def apply() -> Unmet | None:
        try:
            client = await client_pool.client(node)
            version, configs = (await client.version()).tag, await client.machine_configurations()
            persistent = configs.get("persistent", configs["v1alpha1"])
            current = parse_configuration(persistent, version)
            extended = with_extensions(current, new, old)
            if extended != current:
                wait_options.report(f"{label(node)}: applying the config that its extension services wait for")
                mode = ApplyMode.NO_REBOOT if persistent == configs["v1alpha1"] else ApplyMode.STAGED
                await client.apply(extended.text, mode=mode)
        except TalosError as error:
            if error.code not in NO_RESPONSE:
                raise
            return Unmet(error.message, error.hint, "the node to accept the config of its extensions")
        return None

    async with wait_options.client_pool(credentials) as client_pool:
        await poll_until(node, apply, wait_options)


def with_extensions(current: Configuration, desired: Configuration, applied: Configuration) -> Configuration:
    """Return ``current`` with the new extension documents and modules. They replace those of an earlier attempt."""
    applied_ids = {document.id for document in applied.documents}
    new = {doc.id: doc for doc in desired.documents if doc.kind in _KINDS and doc.id not in applied_ids}
    documents = {document.id: document.copy() for document in current.documents} | new
    loaded = {module["name"] for module in current.find("machine", "kernel", "modules") or ()}
    modules = desired.v1alpha1["machine"].get("kernel", {}).get("modules", ())
    if missing := [module for module in modules if module["name"] not in loaded]:
        machine = documents["v1alpha1", ""].values["machine"]
        machine.setdefault("kernel", {}).setdefault("modules", []).extend(missing)
    return replace(current, documents=tuple(documents.values()))
