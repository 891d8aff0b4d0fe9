"""Validate a machine config as Talos does before it applies one, and report all problems at once."""

import re
from collections.abc import Iterator

from talos_stacks.machinery.checks import (
    containers,
    hypervisor,
    kubernetes,
    links,
    network,
    system,
    volumes,
    webhooks,
    workload_resources,
)
from talos_stacks.machinery.checks.cluster import check_cluster, check_cni
from talos_stacks.machinery.checks.cross_document import check_conflicts, check_cross_document
from talos_stacks.machinery.checks.devices import check_kubespan, check_network
from talos_stacks.machinery.checks.machine import check_machine, machine_type
from talos_stacks.machinery.checks.problems import Problems
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.errors import ConfigError, ConfigProblem
from talos_stacks.machinery.releases.compatibility import SUPPORT
from talos_stacks.machinery.releases.talos_features import checks_kubernetes_version, uses_documents
from talos_stacks.machinery.releases.versions import Contract
from talos_stacks.machinery.values import get

_CHECK_MODULES = (volumes, network, links, system, containers, hypervisor, workload_resources, kubernetes, webhooks)
_CHECKS = {kind: check for module in _CHECK_MODULES for kind, check in module.CHECKS.items()}
_WITH_IMAGES = (
    "KubeAPIServerConfig",
    "KubeControllerManagerConfig",
    "KubeProxyConfig",
    "KubeSchedulerConfig",
    "KubeletConfig",
)


def validate(
    configuration: Configuration, mode: str = "metal", *, at_runtime: bool = False
) -> tuple[ConfigProblem, ...]:
    """Return a config's warnings. Raises ConfigError with every error for which Talos would reject it.

    ``mode`` is "metal" (Talos is installed to a disk), "cloud" or "container". ``at_runtime`` adds the check that a
    running node makes from Talos 1.12: whether its release supports the Kubernetes version of the images.
    """
    problems = Problems(configuration.release)
    if configuration.complete:
        _check_v1alpha1(configuration, mode, problems)
    for document in configuration.documents:
        if check := _CHECKS.get(document.kind):
            check(document.values, problems.for_document(document.title))
    if configuration.complete:
        for document in configuration.documents:
            check_conflicts(document.kind, document.values, configuration.v1alpha1, problems.nested(document.title, ()))
    if uses_documents(configuration.release):
        check_cross_document(configuration, mode, problems)
    if at_runtime and checks_kubernetes_version(configuration.release):
        _check_images(configuration, problems)
    if problems.errors:
        raise ConfigError(*problems.errors)
    return tuple(problems.warnings)


def _check_v1alpha1(configuration: Configuration, mode: str, problems: Problems) -> None:
    machine, cluster = (configuration.v1alpha1.get(part) for part in ("machine", "cluster"))
    if machine is None:
        problems.error("machine", "is missing")
        return
    kind = machine_type(machine)
    control_plane = kind in ("init", "controlplane")
    check_cluster(cluster, control_plane, problems)
    check_machine(machine, mode, configuration.release, problems)
    dns = get(machine, "features", "hostDNS") or {}
    needs_dns = mode == "container" and not uses_documents(configuration.release)
    if needs_dns and not (dns.get("enabled") and dns.get("forwardKubeDNSToHost")):
        problems.error("machine.features.hostDNS.enabled", "and forwardKubeDNSToHost are required in container mode")
    if control_plane:
        check_cni(cluster or {}, problems)
    check_network(machine.get("network") or {}, kind == "worker", problems)
    check_kubespan(machine, cluster or {}, problems)
    if configuration.v1alpha1.get("persist") is False:
        problems.error("persist", "must be true")


def _images(configuration: Configuration, problems: Problems) -> Iterator[tuple[Problems, str, str]]:
    """Yield the problem collector, location and name of each Kubernetes image in a config."""
    components = ("apiServer", "controllerManager", "scheduler") if configuration.machine_type == "controlplane" else ()
    for part, name in (("machine", "kubelet"), *(("cluster", name) for name in components)):
        yield problems, f"{part}.{name}.image", get(configuration.v1alpha1, part, name, "image") or ""
    for document in configuration.documents:
        if document.kind in _WITH_IMAGES and document.values.get("enabled") is not False:
            yield problems.for_document(document.title), "image", document.values.get("image", "")


def _check_images(configuration: Configuration, problems: Problems) -> None:
    for image_problems, location, image in _images(configuration, problems):
        if image:
            _check_image(location, image, image_problems)


def _check_image(location: str, image: str, problems: Problems) -> None:
    match = re.search(r":v([0-9]+)\.([0-9]+)(?:\.[0-9]+)?[^:]*$", image.partition("@")[0])
    if match is None:
        problems.error(f"{location}:", f"cannot determine the Kubernetes version of {image}")
        return
    talos = f"{problems.release[0]}.{problems.release[1]}"
    support = SUPPORT.get(Contract(*problems.release[:2]))
    low, high = (support.kubernetes_from.minor, support.kubernetes_to.minor) if support else (0, 999)
    if not (match[1] == "1" and low <= int(match[2]) <= high):
        problems.error(
            f"{location}:", f"Talos {talos} supports Kubernetes 1.{low} to 1.{high}, not {match[1]}.{match[2]}"
        )
