"""Check that no patch overrides a value that the stack file manages."""

from collections.abc import Iterator
from ipaddress import ip_network
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.deduplicate import MANAGED_FIELD
from talos_stacks.machineconfig.checks.expected_settings import SETTINGS, Exact, Form
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.checks.waivers import has_wide_waiver
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.impact import IMAGES
from talos_stacks.machineconfig.paths import MAIN, Path, format_config_path
from talos_stacks.machineconfig.redaction import looks_secret
from talos_stacks.machineconfig.templates.context import NodeFacts
from talos_stacks.machinery.values import get
from talos_stacks.ports import KUBERNETES_API_PORT
from talos_stacks.releases.versions import KUBELET_VARIANTS, ImageRef

_KUBELET_IMAGE = ("machine", "kubelet", "image")
_FORMER_FIELDS: dict[Path, tuple[str, ...]] = {
    ("cluster", "allowSchedulingOnControlPlanes"): ("cluster", "allowSchedulingOnMasters")
}
"""The deprecated fields that Talos reads if their successor is not set."""


def check_managed_fields(final: FinalConfig) -> Iterator[Finding]:
    """Reject a patch that overrides a value from the stack file, such as the name, endpoint, versions or subnets."""
    settings = list(SETTINGS[MANAGED_FIELD](final.facts))
    for setting in settings:
        if setting.exact and setting.forms[0].document == MAIN:
            yield from _field_findings(final, setting.key, setting.forms[0], setting.exact)
    port = final.find("cluster", "controlPlane", "localAPIServerPort") or KUBERNETES_API_PORT
    yield from _field_findings(
        final, "", Form(MAIN, ("cluster", "apiServer", "extraArgs", "secure-port"), port), Exact(port)
    )
    for setting in settings:
        if setting.forms[0].document != MAIN:
            yield from _document_findings(final, setting.key, setting.forms[0])


def check_overwritten_fields(patches: NodePatches) -> Iterator[Finding]:
    """Warn when a patch in all/ sets a value of the stack file, and a built-in patch for control planes undoes that."""
    if not patches.node.is_controlplane:
        return
    for setting in SETTINGS[MANAGED_FIELD](NodeFacts(patches.topology, patches.node)):
        form = setting.forms[0]
        entries = [*patches.fields(*map(str, form.path))] if setting.exact and form.document == MAIN else []
        if not entries or not (last := entries[-1][0]).patch.is_built_in:
            continue
        for part, entry in entries:
            if not part.patch.is_built_in and entry.text and entry.text.lower() != _text(form.value).lower():
                message = f"has no effect, because {last.patch.file} (built in) sets it to {_text(form.value)} later"
                yield patches.finding(part, entry, message, f"remove it, and set {setting.key} in the stack file")


def _field_findings(final: FinalConfig, key: str, form: Form, exact: Exact) -> Iterator[Finding]:
    path, expected = form.path, _text(form.value)
    value = _text(final.find(*map(str, path)))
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
        actual = "a different value" if looks_secret(path, value) else value
        field = format_config_path(*final.locate(path))
        message = f"{field} is {actual or 'not set'}, but the stack file specifies {_text(exact.display) or expected}"
        name = key if exact.hint is None else exact.hint
        hint = "remove it from the patch" + (f", or set {name} in the stack file" if name else "")
        yield final.finding(message, hint, path=path, value=actual)


def _document_findings(final: FinalConfig, key: str, form: Form) -> Iterator[Finding]:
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
        return ", ".join(map(_network, text.split(", ")))
    # A custom CNI counts as "none": the stack file can only state that Talos does not install one.
    return "none" if path[-2:] == ("cni", "name") and text == "custom" else text


def _tag(image: object) -> str:
    """Return the tag of an image reference, or "" if it has none."""
    return ImageRef.parse(str(image or "")).tag


def _network(text: str) -> str:
    try:
        return str(ip_network(text, strict=False))
    except ValueError:  # Talos's validation reports this
        return text


def _text(value: Any) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, dict):
        return ", ".join(f"{key}: {item}" for key, item in sorted(value.items()) if item not in ("", None))
    if isinstance(value, list | tuple):
        return ", ".join(map(str, value))
    return "" if value is None else str(value)
