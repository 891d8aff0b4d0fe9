"""Carry what patches changed in a node's whole config over to the config that a newer contract generates."""

from collections.abc import Callable, Iterator
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.contracts.arguments import jwt_authenticators
from talos_stacks.machineconfig.contracts.conversion import convert
from talos_stacks.machineconfig.contracts.meaning import in_documents, with_hostname_document, with_implied_fields
from talos_stacks.machineconfig.contracts.patch_rewrite import WIPE, ManualStep, manual_steps
from talos_stacks.machineconfig.impact import IMAGES
from talos_stacks.machineconfig.link_settings import INTERFACES, link_settings
from talos_stacks.machineconfig.paths import MAIN, Documents, locate_field
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machineconfig.provenance.trace import MISSING
from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.documents import V1ALPHA1_KIND
from talos_stacks.machinery.releases.talos_features import uses_documents, uses_hostname_document
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.emit import dump

_ARGUMENTS = ("cluster", "apiServer", "extraArgs")


def unconverted_fields(config: Documents, contract: Contract, address: str) -> Iterator[ManualStep]:
    """Yield the fields that ``carry_over`` cannot move to documents, in the config of the node with an address."""
    if not uses_documents(contract):
        return
    main = with_implied_fields(config)
    has_proxy = not get(main, "cluster", "proxy", "disabled")
    arguments = get(main, *_ARGUMENTS) or {}
    jwt, flags = jwt_authenticators(arguments)
    flags = [] if has_placeholder(str(jwt)) else flags  # the defaults depend on the values
    converted = [WIPE, *((*_ARGUMENTS, flag) for flag in (*flags, "anonymous-auth"))]
    for step in manual_steps(main, convert(main, contract), contract, has_proxy=has_proxy):
        if step.path not in converted:
            yield step
    if get(main, *INTERFACES) and _has_only_default_dhcp(config, address):
        yield ManualStep(INTERFACES, "link documents, with a DHCPv4Config for the link that has the node's address")
    is_control_plane = get(main, "machine", "type") in ("controlplane", "init")
    for path in sorted(IMAGES):
        runs = path[0] == "machine" or (is_control_plane and (has_proxy or path[1] != "proxy"))
        if runs and locate_field(path, config)[0] == MAIN and not get(main, *map(str, path)):
            yield ManualStep(path, "an image that its document requires; without one, Talos chooses the version")


def _has_only_default_dhcp(config: Documents, address: str) -> bool:
    """Return whether a node has its address from a link that is not in the config. Any link document ends that."""
    links = link_settings(parse_configuration(dump(list(config.values()))))
    return not any(link.dhcp or address in (str(one.ip) for one in link.addresses) for link in links)


def carry_over(
    unpatched: Documents, patched: Documents, new: Documents, contract: Contract, stays: Callable[[Path], bool]
) -> list[dict[str, Any]]:
    """Return the documents of a three-way merge.

    Args:
        unpatched: The node's config under the old contract, without the patches.
        patched: That config with the patches.
        new: The node's config under ``contract``, without the patches.
        contract: The new contract.
        stays: Selects the fields that do not move to documents.
    """
    before, after = (_in_format(config, contract, stays) for config in (unpatched, patched))
    merged = _merge(before, after, new)
    if "KubeClusterConfig" in new:  # the document needs the name, which a worker's fields may omit
        merged["KubeClusterConfig"] = {**new["KubeClusterConfig"], **merged.get("KubeClusterConfig", {})}
    return [merged.pop(MAIN), *merged.values()]


def _in_format(config: Documents, contract: Contract, stays: Callable[[Path], bool]) -> Documents:
    if not uses_hostname_document(contract):
        return config
    moved = in_documents(config, contract, stays) if uses_documents(contract) else with_hostname_document(config)
    documents = dict(moved)
    hostname = documents.pop("HostnameConfig")
    if hostname.get("auto") != "talos-addr":  # which Talos does without the document
        documents["HostnameConfig"] = {"auto": "off", **hostname}
    if features := get(documents, MAIN, "machine", "features"):
        features.pop("stableHostname", None)
    return {title: {**_header(title), **values} for title, values in documents.items()}


def _header(title: str) -> dict[str, str]:
    kind, _, name = title.partition("/")
    if kind == MAIN:
        return {}
    return {"apiVersion": V1ALPHA1_KIND, "kind": kind, **({"name": name} if name else {})}


def _merge(before: Any, after: Any, new: Any) -> Any:
    """Return ``new`` with the change from ``before`` to ``after``. An absent value is MISSING."""
    if before == after:
        return new
    if not (isinstance(after, dict) and isinstance(new, dict)):
        return after
    sides = (before if isinstance(before, dict) else {}, after, new)
    merged = {key: _merge(*(side.get(key, MISSING) for side in sides)) for key in (*after, *new)}
    return {key: value for key, value in merged.items() if value is not MISSING}
