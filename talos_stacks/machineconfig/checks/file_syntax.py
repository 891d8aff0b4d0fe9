"""Parse the files that a machine config carries as text. Talos's validation does not look inside them.

A message never quotes a file, which may hold a secret.

Talos merges the parts of containerd's config into one file of version 3, in which an unknown key is only logged.
containerd 2.3, of Talos 1.14, converts some keys of the old plugin, but none of a table that Talos sets too.
Sources: internal/cri/config and plugins/cri of containerd 2.0 to 2.3, and hack/cri-*.* of Talos 1.10 to 1.14.
"""

import base64
import json
import posixpath
import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import Any
lazy import tomllib

from talos_stacks.core import limits
from talos_stacks.findings import Finding, Path, join_names
from talos_stacks.machineconfig.checks.files import component_files
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.containerd import ignored_server_settings
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.layers import ANY_ROLE_FOLDERS
from talos_stacks.machineconfig.model import Entry, parse
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machineconfig.placeholder import has_encoded_placeholder, has_placeholder
from talos_stacks.machineconfig.user_files import CRI_PART
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.pem import blocks_problem
from talos_stacks.machinery.releases.talos_features import (
    reads_newer_toml,
    uses_containerd_config_4,
    uses_hostname_document,
)
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.entries import parse_entries
from talos_stacks.machinery.yaml.load import PLAIN, ScalarNode, SequenceNode
lazy from talos_stacks.machineconfig.contracts.patch_rewrite import RewriteOptions, as_plain, rewrite_patch

_NO_CRI = "containerd and the kubelet will not start"
_MANIFESTS = "/etc/kubernetes/manifests"
_FORMATS = {
    **dict.fromkeys((".toml", ".part"), "TOML"),
    **dict.fromkeys((".yaml", ".yml", ".kubeconfig"), "YAML"),
    **dict.fromkeys((".json", ".conflist"), "JSON"),
    **dict.fromkeys((".pem", ".crt", "/ca-certificates"), "PEM"),
    **dict.fromkeys((".ini", "/nfsmount.conf", "/nfs.conf"), "INI"),
}
_YAML_ARGUMENT = re.compile(r"(config|configuration|config-file|audit-policy-file|kubeConfigFile)$")
_PEM_ARGUMENT = re.compile(r"(ca|cert|key)-?file$")
_TOML_STRING = r'"{3}(?:\\.|[^\\])*?"{3,5}|"(?:\\.|[^"\\])*"|' r"'{3}.*?'{3,5}|'[^']*'"
_TOML_TOKEN = re.compile(_TOML_STRING + r"|#[^\n]*|,\s*\}|[][{}\n]", re.DOTALL)
_INI_LINE = re.compile(r"\[[^\]]+\]\s*([#;].*)?|[^\[=][^=]*=.*|[\w.-]+")
_UDEV_LINE = re.compile(r'(?:[A-Z_]+(?:\{[^}]*\})?\s*[=!+:-]?=\s*[ei]?"(?:\\.|[^"\\])*"[\s,]*)+')
_Place = tuple[str, ...]
"""The name of a plugin, and the keys below it."""
IMAGES_PLUGIN = "io.containerd.cri.v1.images"
_RUNTIME_PLUGIN = "io.containerd.cri.v1.runtime"
_CRI_PLUGINS = ("cri", "io.containerd.grpc.v1.cri", IMAGES_PLUGIN, _RUNTIME_PLUGIN)
_SNAPSHOT_KEYS = ("snapshotter", "disable_snapshot_annotations", "discard_unpacked_layers")
_IMAGE_KEYS = """
    concurrent_layer_fetch_buffer image_decryption image_pull_progress_timeout image_pull_with_sync_fs
    max_concurrent_downloads pinned_images registry runtime_platforms use_local_image_pull
"""
_RUNTIME_KEYS = """
    cdi_spec_dirs cni containerd.default_runtime_name containerd.ignore_blockio_not_enabled_errors
    containerd.ignore_rdt_not_enabled_errors containerd.runtimes device_ownership_from_security_context
    disable_apparmor disable_hugetlb_controller disable_proc_mount drain_exec_sync_io_timeout enable_cdi
    enable_selinux enable_unprivileged_icmp enable_unprivileged_ports ignore_deprecation_warnings
    ignore_image_defined_volumes max_container_log_line_size netns_mounts_under_state_dir restrict_oom_score_adj
    selinux_category_range tolerate_missing_hugetlb_controller unset_seccomp_profile
"""
_PLACES: dict[str, _Place] = {
    **{key: (IMAGES_PLUGIN, key) for key in (*_SNAPSHOT_KEYS, *_IMAGE_KEYS.split())},
    **{f"containerd.{key}": (IMAGES_PLUGIN, key) for key in _SNAPSHOT_KEYS},
    "sandbox_image": (IMAGES_PLUGIN, "pinned_images", "sandbox"),
    **{key: (_RUNTIME_PLUGIN, *key.split(".")) for key in _RUNTIME_KEYS.split()},
}
"""Where containerd 2 reads each key. The keys of the streaming server stay with the old plugin."""
_OLD_FOLDER = "/var/cri/conf.d"
MERGE_PATCH_HINT = (
    "write it as a strategic merge patch, which deletes with $patch: delete; see docs/how-to/patches.md#merge-rules"
)
_MAX_HINT_LENGTH = 400


@dataclass(frozen=True)
class _File:
    """Text in a known format, and its location in the config."""

    name: str
    format: str
    text: str
    title: str
    path: Path
    consequence: str = ""
    """What certainly happens if the text does not parse. Empty if its reader is unknown or tolerant."""
    is_fatal: bool = False
    """Whether the consequence is that a component does not start."""


def check_file_syntax(final: FinalConfig) -> Iterator[Finding]:
    """Reject a containerd config, a static pod file or a control plane component's file that does not parse."""
    for file in _files(final):
        if file.consequence and (problem := _problem(file.format, file.text)):
            yield _finding(final, file, f"{problem}, so {file.consequence}")


def check_other_file_syntax(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a certificate, a udev rule or a file with a known extension that does not parse."""
    for file in _files(final):
        if not file.consequence and (problem := _problem(file.format, file.text)):
            yield _finding(final, file, problem)


def containerd_settings(final: FinalConfig) -> Iterator[tuple[str, Path, dict[str, Any]]]:
    """Yield the location and the values of each part of containerd's config that parses."""
    for file in _containerd_parts(final):
        try:
            yield file.title, file.path, limits.parse_nested(tomllib.loads, file.text)
        except ValueError:
            continue


def _finding(final: FinalConfig, file: _File, problem: str) -> Finding:
    message = f"{file.name} is not valid {file.format}: {problem}"
    return replace(final.finding(message, "fix the syntax", title=file.title, path=file.path), is_fatal=file.is_fatal)


def _files(final: FinalConfig) -> Iterator[_File]:
    yield from _containerd_parts(final)
    yield from _machine_files(final)
    for document in final.configuration.of_kind("EtcFileConfig"):
        yield from _by_name(f"/etc/{document.name}", document.values.get("contents"), document.title, ("contents",))
    for title, path, file in final.all_at("configFiles", "*", kinds=("ExtensionServiceConfig",)):
        yield from _by_name(file.get("mountPath", ""), file.get("content"), title, (*path, "content"))
    for kind, steps, name, format_name in (
        (MAIN, "machine.udev.rules.*", "this rule", "udev syntax"),
        ("TrustedRootsConfig", "certificates", "this certificate", "PEM"),
        ("ImageVerificationConfig", "rules.*.publicKey.certificate", "this key", "PEM"),
    ):
        for title, path, text in final.all_at(*steps.split("."), kinds=(kind,)):
            # Talos joins the lines of a udev rule.
            yield _File(name, format_name, text if format_name == "PEM" else text.replace("\n", "\\\n"), title, path)
    for title, path, text in final.all_at("machine", "registries", "config", "*", "tls", "ca"):
        if isinstance(text, str) and not has_encoded_placeholder(text):
            yield _File("this CA", "PEM", _decoded(text), title, path)


def _decoded(text: str) -> str:
    try:
        return base64.b64decode(text).decode(errors="replace")
    except ValueError:  # a secret, or an error that Talos's decoder reports
        return ""


def _containerd_parts(final: FinalConfig) -> Iterator[_File]:
    parts = [
        (CRI_PART, title, (*path, "content"), file.get("content", ""))
        for title, path, file in final.all_at("machine", "files", "*")
        if file.get("path") == CRI_PART
    ]
    parts += (("this content", *match) for match in final.all_at("content", kinds=("CRICustomizationConfig",)))
    for name, title, path, text in parts:
        may_parse = reads_newer_toml(final.configuration.release) and _newer_toml_line(text)
        yield _File(name, "TOML", text, title, path, "" if may_parse else _NO_CRI, is_fatal=not may_parse)


def _machine_files(final: FinalConfig) -> Iterator[_File]:
    files = list(final.all_at("machine", "files", "*"))
    readers = dict(component_files(final)) if files and final.node.is_controlplane else {}
    for title, path, file in files:
        name, text, path = posixpath.normpath(file.get("path", "")), file.get("content", ""), (*path, "content")
        component, argument = readers.get(name, ("", ""))
        if name == CRI_PART or (file.get("op") == "append" and name.endswith((".json", ".conflist", ".yaml", ".yml"))):
            continue
        if posixpath.dirname(name) == _MANIFESTS and not posixpath.basename(name).startswith("."):
            yield _File(name, "YAML", text, title, path, "the kubelet will not run this pod")
        elif _YAML_ARGUMENT.search(argument):
            yield _File(name, "YAML", text, title, path, f"{component} will not start", is_fatal=True)
        elif _PEM_ARGUMENT.search(argument):
            yield _File(name, "PEM", text, title, path)
        else:
            yield from _by_name(name, text, title, path)


def _by_name(name: str, text: str | None, title: str, path: Path) -> Iterator[_File]:
    formats = (format_name for ending, format_name in _FORMATS.items() if name.endswith(ending))
    format_name = "udev syntax" if "/udev/" in name and name.endswith(".rules") else next(formats, "")
    if format_name and text:
        yield _File(name, format_name, text, title, path)


@lru_cache(maxsize=256)
def _problem(format_name: str, text: str) -> str:
    """Return where a text fails to parse, or "" if it parses or a secret in it may be what is missing."""
    if not text.strip() or (has_placeholder(text) and format_name != "TOML"):
        return ""
    return _PARSERS[format_name](text)


def _toml_problem(text: str) -> str:
    try:
        limits.parse_nested(tomllib.loads, text)
    except tomllib.TOMLDecodeError as error:
        match = re.search(r"\(at line (\d+)", str(error))
        lines = text.rstrip().split("\n")
        line = min(int(match[1]), len(lines)) if match else len(lines)
        is_repeated = str(error).startswith(("Cannot declare", "Cannot overwrite"))
        problem = "repeats a table or key" if is_repeated else "cannot be parsed"
        return "" if has_placeholder(lines[line - 1]) else f"its line {line} {problem}"
    except limits.NestingError as error:
        return str(error)
    except ValueError:
        return "it has a number with too many digits"
    return f"its line {number} cannot be parsed" if (number := _newer_toml_line(text)) else ""


def _newer_toml_line(text: str) -> int | None:
    """Return the first line that needs TOML 1.1, which tomllib accepts from Python 3.15.

    That is a line break or a last comma in an inline table, or one of two new escapes.
    """
    brackets: list[str] = []
    for match in _TOML_TOKEN.finditer(text):
        part = match[0]
        has_new_escape = part[0] == '"' and {"e", "x"} & set(re.findall(r"\\(.)", part))
        if has_new_escape or part[0] == "," or (part == "\n" and brackets[-1:] == ["{"]):
            return text.count("\n", 0, match.start()) + 1
        if part in "[{":
            brackets.append(part)
        elif part in "]}":
            del brackets[-1:]
    return None


def _yaml_problem(text: str) -> str:
    if not _json_problem(text):  # JSON may be indented with tabs
        return ""
    try:
        parse_entries(text)
    except ConfigError as error:
        return f"its line {error.problems[0].line or 1} cannot be parsed"
    return ""


def _json_problem(text: str) -> str:
    try:
        limits.parse_nested(json.JSONDecoder(parse_int=str).decode, text)
    except json.JSONDecodeError as error:
        return f"its line {error.lineno} cannot be parsed"
    except limits.NestingError as error:
        return str(error)
    return ""


def _pem_problem(text: str) -> str:
    return f"it {problem}" if (problem := blocks_problem(text)) else ""


def _line_parser(pattern: re.Pattern[str]) -> Callable[[str], str]:

    def parse(text: str) -> str:
        lines = enumerate(map(str.strip, text.replace("\\\n", " ").split("\n")), 1)
        wrong = (number for number, line in lines if line[:1] not in ("", "#", ";") and not pattern.fullmatch(line))
        return next((f"its line {number} cannot be parsed" for number in wrong), "")

    return parse


_PARSERS: dict[str, Callable[[str], str]] = {
    "INI": _line_parser(_INI_LINE),
    "JSON": _json_problem,
    "PEM": _pem_problem,
    "TOML": _toml_problem,
    "udev syntax": _line_parser(_UDEV_LINE),
    "YAML": _yaml_problem,
}


def check_ignored_settings(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a containerd setting under the wrong plugin, such as that of containerd 1, or in an unread file."""
    for title, path, name in final.all_at("machine", "files", "*", "path"):
        if posixpath.dirname(name) == _OLD_FOLDER:
            hint = f"put the settings into {CRI_PART}, or from Talos 1.14 on into a CRICustomizationConfig"
            yield final.finding(f"containerd does not read {_OLD_FOLDER}", hint, title=title, path=path)
    parts = list(containerd_settings(final))
    all_settings = [settings for _, _, settings in parts]
    if any(settings.get("version") in (1, 2) for settings in all_settings):
        return  # containerd converts the merged file
    for title, path, settings in parts:
        moves = dict(_misplaced(settings, all_settings))
        if uses_containerd_config_4(final.talos):
            moves |= ignored_server_settings(settings, all_settings)
        if moves:
            message = f"containerd can ignore {join_names(list(moves))} in this place"
            hint = "set " + join_names([f"{place[-1]} under {_table(place)}" for place in moves.values()])
            yield final.finding(message, hint, title=title, path=path)


def _misplaced(settings: dict[str, Any], all_settings: list[dict[str, Any]]) -> Iterator[tuple[str, _Place]]:
    """Yield each misplaced key with its right place, unless that has the same value, as many guides advise."""
    for plugin in _CRI_PLUGINS:
        for key, place in _PLACES.items():
            value = get(settings, "plugins", plugin, *key.split("."))
            if value not in (None, {}) and all(get(other, "plugins", *place) != value for other in all_settings):
                yield key, place


def _table(place: _Place) -> str:
    return "[" + ".".join(("plugins", f'"{place[0]}"', *place[1:-1])) + "]"


def check_json_patch(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a JSON patch from contract v1.12 on, because Talos cannot apply one to a multi-document config."""
    contract = node_patches.topology.versions.contract
    for part in node_patches.parts:
        if is_json_patch(part) and uses_hostname_document(contract):
            message = (
                f"is a JSON patch, which Talos cannot apply to the multi-document configs of contract"
                f" {uses_hostname_document.contract} and later (using {contract})"
            )
            yield node_patches.finding(part, None, message, _conversion_hint(node_patches, part))


def is_json_patch(part: PatchPart) -> bool:
    items = part.document.root.items
    return bool(items) and all(item.get("op") is not None and item.get("path") is not None for item in items)


def _conversion_hint(node_patches: NodePatches, part: PatchPart) -> str:
    """Show the strategic merge patch for a JSON patch, if there is a short one without secrets."""
    versions = node_patches.topology.versions
    options = RewriteOptions(
        versions.contract,
        reaches_workers=part.layer.startswith(ANY_ROLE_FOLDERS) or not node_patches.node.is_controlplane,
        keeps_deprecated=True,
        kept_parts=versions.without_defaults,
    )
    try:
        rewrite = rewrite_patch(part.patch.text, options)
        roots = [document.root for document in parse(as_plain(rewrite.template) or "")]
    except ConfigError:
        return MERGE_PATCH_HINT
    hint = f"write it as a strategic merge patch: {', then a line with ---, then '.join(map(_flow, roots))}"
    entries = (entry for root in roots for entry in root.walk() if entry.text)
    may_be_secret = any("\n" in entry.text or part.format_value(entry) != entry.text for entry in entries)
    is_exact = roots and not rewrite.manual and not any(map(_replaces_collection, part.document.root.items))
    return hint if is_exact and not may_be_secret and len(hint) <= _MAX_HINT_LENGTH else MERGE_PATCH_HINT


def _replaces_collection(operation: Entry) -> bool:
    """Return whether an operation replaces a list or a map, to which a merge would add."""
    action, value = operation.get("op"), operation.get("value")
    return bool(action and value and action.text == "replace" and not isinstance(value.node, ScalarNode))


def _flow(entry: Entry) -> str:
    if isinstance(entry.node, ScalarNode):
        return _flow_scalar(entry.text) if entry.node.tag == PLAIN else json.dumps(entry.text)
    if isinstance(entry.node, SequenceNode):
        return f"[{', '.join(map(_flow, entry.items))}]"
    return "{" + ", ".join(f"{_flow_scalar(str(child.path[-1]))}: {_flow(child)}" for child in entry.keys) + "}"


def _flow_scalar(text: str) -> str:
    return text if re.fullmatch(r"[\w$./+-]+", text) else json.dumps(text)
