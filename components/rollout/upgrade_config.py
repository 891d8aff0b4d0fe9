"""Give a node the parts of its new config that an upgrade needs. The whole config is applied only afterwards."""

from collections.abc import Sequence
from dataclasses import replace

from talos_stacks.machineconfig.impact import NO_KEXEC
from talos_stacks.machineconfig.version_changes.table import changes_between
from talos_stacks.machinery import ConfigError, Configuration, parse_configuration, validate
from talos_stacks.machinery.releases.talos_features import uses_uki_cmdline
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.sections import parse_shared

from .amendment import Amendment

_KINDS = ("ExtensionServiceConfig", "KernelModuleConfig")
_ARGUMENTS, _USES_IMAGE = "extraKernelArgs", "grubUseUKICmdline"
_FIELDS = (("machine", "kernel", "modules"), ("machine", "install", _ARGUMENTS), NO_KEXEC)


def installer_amendment(desired: str, applied: str, arguments: Sequence[str]) -> Amendment | None:
    """Return the settings of the installer and of new extensions from ``desired``, if there can be any.

    ``applied`` is the config in the state, and ``arguments`` are the new image's kernel arguments.
    """
    new, old = parse_shared(desired), parse_shared(applied, lenient=True)
    if not (arguments or _has_upgrade_settings(new) or _has_upgrade_settings(old)):
        return None
    return Amendment(
        "the config that its installer and extensions need",
        lambda current: with_installer_settings(with_extensions(current, new, old), new, arguments),
        lambda current: with_installer_settings(current, new, arguments),
    )


def version_amendment(desired: str, applied: Configuration, talos: Contract) -> Amendment | None:
    """Return the choices from ``desired`` that must hold when a node first boots the minor version ``talos``.

    ``applied`` is the config in the state, as the installed release reads it.
    """
    new = parse_shared(desired)
    if with_version_choices(applied, new, talos) == applied:
        return None
    return Amendment(
        f"the settings that it needs for Talos {talos}",
        lambda current: with_version_choices(current, new, talos),
        lambda current: current,
    )


def with_version_choices(current: Configuration, desired: Configuration, talos: Contract) -> Configuration:
    """Return ``current`` with the choices for the changes up to ``talos``. One that its release rejects must wait."""
    major, minor, patch = current.release
    for _, row in changes_between(Contract(major, minor), talos):
        if row.before_boot is None:
            continue
        extended = row.before_boot(current, desired)
        try:
            validate(parse_configuration(extended.text, f"v{major}.{minor}.{patch}"), "cloud")
        except ConfigError:
            continue
        current = extended
    return current


def _has_upgrade_settings(config: Configuration) -> bool:
    return any(map(config.of_kind, _KINDS)) or any(config.find(*field) for field in _FIELDS)


def with_installer_settings(current: Configuration, desired: Configuration, arguments: Sequence[str]) -> Configuration:
    """Return ``current`` with GRUB's new kernel arguments, and with the sysctl that a staged upgrade needs.

    The image's ``arguments`` are added even if ``desired`` lacks them, as the config of an imported node does.
    """
    wanted = desired.v1alpha1["machine"].get("install")
    if wanted is None:  # an UnattendedInstallConfig always uses the image's command line, and cannot stage
        return current
    documents = {document.id: document.copy() for document in current.documents}
    machine = documents["v1alpha1", ""].values["machine"]
    install = machine.setdefault("install", {})
    uses_image = bool(wanted.get(_USES_IMAGE)) and uses_uki_cmdline(current.release)
    if uses_image != bool(install.get(_USES_IMAGE)):
        install[_USES_IMAGE] = uses_image
    own = wanted.get(_ARGUMENTS) or ()
    for_grub = [] if uses_image else [*(argument for argument in arguments if argument not in own), *own]
    if for_grub != (install.get(_ARGUMENTS) or []):
        install[_ARGUMENTS] = for_grub
    if desired.find(*NO_KEXEC) == "1" != current.find(*NO_KEXEC):
        machine.setdefault("sysctls", {})[NO_KEXEC[-1]] = "1"
    return replace(current, documents=tuple(documents.values()))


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
