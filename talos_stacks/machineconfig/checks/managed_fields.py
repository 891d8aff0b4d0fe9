"""Check that no patch overrides a value that the stack file manages."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.addresses import parse_network
from talos_stacks.machineconfig.built_in import patch_id
from talos_stacks.machineconfig.checks.expected_settings import SETTINGS, Exact, Form, Setting
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.checks.waivers import MANAGED_FIELD, has_wide_waiver
from talos_stacks.machineconfig.contracts.defaults import part_of
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.impact import IMAGES
from talos_stacks.machineconfig.model import Entry, deletes_document
from talos_stacks.machineconfig.paths import MAIN, Path, all_at, format_config_path
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.machinery.fields import mapping_at
from talos_stacks.machinery.releases.versions import KUBELET_VARIANTS, ImageRef
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.booleans import parse_boolean

_KUBELET_IMAGE = ("machine", "kubelet", "image")
_FORMER_FIELDS: dict[Path, tuple[str, ...]] = {
    ("cluster", "allowSchedulingOnControlPlanes"): ("cluster", "allowSchedulingOnMasters")
}
"""The deprecated fields that Talos reads if their successor is not set."""
_CONSEQUENCES = {
    ("network.cni", "flannel"): ", so Flannel will be installed",
    ("network.cni", "none"): ", so no CNI will be installed",
    ("network.kubeProxy", "false"): ", so kube-proxy will be installed",
    ("network.kubeProxy", "true"): ", so kube-proxy will not be installed",
}
"""What the cluster gets, by stack key and the value of its field. The field for kube-proxy is ``disabled``."""


def check_managed_fields(final: FinalConfig) -> Iterator[Finding]:
    """Reject a patch that overrides a value from the stack file, such as the name, endpoint, versions or subnets."""
    for setting in SETTINGS[MANAGED_FIELD](final.facts):
        form = setting.forms[0]
        if form.document != MAIN and isinstance(form.value, list):
            yield from _list_findings(final, setting.key, form)
        elif setting.exact:
            yield from _field_findings(final, setting.key, form, setting.exact)
    port = final.find("cluster", "controlPlane", "localAPIServerPort") or KUBERNETES_API_PORT
    yield from _field_findings(
        final, "", Form(MAIN, ("cluster", "apiServer", "extraArgs", "secure-port"), port), Exact(port)
    )


def check_overwritten_fields(patches: NodePatches) -> Iterator[Finding]:
    """Warn when a patch in all/ sets a value of the stack file, and a built-in patch for control planes undoes that."""
    if not patches.node.is_controlplane:
        return
    for setting in SETTINGS[MANAGED_FIELD](patches.facts):
        form = setting.forms[0]
        entries = [*patches.fields(*map(str, form.path))] if setting.exact and form.document == MAIN else []
        own = [(part, entry) for part, entry in entries if not _is_built_in(part, setting) and entry.text]
        if not own or not _is_built_in(last := _last_setter(patches, form.path), setting):
            continue
        file = f"{last.patch.file} (built in)" if last.patch.is_built_in else last.patch.file
        for part, entry in own:
            if _field_text(part, entry).lower() != _text(form.value).lower():
                message = f"has no effect, because {file} applies {setting.key} later"
                message += _CONSEQUENCES.get((setting.key, _text(form.value)), "")
                yield patches.finding(part, entry, message, f"remove it, and set {setting.key} in the stack file")


def _is_built_in(part: PatchPart, setting: Setting) -> bool:
    """Return whether a document is from a built-in patch, or from the project's copy of the patch for a setting."""
    return part.patch.is_built_in or patch_id(part.patch.source) == patch_id(setting.patch)


def _last_setter(patches: NodePatches, field: Path) -> PatchPart:
    """Return the last document that sets a field, or that deletes the document which has it."""
    setters = [part for part, _ in patches.fields(*map(str, field))]
    titles = {part.document.qualified_name for part in setters}
    deletions = [
        part for part in patches.parts if deletes_document(part.document) and part.document.qualified_name in titles
    ]
    return max((setters[-1], *deletions), key=patches.parts.index)


def _field_text(part: PatchPart, entry: Entry) -> str:
    """Return the value that a scalar gives its v1alpha1 field. A document may have the opposite, or only imply it."""
    mapping = mapping_at(part.document.kind, entry.path)
    if mapping is None or mapping.key != entry.path:
        return entry.text
    is_flag = entry.path[-1] == "enabled"
    return _text(mapping.convert(bool(parse_boolean(entry.text)) if is_flag else entry.text))


def _field_findings(final: FinalConfig, key: str, form: Form, exact: Exact) -> Iterator[Finding]:
    path, expected = form.path, _text(form.value)
    config = final.configuration
    roots = [config.fields] if form.document == MAIN else [one.values for one in config.of_kind(form.document)]
    value = next((_text(found) for root in roots for _, found in all_at(root, *map(str, path))), "")
    former = _text(final.find(*_FORMER_FIELDS[path])) if path in _FORMER_FIELDS else ""
    effective = value or (former if former == expected else "") or _text(exact.default)
    if effective == expected or (exact.when and not exact.when(final.configuration)):
        return
    if path in IMAGES and not _tag(value):  # an image pinned only by digest has no version to compare
        return
    is_variant = path == _KUBELET_IMAGE and _tag(value).removeprefix(_normalize(path, expected)) in KUBELET_VARIANTS
    if is_variant and not has_wide_waiver(final.topology, MANAGED_FIELD, final.node.name):
        return
    if _normalize(path, effective) != _normalize(path, expected):
        yield _mismatch(final, key, form, exact, "a different value" if looks_secret(path, value) else value)


def _mismatch(final: FinalConfig, key: str, form: Form, exact: Exact, actual: str) -> Finding:
    title, path = final.locate(form.path) if form.document == MAIN else (form.document, form.path)
    name = key if exact.hint is None else exact.hint
    hint = "remove it from the patch" + (f", or set {name} in the stack file" if name else "")
    if not (exact.switch and _is_in_documents(final, form.path)):
        expected = _text(exact.display) or _text(form.value)
        shown = actual or _written_value(final, title, path) or "not set"
        message = f"{format_config_path(title, path)} is {shown}, but the stack file specifies {expected}"
        return final.finding(message, hint, title=title, path=path, value=actual)
    switch = exact.switch
    subject = format_config_path(switch.document, switch.path)
    if not any(all_at(final.documents.get(switch.document), *map(str, switch.path))):
        subject = f"the absence of {subject}"
    message = f"{subject} contradicts {key}: {_text(switch.value)} in the stack file"
    finding = final.finding(message, hint, title=switch.document, path=switch.path)
    # Waivers name the field.
    return replace(finding, location=replace(finding.location, document=title, path=path), value=actual)


def _written_value(final: FinalConfig, title: str, path: Path) -> str:
    """Return a document's own value. It may stand for another field, as a disk selector does for a device path."""
    text = _text(get(final.documents.get(title), *map(str, path)))
    return "a different value" if text and looks_secret(path, text) else text


def _is_in_documents(final: FinalConfig, field: Path) -> bool:
    """Return whether documents decide a field's value, and not the field itself."""
    is_kept = part_of(field) in final.topology.versions.without_defaults
    return final.facts.in_documents and not is_kept and get(final.configuration.v1alpha1, *map(str, field)) is None


def _list_findings(final: FinalConfig, key: str, form: Form) -> Iterator[Finding]:
    for document in final.configuration.of_kind(form.document):
        if get(document.values, *map(str, form.path)) != form.value:
            message = f"{format_config_path(form.document, form.path)} differs from {key} in the stack file"
            hint = f"remove it from the patch, or remove {key} from the stack file"
            yield final.finding(message, hint, title=form.document, path=form.path)


def _normalize(path: Path, text: str) -> str:
    """Normalize a value for comparison, so that equivalent spellings are equal."""
    if path in IMAGES:
        return _tag(text) or text
    if path[-1] == "clusterName":  # a stack's name is in lowercase
        return text.lower()
    if path[-1] == "endpoint":
        return text.rstrip("/")
    if path[-1] in ("podSubnets", "serviceSubnets"):
        return ", ".join(str(parse_network(subnet) or subnet) for subnet in text.split(", "))
    # A custom CNI counts as "none": the stack file can only state that Talos does not install one.
    return "none" if path[-2:] == ("cni", "name") and text == "custom" else text


def _tag(image: object) -> str:
    return ImageRef.parse(str(image or "")).tag


def _text(value: Any) -> str:
    if type(value) is str:
        return value
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, dict):
        return ", ".join(f"{key}: {item}" for key, item in sorted(value.items()) if item not in ("", None))
    if isinstance(value, list | tuple):
        return ", ".join(map(str, value))
    return "" if value is None else str(value)
