"""The changes of a raise in the stack file's text."""

from collections.abc import Collection, Iterable, Sequence
from typing import Any

from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.checks.waivers import waiver_path
from talos_stacks.machineconfig.disk_settings import install_expression
from talos_stacks.machinery.releases.talos_features import uses_documents
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.yaml.editing import remove_value, set_value
from talos_stacks.topology import Topology
from talos_stacks.topology.contract_raise import declinable_defaults, proven_since, raise_record
from talos_stacks.topology.stackfile.document import StackDocument


def _cluster_path(text: str) -> Path:
    return StackDocument.parse("the stack file", text.encode()).cluster_path


def with_contract(
    text: str, raw_cluster: Any, topology: Topology, contract: Contract, kept_parts: Collection[str] = ()
) -> str:
    """Set the contract and the record of the raise, which also covers earlier raises that may not be deployed yet."""
    cluster = _cluster_path(text)
    since = proven_since(topology.versions.contract_proof, topology.name, topology.versions.contract)
    text = set_value(text, (*cluster, "versions", "contract"), str(contract))
    text = set_value(text, (*cluster, "versions", "contractProof"), raise_record(topology.name, since, contract))
    old = topology.versions.without_defaults
    names = (*old, *sorted(kept_parts))
    declined = [name for name in names if name in declinable_defaults(contract, names)]
    if declined != list(old):
        text = with_declined_defaults(text, declined)
    gets_install_document = contract == uses_documents.contract and "install-document" not in kept_parts
    for path, disk in walk(raw_cluster) if gets_install_document else ():
        if path[-1:] == ("installDisk",) and isinstance(disk, dict) and disk.get("ambiguous") and "path" not in disk:
            # A bare condition, such as a size, would also match loop devices.
            selector = {key: value for key, value in disk.items() if key != "ambiguous"}
            text = _replace_selector(text, (*cluster, *path), selector)
    return text


def _replace_selector(text: str, path: Path, selector: dict[str, str]) -> str:
    for key in selector:
        text = remove_value(text, (*path, key))
    return set_value(text, (*path, "match"), install_expression(selector))


def with_declined_defaults(text: str, names: Sequence[str]) -> str:
    path = (*_cluster_path(text), "versions", "withoutDefaults")
    return set_value(text, path, [*names]) if names else remove_value(text, path)


def with_moved_waivers(text: str, topology: Topology, findings: Iterable[Finding]) -> str:
    """Point each waiver that no longer matches at the new path of its finding, or remove it if there is none."""
    cluster, open_findings = _cluster_path(text), [*findings]
    paths = (finding.location.path for finding in open_findings if finding.location.is_in_stack_file)
    for index in sorted({int(path[1]) for path in paths if path[::2] == ("waivers", "check")}, reverse=True):
        waiver = topology.waivers[index]
        moved = [
            finding
            for finding in open_findings
            if finding.check == waiver.check
            and waiver.node in (None, *finding.location.nodes)
            and waiver.value in (None, finding.value)
        ]
        if not (moved and waiver.path):
            text = remove_value(text, (*cluster, "waivers", index))
            continue
        key = waiver.path.rpartition(".")[2]
        finding = max(reversed(moved), key=lambda finding: waiver_path(finding).endswith(key))
        text = set_value(text, (*cluster, "waivers", index, "path"), waiver_path(finding))
    return text
