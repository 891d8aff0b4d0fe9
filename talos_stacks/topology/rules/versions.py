"""Validation rules for versions, and for images and their contents."""

from collections.abc import Iterator
from difflib import ndiff

from talos_stacks.findings import NOTHING, Finding, Path, did_you_mean, nearest
from talos_stacks.machinery.releases.compatibility import (
    KUBERNETES_RANGES,
    NEWEST_TALOS,
    NEXT_KUBERNETES,
    NEXT_TALOS,
    OLDEST_CONTRACT,
    OLDEST_TALOS,
    SUPPORT,
)
from talos_stacks.machinery.releases.talos_features import encrypts_in_steps, lacks_official_installer
from talos_stacks.machinery.releases.versions import Version, parse_tag
from talos_stacks.topology.contract_raise import declinable_defaults
from talos_stacks.topology.images import ALIASES, EXTENSIONS, OFFICIAL_INSTALLER, OVERLAYS
from talos_stacks.topology.topology import DEFAULT_IMAGE, Topology

_KUBERNETES = ("versions", "kubernetes")
_SETTING = "versions.allowUntested: true"
_MANUAL = "docs/how-to/upgrade.md#run-an-untested-version"
_MISSPELLING = 2
"""The most letters that a misspelling adds or omits. A wrong letter counts as both, and so do two swapped letters."""


def check_talos_version(topology: Topology) -> Iterator[Finding]:
    """Require a supported Talos version, or the next one with `versions.allowUntested`."""
    message = f"is not a supported Talos version ({OLDEST_TALOS} to {NEWEST_TALOS})"
    for path, talos in _releases(topology):
        if talos.contract < OLDEST_TALOS:
            yield Finding.at(path, talos, message, "use one of those; upgrade a running cluster with talosctl first")
        elif talos.contract not in (*SUPPORT, NEXT_TALOS):
            yield Finding.at(path, talos, message, "use one of those, or upgrade talos-stacks for a newer Talos")
        elif talos.contract == NEXT_TALOS and not topology.versions.allow_untested:
            yield Finding.at(path, talos, message, f"upgrade talos-stacks, or set {_SETTING} ({_MANUAL})")


def check_kubernetes_version(topology: Topology) -> Iterator[Finding]:
    """Require every Talos version to support the Kubernetes version."""
    kubernetes = topology.versions.kubernetes
    for talos in sorted({talos for _, talos in _releases(topology)}):
        support = KUBERNETES_RANGES.get(talos.contract)
        if support and not support.can_run(kubernetes):
            hint = f"use a version from {support.kubernetes_range}"
            if kubernetes.contract == NEXT_KUBERNETES:  # a known Talos rejects it itself
                hint += f", or upgrade to Talos {NEXT_TALOS} first, with {_SETTING} ({_MANUAL})"
            yield Finding.at(_KUBERNETES, kubernetes, f"is not supported by Talos {talos}", hint)


def check_untested_versions(topology: Topology) -> Iterator[Finding]:
    """Warn about each version that only `versions.allowUntested` permits, and about that setting if there is none."""
    if not topology.versions.allow_untested:
        return
    kubernetes, hint = topology.versions.kubernetes, f"read its release notes ({_MANUAL})"
    untested = [(path, talos) for path, talos in _releases(topology) if talos.contract == NEXT_TALOS]
    for path, talos in untested:
        message = "is untested: its etcd version is not checked, and not all of its changes are known"
        yield Finding.at(path, talos, message, hint)
    if kubernetes.contract == NEXT_KUBERNETES:
        message = "is untested: the flags, feature gates and stored resources that it removes are not checked"
        yield Finding.at(_KUBERNETES, kubernetes, message, hint)
    if not untested:
        message = f"has no effect, because no image has Talos {NEXT_TALOS}"
        yield Finding.at(("versions", "allowUntested"), True, message, "remove it")


def check_untested_migration(topology: Topology) -> Iterator[Finding]:
    """Reject an untested Talos version during a kubeadm migration, which gives up the old machines."""
    for path, talos in _releases(topology) if topology.kubeadm else ():
        if talos.contract == NEXT_TALOS:
            hint = f"migrate to Talos {NEWEST_TALOS}, remove `kubeadm`, and then upgrade"
            yield Finding.at(path, talos, "is untested, so no kubeadm machine is given up for it", hint)


def check_image_versions(topology: Topology) -> Iterator[Finding]:
    """Reject an image older than ``versions.talos``, which determines the features of the whole cluster."""
    oldest = topology.versions.talos
    for path, talos in _releases(topology):
        if talos < oldest:
            hint = f"set versions.talos to {talos}, and set talos to {oldest} in the other images"
            yield Finding.at(path, talos, f"is older than versions.talos ({oldest})", hint)


def _releases(topology: Topology) -> Iterator[tuple[Path, Version]]:
    yield ("versions", "talos"), topology.versions.talos
    for name, image in topology.images.items():
        if image.talos:
            yield ("images", name, "talos"), image.talos


def check_contract(topology: Topology) -> Iterator[Finding]:
    """Require a supported contract that is not newer than the Talos version that reads the config."""
    talos, contract = topology.versions.talos, topology.versions.contract
    if contract > NEWEST_TALOS and talos.contract == NEXT_TALOS:
        hint = f"use {NEWEST_TALOS} or an older contract; a newer Talos reads those too"
        yield Finding.at(("versions", "contract"), contract, "is unknown to talos-stacks", hint)
    elif contract > talos.contract:
        message = f"is newer than Talos {talos}, which supports contracts {OLDEST_CONTRACT} to {talos.contract}"
        hint = f"use {talos.contract}, or the older contract that the cluster was created with"
        yield Finding.at(("versions", "contract"), contract, message, hint)
    if contract < OLDEST_CONTRACT:
        hint = "use the Talos minor version that the cluster was created with"
        yield Finding.at(("versions", "contract"), contract, f"is older than {OLDEST_CONTRACT}", hint)


def check_declined_defaults(topology: Topology) -> Iterator[Finding]:
    """Reject an entry of `versions.withoutDefaults` that the contract does not have, or cannot do without."""
    contract = topology.versions.contract
    for index, name in enumerate(topology.versions.without_defaults):
        if name not in declinable_defaults(contract, topology.versions.without_defaults):
            message = f"is not a default that contract {contract} can do without"
            yield Finding.at(("versions", "withoutDefaults", index), name, message, "remove it")


def check_encryption_mode(topology: Topology) -> Iterator[Finding]:
    """Reject `encryption: reads` and `custom` before Talos 1.14, which is the first to take a list of providers."""
    mode, talos = topology.api_server.encryption, topology.versions.talos
    if mode == "custom" and not topology.versions.encryption_in_steps:
        message = f"requires Talos {encrypts_in_steps.contract}; {talos} has no KubeEtcdEncryptionConfig"
        hint = f"use Talos {encrypts_in_steps.contract} or newer on every control plane node"
        yield Finding.at(("apiServer", "encryption"), mode, message, hint)
    if mode == "reads" and not topology.versions.encryption_in_steps:
        since = encrypts_in_steps.contract
        message = f"requires Talos {since}; on {talos}, an API server with a key always encrypts with it"
        hint = (
            "use none, or switch to writes during a quiet period"
            " (docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest)"
        )
        yield Finding.at(("apiServer", "encryption"), mode, message, hint)


def check_images_declared(topology: Topology) -> Iterator[Finding]:
    """Require each node's image to be declared in ``images``."""
    for index, node in enumerate(topology.nodes):
        if node.image not in topology.images:
            hint = f"add it to images{did_you_mean(node.image, topology.images)}, or remove the key to use default"
            message = f"is the image of {node.name}, but is not declared"
            yield Finding.at(("nodes", index, "image"), node.image, message, hint)


def check_unused_images(topology: Topology) -> Iterator[Finding]:
    """Warn about an image that no node uses, which suggests a removed node or a wrong name."""
    used = {node.image for node in topology.nodes}
    for image in topology.images:
        if image not in used and image != DEFAULT_IMAGE:
            yield Finding.at(("images", image), NOTHING, "is not used by any node", "use it on a node, or remove it")


def check_image_source(topology: Topology) -> Iterator[Finding]:
    """Reject image contents next to a ``schematicId`` or an ``installer``, and a ``tag`` of another version."""
    for name, image in topology.images.items():
        if image.tag and parse_tag(image.tag) != (talos := topology.talos_in(image)):
            hint = f"set the tag of your installer for {talos}, or remove this key to use the tag {talos}"
            yield Finding.at(("images", name, "tag"), image.tag, f"is not a tag of Talos {talos}", hint)
        contents: dict[str, object] = {
            "extensions": image.extensions,
            "extraKernelArgs": image.extra_kernel_args,
            "overlay": image.overlay,
            "customization": image.customization.model_dump(exclude_defaults=True),
        }
        if image.installer:
            contents |= {"schematicId": image.schematic_id, "installerName": image.installer_name}
        source = "installer" if image.installer else "schematicId"
        for key in () if image.has_known_contents else filter(contents.get, contents):
            hint = f"remove {source} and list everything that the image must contain, or remove this key"
            yield Finding.at(("images", name, key), NOTHING, f"has no effect on an image with {source}", hint)


def check_official_installer(topology: Topology) -> Iterator[Finding]:
    """Reject ghcr.io/siderolabs/installer for a Talos version that is not published there."""
    for name, image in topology.images.items():
        talos = topology.talos_in(image)
        if image.installer == OFFICIAL_INSTALLER and lacks_official_installer(talos):
            hint = "remove this key to use the same plain Talos from the Image Factory"
            yield Finding.at(("images", name, "installer"), image.installer, f"does not have Talos {talos}", hint)


def check_kernel_arguments(topology: Topology) -> Iterator[Finding]:
    """Reject kernel arguments that override the image's platform, or the ethN interface naming of cloud images."""
    interface = topology.platform.default_interface
    platforms = (topology.platform.talos_platform, *topology.platform.kept_talos_platforms)
    for name, image in topology.images.items():
        for index, argument in enumerate(image.extra_kernel_args):
            loc, key = ("images", name, "extraKernelArgs", index), argument.removeprefix("-").partition("=")[0]
            if key == "talos.platform" and argument not in (f"{key}={platform}" for platform in platforms):
                message = f"conflicts with the image's platform {topology.platform.talos_platform}"
                yield Finding.at(loc, argument, message, "remove it")
            elif key == "net.ifnames" and interface and argument != "net.ifnames=0":
                message = f"renames the interfaces, but the machine config refers to {interface}"
                yield Finding.at(loc, argument, message, "remove it")


def check_extensions(topology: Topology) -> Iterator[Finding]:
    """Reject an extension that is misspelled or newer than the image's Talos version."""
    for path, name, talos in _extensions(topology):
        since = EXTENSIONS.get(ALIASES.get(name, name))
        if meant := _correct_spelling(name):
            hint = (
                f'check the name (did you mean "{meant}"?); if it is right, upgrade talos-stacks, or create the'
                " schematic in the Image Factory and set schematicId"
            )
            yield Finding.at(path, name, "is not a known system extension", hint)
        elif since and since > talos and talos.contract in SUPPORT:
            hint = f"remove it, or use Talos {since} or later"
            yield Finding.at(path, name, f"is not available for Talos {talos}", hint)


def check_unknown_extensions(topology: Topology) -> Iterator[Finding]:
    """Warn about any other unknown extension, which a new Talos release or a private Image Factory may have added."""
    for path, name, talos in _extensions(topology):
        if ALIASES.get(name, name) not in EXTENSIONS and not _correct_spelling(name):
            hint = f"check that your Image Factory has it for Talos {talos}, or the image cannot be downloaded"
            yield Finding.at(path, name, "is not a known system extension", hint)


def _extensions(topology: Topology) -> Iterator[tuple[Path, str, Version]]:
    for image, settings in topology.images.items():
        for name in settings.extensions:
            yield ("images", image, "extensions"), name, topology.talos_in(settings)


def _correct_spelling(name: str) -> str:
    """Return the known extension that ``name`` is a misspelling of, or "".

    All official names have the same prefix, so only the rest is compared. That also finds a wrong or missing prefix.
    """
    if ALIASES.get(name, name) in EXTENSIONS:
        return ""
    known = {extension.rpartition("/")[2]: extension for extension in EXTENSIONS}
    given = name.rpartition("/")[2].lower()
    meant = nearest(given, known)
    differences = [letter for letter in ndiff(list(given), list(meant)) if letter.startswith(("+", "-"))]
    return known[meant] if meant and len(differences) <= _MISSPELLING else ""


def check_overlays(topology: Topology) -> Iterator[Finding]:
    """Warn about an overlay or board that is not official for this Talos version. A private factory may have it."""
    for image, settings in topology.images.items():
        talos, overlay, path = topology.talos_in(settings), settings.overlay, ("images", image, "overlay")
        if overlay is None or talos.contract not in (*SUPPORT, NEXT_TALOS):
            continue
        boards = OVERLAYS.get(overlay.image, {})
        since = boards.get(overlay.name)
        if not boards:
            hint = f"check the name{did_you_mean(overlay.image, OVERLAYS)}, unless your Image Factory provides it"
            yield Finding.at((*path, "image"), overlay.image, "is not a known overlay", hint)
        elif since is None:
            hint = f"check the name{did_you_mean(overlay.name, boards)}, unless your Image Factory provides it"
            yield Finding.at((*path, "name"), overlay.name, f"is not a known board of {overlay.image}", hint)
        elif since > talos:
            hint = f"use Talos {since} or later"
            yield Finding.at((*path, "name"), overlay.name, f"is not available for Talos {talos}", hint)
