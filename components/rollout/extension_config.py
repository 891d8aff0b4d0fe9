"""Configure new system extensions on a node before it boots the image that contains them."""

from dataclasses import replace
from functools import partial

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.polling import WaitOptions
from talos_stacks.machinery import Configuration, parse_configuration
from talos_stacks.topology import Node

from .amendment import Amendment

_KINDS = ("ExtensionServiceConfig", "KernelModuleConfig")


async def configure_extensions(
    node: Node, desired: str, applied: str, credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Add the extension service configs and kernel modules that are new in ``desired``, and change nothing else.

    ``applied`` is the config in the state. Raises NotReady and TalosError.
    """
    if not any(keyword in desired for keyword in (*_KINDS, "modules:")):
        return
    extend = partial(with_extensions, desired=parse_configuration(desired), applied=parse_configuration(applied))
    amendment = Amendment("the config that its extension services wait for", extend, lambda active: active)
    await amendment.apply(node, credentials, wait_options)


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
