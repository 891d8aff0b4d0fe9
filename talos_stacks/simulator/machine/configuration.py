"""Parse, validate and compare machine configurations as Talos does."""

import difflib
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.machinery import ConfigError, Configuration, parse_configuration, validate
from talos_stacks.machinery.documents import V1ALPHA1_KIND
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.settings import Settings

# The fields of the v1alpha1 document that Talos applies without a reboot.
_IMMEDIATE = ("debug", "cluster")
_IMMEDIATE_MACHINE = (
    *("ca", "acceptedCAs", "time", "certSANs", "install", "network", "sysfs", "sysctls", "logging", "controlPlane"),
    *("kubelet", "kernel", "registries", "pods", "seccompProfiles", "nodeAnnotations", "nodeLabels", "nodeTaints"),
)
_IMMEDIATE_FEATURES = ("kubernetesTalosAPIAccess", "kubePrism", "hostDNS", "imageCache", "nodeAddressSortAlgorithm")


class ConfigRejectedError(Exception):
    """The machine rejects a configuration. The message gives the reason and contains no secret."""


class UnparsableError(ConfigRejectedError):
    """A configuration that is rejected before it is validated: it is not YAML, or has unknown keys."""


def parse_config(text: str) -> Settings:
    """Parse a configuration that was accepted earlier. Raises ConfigRejectedError if it cannot be parsed."""
    try:
        return _settings(parse_configuration(text))
    except ConfigError as error:
        raise ConfigRejectedError(str(error)) from error


def validate_config(text: str, version: str = "", mode: str = "metal") -> tuple[Settings, tuple[str, ...]]:
    """Validate a configuration for a machine with this Talos version, and return it with the warnings.

    Raises ConfigRejectedError for fields that the version does not know, and for an unsupported Kubernetes version.
    """
    try:
        configuration = parse_configuration(text, version)
    except ConfigError as error:
        raise UnparsableError(str(error)) from error
    try:
        warnings = validate(configuration, mode, at_runtime=True)
    except ConfigError as error:
        raise ConfigRejectedError(str(error)) from error
    return _settings(configuration), tuple(map(str, warnings))


def parse_error(text: str, version: str) -> str:
    """Return why this Talos version cannot parse the configuration on its disk, or an empty string."""
    try:
        parse_configuration(text, version)
    except ConfigError as error:
        return str(error)
    return ""


def needs_reboot(before: Settings, after: Settings) -> tuple[str, ...]:
    """Return the changed paths that Talos cannot apply without a reboot.

    Only the v1alpha1 document matters. All other documents take effect immediately.
    """
    return tuple(_differences(_reboot_only_fields(before), _reboot_only_fields(after), ""))


def diff(before: str | None, after: str) -> str:
    """Return a unified diff that shows secrets in plaintext, as Talos's pkg/machinery/config/configdiff does."""
    lines = difflib.unified_diff((before or "").splitlines(), after.splitlines(), "a", "b", lineterm="")
    return "".join(f"{line}\n" for line in lines)


def _settings(configuration: Configuration) -> Settings:
    others = (document for document in configuration.documents if document.kind != V1ALPHA1_KIND)
    main = (configuration.fields,) if configuration.complete else ()
    return Settings(
        (*main, *({**document.values, "kind": document.kind} for document in others)), configuration.v1alpha1
    )


def _reboot_only_fields(settings: Settings) -> dict[str, Any]:
    document = settings.written_v1alpha1
    machine = {key: value for key, value in section(document.get("machine")).items() if key not in _IMMEDIATE_MACHINE}
    features = machine.get("features")
    if isinstance(features, Mapping):
        machine["features"] = {key: value for key, value in features.items() if key not in _IMMEDIATE_FEATURES}
    return {**{key: value for key, value in document.items() if key not in _IMMEDIATE}, "machine": machine}


def _differences(before: object, after: object, path: str) -> Iterator[str]:
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for key in sorted({*map(str, before), *map(str, after)}):
            yield from _differences(before.get(key), after.get(key), f"{path}.{key}")
    elif (before or None) != (after or None):  # Talos treats an empty value like a missing one
        yield path
