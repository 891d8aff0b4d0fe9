"""Read a folder of machine config files, such as those of `talosctl gen config`."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.machinery import ConfigError, Configuration
from talos_stacks.migration.sources import Source
from talos_stacks.migration.sources.rendered import images_near, schematics_near
from talos_stacks.migration.sources.secrets import SourceFile, SourceSecrets, is_encrypted, read_source
from talos_stacks.migration.sources.talos_files import (
    FileKind,
    files_in,
    kind_of_file,
    patches_in,
    unread_patches,
    unused_files,
)
from talos_stacks.migration.talos import NodeSpec, machines_in
from talos_stacks.migration.talos.files import settings_of
from talos_stacks.project.texts import read_text_file


def read_talosctl(
    folder: Path, patch_folders: Sequence[Path], declared: Sequence[NodeSpec], plaintext: Sequence[str]
) -> Source:
    """Read the machine configs below a folder, and the patches that they were generated with. Raises CliError."""
    decrypted = _decrypted_configs(folder)
    secrets = SourceSecrets([one for source in decrypted.values() for one in source.secrets], plaintext)
    with secrets.masked_errors():
        machines = machines_in(_read_config_files(folder, decrypted), declared)
    folders = [folder, *(patch_folders or [folder.resolve().parent / "patches"])]
    if missing := [str(path) for path in patch_folders if not path.is_dir()]:
        raise CliError(f"--patches: {', '.join(missing)} is not a directory")
    used = [Path(file) for machine in machines for file in machine.files]
    patches = tuple(patch for path in folders for patch in (*patches_in(path), *schematics_near(path)))
    images = tuple(image for path in folders for image in images_near(path))
    unused = [*unused_files(folder, machines, used)]
    unused += (finding for path in patch_folders for finding in unread_patches(path, folder))
    machines = tuple(replace(machine, patches=patches, images=images) for machine in machines)
    return Source(machines, secrets, unused)


def _decrypted_configs(folder: Path) -> dict[Path, SourceFile]:
    """Decrypt the machine configs below a folder with SOPS, unless it has any in plaintext."""
    configs = {path: text for path, text in files_in(folder) if kind_of_file(text) == "config"}
    return {path: read_source(path, folder) for path in configs} if all(map(is_encrypted, configs.values())) else {}


def _read_config_files(folder: Path, decrypted: Mapping[Path, SourceFile]) -> dict[str, str]:
    """Return the machine configs and the plain patches below a directory, by path. Raises CliError if there are none.

    A config in a subdirectory is left out if one nearer to the top is for another cluster or for the same node.
    """
    if not folder.is_dir():
        raise CliError(f"{folder} is not a directory")
    texts: dict[str, str] = {}
    configs: dict[Path, Configuration] = {}
    for path, text, kind in _plain_files(folder, decrypted):
        try:
            config = settings_of(text)
        except ConfigError:
            if kind == "config" and (path.parent == folder or not configs):
                texts[str(path)] = text  # so that its errors are reported
            continue
        if kind == "config":
            if _is_superseded(path, config, configs):
                continue
            configs[path] = config
        texts[str(path)] = text
    if not any(kind_of_file(text) == "config" for text in texts.values()):
        raise CliError(
            f"{folder} has no machine configs; write them there with `talosctl gen config`, or use `import cluster`"
        )
    return texts


def _plain_files(folder: Path, decrypted: Mapping[Path, SourceFile]) -> Iterator[tuple[Path, str, FileKind]]:
    """Yield the configs and patches that are neither encrypted nor named as templates, from the top down."""
    for path, found in sorted(files_in(folder), key=lambda file: len(file[0].parts)):
        if path.suffix in (".yaml", ".yml", ".json", ".patch"):
            text = found
            if path in decrypted:
                text = decrypted[path].text
            elif path.parent == folder or kind_of_file(found):
                text = read_text_file(path)  # which rejects another encoding
            if (kind := kind_of_file(text)) in ("config", "patch") and not is_encrypted(text):
                yield path, text, kind


def _is_superseded(path: Path, config: Configuration, others: Mapping[Path, Configuration]) -> bool:
    for other_path, other in others.items():
        is_same_node = (config.hostname or path.name) == (other.hostname or other_path.name)
        is_other_cluster = config.key_pair("machine", "ca").crt != other.key_pair("machine", "ca").crt
        if len(other_path.parts) < len(path.parts) and (is_same_node or is_other_cluster):
            return True
    return False
