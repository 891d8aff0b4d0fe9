"""Run talhelper, and substitute its variables as it does, to find node addresses, schematics and secrets.

talhelper reads talenv.yaml as a dotenv file, with joho/godotenv, and substitutes with a8m/envsubst.
"""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from talos_stacks.core.errors import CliError
from talos_stacks.findings import Path as KeyPath
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.editing import comments_of
from talos_stacks.machinery.yaml.spans import Comments
from talos_stacks.migration.sources import Source
from talos_stacks.migration.sources.rendered import (
    images_near,
    machines_of_hosts,
    nodes_in,
    parse_yaml_map,
    run_renderer,
    schematics_near,
)
from talos_stacks.migration.sources.secrets import (
    Program,
    Secret,
    SourceFile,
    SourceSecrets,
    booleans_by_key,
    documents_in,
    is_setting,
    read_source,
    short_values_in_context,
)
from talos_stacks.migration.sources.talos_files import unused_files
from talos_stacks.migration.talos import NodeSpec, SourcePatch, images_in
from talos_stacks.project.texts import read_text_file

_ASSIGNMENT = re.compile(
    r"""^[ \t]*(?:export[ \t]+)?(?P<name>[\w.]+)[ \t]*[:=][ \t]*
    (?:'(?P<single>(?:\\'|[^'])*)'|"(?P<double>(?:\\"|[^"])*)"|(?P<plain>.*))""",
    re.MULTILINE | re.VERBOSE,
)
_COMMENT = re.compile(r"(.*)\s#.*")
_ESCAPE = re.compile(r"\\([^$])")
_EARLIER_VARIABLE = re.compile(r"(?P<escape>\\)?\$\(?\{?(?P<name>[A-Z0-9_]+)?\}?")
_REFERENCE = re.compile(r"\$(?:\$|(?P<bare>\w+)|\{(?P<name>\w+)(?:(?P<operator>:?[-=+])(?P<other>[^}]*))?\})")


def parse_variables(text: str) -> dict[str, str]:
    variables: dict[str, str] = {}

    def expand(match: re.Match[str]) -> str:
        if match["escape"]:
            return match[0][1:]
        return variables.get(match["name"], "") if match["name"] else match[0]

    for match in _ASSIGNMENT.finditer(text):
        if match["single"] is not None:
            value = match["single"].strip("'")
        elif match["double"] is not None:
            unescaped = _ESCAPE.sub(lambda escape: {"n": "\n", "r": "\r"}.get(escape[1], escape[1]), match["double"])
            value = _EARLIER_VARIABLE.sub(expand, unescaped)
        else:
            value = _EARLIER_VARIABLE.sub(expand, _COMMENT.sub(r"\1", match["plain"]).strip())
        variables[match["name"]] = value
    return variables


def names_in(text: str) -> set[str]:
    names = set()
    for match in _REFERENCE.finditer(text):
        names |= {match["bare"] or match["name"], *names_in(match["other"] or "")}
    return {name for name in names if name}


def substitute(value: Any, variables: Mapping[str, str]) -> Any:
    """Return a copy with the variables replaced in every string. An unset variable is talhelper's to report."""

    def replacement(match: re.Match[str]) -> str:
        name = match["bare"] or match["name"]
        if not name:
            return "$"
        current, other = variables.get(name, ""), str(substitute(match["other"] or "", variables))
        if (match["operator"] or "").endswith("+"):
            return other if name in variables else ""
        return current or other

    if isinstance(value, dict):
        return {key: substitute(item, variables) for key, item in value.items()}
    if isinstance(value, list):
        return [substitute(item, variables) for item in value]
    return _REFERENCE.sub(replacement, value) if isinstance(value, str) else value


_TALHELPER = Program("talhelper", "render the machine configs", "go install github.com/budimanjojo/talhelper/v3@latest")
_SECRETS = ("talsecret.sops.yaml", "talsecret.sops.yml", "talsecret.yaml", "talsecret.yml")
_VARIABLES = ("talenv.yaml", "talenv.sops.yaml", "talenv.yml", "talenv.sops.yml")
"""The files with variables. Each overrides the environment and the files before it."""
_KEYS_WITH_FILES = frozenset(("patches", "machineFiles", "inlineManifests"))
"""The keys below which ``@FILE`` stands for the content of a file. In extraManifests, the ``@`` is optional."""
_SETTING_KEYS = frozenset(
    (
        *("clusterName", "endpoint", "domain", "additionalApiServerCertSans", "additionalMachineCertSans"),
        *("hostname", "ipAddress", "installDisk", "installDiskSelector", "interface", "deviceSelector"),
        *("talosImageURL", "imageFactory", "systemExtensions", "overlay", "machineSpec"),
    )
)
"""The keys that describe the cluster. An unencrypted variable that is used below one is no secret."""


def read_talhelper(file: Path, declared: Sequence[NodeSpec], plaintext: Sequence[str]) -> Source:
    """Render the machine configs of a talconfig.yaml. Raises CliError."""
    folder = file.parent
    text = read_text_file(file)
    template = parse_yaml_map(text, file)
    bundles = [folder / name for name in _SECRETS if (folder / name).exists()]
    if not bundles:  # talhelper would generate new secrets, which no node has
        raise CliError(f"{folder / _SECRETS[0]} is missing; put the cluster's machine secrets there")
    config, sources, values = _read_project(template, folder)
    secrets = SourceSecrets(values, plaintext)
    with secrets.masked_errors():
        arguments = ["genconfig", "--config-file", file.name, "--no-gitignore", "--offline-mode", "--out-dir"]
        texts = run_renderer(_TALHELPER, arguments, folder, bundles=bundles)
        hosts = {str(node.get("hostname")): str(node.get("ipAddress") or "") for node in nodes_in(config)}
        machines = machines_of_hosts(texts, hosts, [*images_in(config), *images_near(folder)], declared)
    patches = _patches_by_host(template, config, sources, comments_of(text))
    settings = (SourcePatch("", text, "all"), *schematics_near(folder))
    architectures = {str(node.get("hostname")): _architecture(config, node) for node in nodes_in(config)}
    machines = [
        replace(
            machine,
            patches=(*patches.get(machine.label, ()), *settings),
            architecture=architectures.get(machine.label, ""),
        )
        for machine in machines
    ]
    used = [file, bundles[0], *(folder / source for source in sources)]
    return Source(machines, secrets, list(unused_files(folder, machines, used)))


def _architecture(config: Mapping[str, Any], node: Mapping[str, Any]) -> str:
    role = config.get(_role_key(node))
    return str(get(node, "machineSpec", "arch") or get(role, "machineSpec", "arch") or "")


def _role_key(node: Mapping[str, Any]) -> str:
    return "controlPlane" if node.get("controlPlane") else "worker"


def _patches_by_host(
    template: Mapping[str, Any],
    config: Mapping[str, Any],
    files: Mapping[str, SourceFile],
    comments: Mapping[KeyPath, Comments],
) -> dict[str, tuple[SourcePatch, ...]]:
    """Return the patches of each node. Inline ones come from ``template``, whose variables show no secret."""

    def patches(written: Any, section: Any, level: str, path: KeyPath) -> Iterator[SourcePatch]:
        entries = zip(get(written, "patches") or (), get(section, "patches") or (), strict=True)
        for index, (inline, entry) in enumerate(entries):
            if file := files.get(str(entry).removeprefix("@").strip()):
                yield file.as_patch(Path(str(entry)).name.lstrip("@"), level)
            else:
                above = comments.get((*path, "patches", index), Comments()).above
                yield SourcePatch("", "\n".join([*above, str(inline)]), level)

    shared = tuple(patches(template, config, "all", ()))
    roles = {
        key: tuple(patches(template.get(key), config.get(key), "role", (key,))) for key in ("controlPlane", "worker")
    }
    return {
        str(node.get("hostname")): (*roles[_role_key(node)], *patches(written, node, "node", ("nodes", index)), *shared)
        for index, (written, node) in enumerate(zip(nodes_in(template), nodes_in(config), strict=True))
    }


def _read_project(
    template: Mapping[str, Any], folder: Path
) -> tuple[dict[str, Any], dict[str, SourceFile], list[Secret]]:
    """Return the config with its variables substituted, the files that it includes, and the project's secrets."""
    variables, encrypted = dict(os.environ), set[str]()
    for file in _VARIABLES:
        source = read_source(folder / file, folder)
        assigned, stored = parse_variables(source.text), parse_variables(source.stored)
        variables |= assigned
        encrypted |= {name for name, value in assigned.items() if stored.get(name) != value}
    config = substitute(template, variables)
    sources = {file: read_source(folder / file, folder) for file in dict.fromkeys(_files_in(config))}
    texts = [str(part) for path, value in leaves(template) for part in (*path, value)]
    texts += [source.text for source in sources.values()]
    used = {name for text in texts for name in names_in(text) if name in variables}
    settings = {name for path, value in leaves(template) if _SETTING_KEYS & {*path} for name in names_in(str(value))}
    secrets = [
        (name, value)
        for name in sorted(used)
        if name in encrypted or not (name in settings or is_setting(variables[name]))
        for value in _pasted_into_yaml(variables[name])
    ]
    secrets += [*booleans_by_key(secrets, texts)]
    secrets += short_values_in_context(((name, variables[name]) for name in sorted(used & encrypted)), texts)
    for name, value in (secret for source in sources.values() for secret in source.secrets):
        secrets += [(name, value), (name, substitute(value, variables))]
    return config, sources, secrets


def _pasted_into_yaml(value: str) -> list[str]:
    """Return a value, and what YAML makes of it without quotes and in double quotes. talhelper escapes nothing."""
    parsed = (document for text in (value, f'"{value}"') for document in documents_in(text))
    return [value, *(document for document in parsed if isinstance(document, str))]


def _files_in(config: Mapping[str, Any]) -> Iterator[str]:
    for path, value in leaves(config):
        if isinstance(value, str) and ("extraManifests" in path or (value[:1] == "@" and _KEYS_WITH_FILES & {*path})):
            yield value.removeprefix("@").strip()
