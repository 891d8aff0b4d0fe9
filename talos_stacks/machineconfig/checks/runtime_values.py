"""Check values that Talos's validation accepts, and that Talos or a component rejects only when it uses them."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace

from talos_stacks.findings import Finding, Path, join_names, show
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import MAIN, format_config_path
from talos_stacks.machinery.releases.talos_features import ignores_pod_security_policy
from talos_stacks.machinery.values import get

_VOLUMES = ("VolumeConfig", "UserVolumeConfig", "RawVolumeConfig", "SwapVolumeConfig")
_NO_VOLUME = "Talos cannot open the volume"
_NO_KUBELET = "the kubelet will not start"
_NO_API = "the API server will not start"
_NO_BOOT = "the node will not boot"
_NO_PROXY = "kube-proxy will not start"
_NO_FLANNEL = "Flannel will not start"
_FATAL_CONSEQUENCES = frozenset({_NO_KUBELET, _NO_API, _NO_BOOT, _NO_PROXY, _NO_FLANNEL})
_EVICTION_SIGNALS = """
    memory.available allocatableMemory.available pid.available nodefs.available nodefs.inodesFree imagefs.available
    imagefs.inodesFree containerfs.available containerfs.inodesFree"""
_QUANTITY = re.compile(r"[-+]?(\d+\.?\d*|\.\d+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?\d+)?")
_RESOURCES = (
    *(f"cluster.{section}.resources" for section in ("apiServer", "controllerManager", "scheduler")),
    "KubeProxyConfig:resources",
    "KubeFlannelCNIConfig:resources",
)


@dataclass(frozen=True)
class _Choice:
    """A setting with a fixed set of values."""

    paths: tuple[str, ...]
    """Paths in v1alpha1, or after a document kind and a colon. `*` matches any key or index."""
    values: str
    """The valid values, separated by spaces."""
    consequence: str
    ignores_case: bool = False
    is_required: bool = False
    of_keys: bool = False
    """Whether the set limits the keys of the maps at the paths."""
    applies: Callable[[FinalConfig], bool] = lambda _: True


def _encryption(key: str) -> tuple[str, ...]:
    return f"machine.systemDiskEncryption.*.{key}", *(f"{kind}:encryption.{key}" for kind in _VOLUMES)


def _kubelet(field: str, values: str, flag: str = "") -> _Choice:
    flags = (f"machine.kubelet.extraArgs.{flag}",) if flag else ()
    return _Choice((f"machine.kubelet.extraConfig.{field}", *flags), values, _NO_KUBELET)


def _authorizer(key: str) -> tuple[str, ...]:
    return f"cluster.apiServer.authorizationConfig.*.webhook.{key}", f"KubeAuthorizerConfig:webhook.{key}"


_CHOICES = (
    # Talos: WriteUserFiles in the boot sequence.
    _Choice(("machine.files.*.op",), "create append overwrite", _NO_BOOT, is_required=True),
    # Talos: EncryptionConfig.Provider reads an unknown provider as none.
    _Choice(
        ("machine.systemDiskEncryption.*.provider",), "luks2 none", "the partition is not encrypted", ignores_case=True
    ),
    # Talos: encryption.NewHandler, with ParseCipherKind and ValidatePerfOption of go-blockdevice.
    _Choice(
        _encryption("cipher"),
        "aes-xts-plain64 xchacha12,aes-adiantum-plain64 xchacha20,aes-adiantum-plain64",
        _NO_VOLUME,
    ),
    _Choice(_encryption("options.*"), "no_read_workqueue no_write_workqueue same_cpu_crypt", _NO_VOLUME),
    # Talos: the controllers for static pods and manifests. Later releases ignore the field.
    _Choice(
        ("cluster.apiServer.disablePodSecurityPolicy",),
        "true",
        "Talos enables PodSecurityPolicy, which Kubernetes no longer has",
        applies=lambda final: not ignores_pod_security_policy(final.configuration.release),
    ),
    # Talos passes the rest on unchecked. The sets are those of each component's own validation.
    _Choice(
        ("cluster.proxy.mode", "cluster.proxy.extraArgs.proxy-mode", "KubeProxyConfig:config.mode"),
        "nftables iptables ipvs",
        _NO_PROXY,
        applies=lambda final: not final.find("cluster", "proxy", "disabled"),
    ),
    _Choice(
        ("KubeFlannelCNIConfig:backendType",),
        "vxlan host-gw wireguard udp ipip ipsec alloc extension tencent-vpc",
        _NO_FLANNEL,
        ignores_case=True,
    ),
    _kubelet("cpuManagerPolicy", "none static", "cpu-manager-policy"),
    _kubelet("memoryManagerPolicy", "None Static", "memory-manager-policy"),
    _kubelet("topologyManagerPolicy", "none best-effort restricted single-numa-node", "topology-manager-policy"),
    _kubelet("topologyManagerScope", "container pod", "topology-manager-scope"),
    _kubelet("hairpinMode", "promiscuous-bridge hairpin-veth none", "hairpin-mode"),
    _kubelet("logging.format", "text json", "logging-format"),
    _kubelet("configMapAndSecretChangeDetectionStrategy", "Get Cache Watch"),
    _kubelet("memoryReservationPolicy", "None TieredReservation"),
    _kubelet(
        "imagePullCredentialsVerificationPolicy",
        "NeverVerify NeverVerifyPreloadedImages NeverVerifyAllowlistedImages AlwaysVerify",
    ),
    _kubelet(
        "enforceNodeAllocatable.*",
        "none pods system-reserved system-reserved-compressible kube-reserved kube-reserved-compressible",
    ),
    _Choice(
        ("machine.kubelet.extraConfig.memorySwap.swapBehavior",),
        "NoSwap LimitedSwap",
        _NO_KUBELET,
        applies=lambda final: final.topology.versions.kubernetes.contract.after(29),
    ),
    _Choice(
        tuple(f"machine.kubelet.extraConfig.eviction{name}" for name in ("Hard", "Soft")),
        _EVICTION_SIGNALS,
        _NO_KUBELET,
        of_keys=True,
    ),
    _Choice(
        ("cluster.apiServer.auditPolicy.rules.*.level",),
        "None Metadata Request RequestResponse",
        _NO_API,
        is_required=True,
    ),
    _Choice(
        ("cluster.apiServer.auditPolicy.omitStages.*", "cluster.apiServer.auditPolicy.rules.*.omitStages.*"),
        "RequestReceived ResponseStarted ResponseComplete Panic",
        _NO_API,
    ),
    _Choice(
        tuple(
            f"{plugin}configuration.defaults.{mode}"
            for plugin in ("cluster.apiServer.admissionControl.*.", "KubeAdmissionControlConfig:")
            for mode in ("enforce", "audit", "warn")
        ),
        "privileged baseline restricted",
        _NO_API,
    ),
    _Choice(_authorizer("failurePolicy"), "NoOpinion Deny", _NO_API),
    _Choice(_authorizer("connectionInfo.type"), "KubeConfigFile InClusterConfig", _NO_API),
)


def check_fixed_sets(final: FinalConfig) -> Iterator[Finding]:
    """Reject a value outside a fixed set that passes Talos's validation, and fails only at boot or while running."""
    rejected = {(problem.document or MAIN, problem.path) for problem in final.validated[0]}
    for choice in (choice for choice in _CHOICES if choice.applies(final)):
        valid = choice.values.split()
        for title, path, text in _values(final, choice):
            is_valid = (text.lower() if choice.ignores_case else text) in valid or not (text or choice.is_required)
            if not is_valid and (title, path) not in rejected:
                problem = f"cannot be {show(text)}" if text else "is missing"
                name = format_config_path(title, path[:-1]) + ": a key" if choice.of_keys else None
                message = f"{name or format_config_path(title, path)} {problem}: {choice.consequence}"
                hint = f"use {join_names(valid, conjunction='or')}"
                finding = final.finding(message, hint, title=title, path=path, value=text)
                yield replace(finding, is_fatal=choice.consequence in _FATAL_CONSEQUENCES)


def check_resource_quantities(final: FinalConfig) -> Iterator[Finding]:
    """Reject a resource request or limit that is not a Kubernetes quantity, because Talos cannot render the pod."""
    for resources in _RESOURCES:
        for title, path, value in _matches(final, f"{resources}.*.*"):
            if value != "" and not _QUANTITY.fullmatch(str(value)):
                message = f"{format_config_path(title, path)} cannot be {show(value)}: Talos cannot render the pod"
                hint = "use a Kubernetes quantity, such as 500m or 2Gi"
                yield final.finding(message, hint, title=title, path=path, value=str(value))


def _values(final: FinalConfig, choice: _Choice) -> Iterator[tuple[str, Path, str]]:
    """Yield the location and text of each value that a choice limits."""
    for pattern in choice.paths:
        matches: Iterator[tuple[str, Path, object]]
        if choice.is_required:
            parent, _, key = pattern.rpartition(".")
            matches = ((title, (*path, key), get(item, key)) for title, path, item in _matches(final, parent))
        elif choice.of_keys:
            matches = ((title, path, path[-1]) for title, path, _ in _matches(final, f"{pattern}.*"))
        else:
            matches = _matches(final, pattern)
        for title, path, value in matches:
            last = value[-1] if isinstance(value, list) and value else value  # of a repeated flag
            yield title, path, show(last) if isinstance(last, bool) else "" if last is None else str(last)


def _matches(final: FinalConfig, pattern: str) -> Iterator[tuple[str, Path, object]]:
    kind, _, steps = pattern.rpartition(":")
    if steps.startswith("cluster.") and not final.node.is_controlplane:  # workers ignore these fields
        return iter(())
    return final.all_at(*steps.split("."), kinds=(kind or MAIN,))
