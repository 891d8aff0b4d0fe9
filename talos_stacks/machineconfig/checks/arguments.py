"""Check that each component's version has the flags that a config names, and that health probes can reach it.

Sources of the probes: the static pods in controllers/k8s, and system/services/kubelet.go, of Talos 1.10 to 1.14.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from talos_stacks.findings import Finding, Path, did_you_mean, join_names, show
from talos_stacks.machineconfig.addresses import parse_address
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import MAIN
from talos_stacks.machinery.arguments import MANAGED_ARGUMENTS, managed_arguments, required_etcd_arguments
from talos_stacks.machinery.component_arguments import FLAG, Setting, Table, settings_of, table_of
from talos_stacks.machinery.contract import release_of
from talos_stacks.machinery.releases.compatibility import ETCD, FLANNEL, NEXT_TALOS
from talos_stacks.machinery.releases.versions import Contract, Version, image_version
from talos_stacks.machinery.values import get

_SECTIONS = {
    "kubelet": ("machine", "kubelet"),
    "kube-apiserver": ("cluster", "apiServer"),
    "kube-controller-manager": ("cluster", "controllerManager"),
    "kube-scheduler": ("cluster", "scheduler"),
    "kube-proxy": ("cluster", "proxy"),
    "etcd": ("cluster", "etcd"),
}
_FLANNEL = ("cluster", "network", "cni", "flannel", "extraArgs", "*")
_FLANNEL_FLAG = re.compile(r"--?([A-Za-z][^=]*)")
_LISTENERS = (
    ("kube-controller-manager", ("cluster", "controllerManager", "extraArgs"), "bind-address", "secure-port", 10257),
    ("kube-scheduler", ("cluster", "scheduler", "extraArgs"), "bind-address", "secure-port", 10259),
    ("kubelet", ("machine", "kubelet", "extraArgs"), "healthz-bind-address", "healthz-port", 10248),
    ("kubelet", ("machine", "kubelet", "extraConfig"), "healthzBindAddress", "healthzPort", 10248),
)
"""The component, the location and keys of its health endpoint's address and port, and the port that Talos probes."""
_API_PATHS = ("/livez", "/readyz")


@dataclass(frozen=True)
class _Use:
    """A setting, its location, and the version of its component."""

    setting: Setting
    title: str
    path: Path
    version: Version | Contract | None
    """None if the image's tag is not a version, or if an untested Talos version chooses the image."""

    @property
    def table(self) -> Table:
        return table_of(self.setting.component, self.setting.kind)

    @property
    def minor(self) -> Contract | None:
        return self.version.contract if isinstance(self.version, Version) else self.version


def check_known_arguments(final: FinalConfig) -> Iterator[Finding]:
    """Reject a flag, feature gate or admission plugin that a component's version lacks, or a gate that it locks."""
    for use, minor, problem, hint in _problems(final):
        if _is_certain(use):
            yield _finding(final, use, f"{use.setting.component} {minor} will not start: {problem}", hint)


def check_unverified_arguments(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a suspicious flag, feature gate or admission plugin if the component's release is not known."""
    for use, minor, problem, hint in _problems(final):
        if not _is_certain(use):
            component, talos = use.setting.component, final.talos
            unknown = "with this image" if _known_minor(final, component) else f"of Talos {talos}"
            subject = f"{component} {use.version or unknown}"
            message = f"{subject} may not start: {problem} in {use.table.releases[minor]}, the closest known release"
            yield _finding(final, use, message, f"if this release agrees, {hint}")


def check_etcd_image(final: FinalConfig) -> Iterator[Finding]:
    """Reject an etcd image that lacks the flags that the node's Talos version always passes."""
    path, talos = ("cluster", "etcd", "image"), final.talos
    version = image_version(final.find(*path) or "")
    if version and final.topology.installs(final.node) and (missing := missing_etcd_flags(talos, version.contract)):
        message = f"etcd {version} will not start: it lacks the flag {missing[0]}, which Talos {talos} passes"
        yield final.finding(message, f"remove the image, or use etcd {_default_minor(final, 'etcd')}", path=path)


def missing_etcd_flags(talos: Version, etcd: Contract) -> list[str]:
    required = required_etcd_arguments(release_of(str(talos)))
    return [name for name in required if table_of("etcd", FLAG).entry(name, etcd) is None]


def _finding(final: FinalConfig, use: _Use, message: str, hint: str) -> Finding:
    return final.finding(message, hint, title=use.title, path=use.path, value=use.setting.name)


def _is_certain(use: _Use) -> bool:
    """Return whether the table decides. A later patch release may have a backport from the next minor version."""
    if use.minor is None or use.minor not in use.table.releases:
        return False
    is_later = isinstance(use.version, Version) and use.version > use.table.releases[use.minor]
    following = Contract(use.minor.major, use.minor.minor + 1)
    return not (is_later and use.table.added_after(use.setting.name, use.minor) == following)


def _problems(final: FinalConfig) -> Iterator[tuple[_Use, Contract, str, str]]:
    """Yield each setting that the closest known version rejects, with that version, the problem and the hint."""
    for use in (*_component_uses(final), *_flannel_uses(final)):
        setting = use.setting
        minor = use.table.closest(use.minor or _default_minor(final, setting.component))
        subject = f"{setting.kind} {show(setting.name)}"
        if use.table.entry(setting.name, minor) is None:
            yield use, minor, f"unknown {subject}", _unknown_hint(setting, use.table, minor)
        elif setting.value == "":
            yield use, minor, f"the {subject} is neither true nor false", "set it to true or false"
        elif lock := setting.conflicting_lock(minor):
            yield use, minor, f"the {subject} is locked to {lock}", "remove it"


def _unknown_hint(setting: Setting, table: Table, minor: Contract) -> str:
    if removed := table.removed_in(setting.name, minor):
        return f"remove it, as {removed} dropped it; in a running cluster, do that in an update before the upgrade"
    if added := table.added_after(setting.name, minor):
        return f"remove it, or upgrade to {added}, which adds it"
    others = (name for name in _SECTIONS if setting.kind == FLAG and setting.name in table_of(name, FLAG).histories)
    if owners := join_names(others, conjunction="or"):
        return f"remove it, or move it to {owners}"
    return f"fix the name{did_you_mean(setting.name, table.names(minor))}"


def _default_minor(final: FinalConfig, component: str) -> Contract:
    """Return the version that a component has unless a patch sets its image."""
    by_talos = {"etcd": ETCD, "flannel": FLANNEL}.get(component)
    if by_talos is None:
        return final.topology.versions.kubernetes.contract
    return by_talos.get(final.talos.contract, max(by_talos.values()))


def _known_minor(final: FinalConfig, component: str) -> Contract | None:
    """Return the default version, or None if it comes with an untested Talos version."""
    is_untested = component in ("etcd", "flannel") and final.talos.contract == NEXT_TALOS
    return None if is_untested else _default_minor(final, component)


def _component_uses(final: FinalConfig) -> Iterator[_Use]:
    for component, section in _SECTIONS.items():
        if not is_enabled(final, component):
            continue
        image = final.find(*section, "image")
        version = image_version(image) if image else _known_minor(final, component)
        title, config_path, config = _config_file(final, component)
        for setting in settings_of(component, _unreported_arguments(final, section), config):
            if setting.flag:
                yield _Use(setting, *final.locate((*section, "extraArgs", setting.flag)), version)
            else:
                yield _Use(setting, title, (*config_path, "featureGates", setting.name), version)


def is_enabled(final: FinalConfig, component: str) -> bool:
    if component == "kubelet":
        return True
    if not final.node.is_controlplane:
        return False
    section = _SECTIONS[component]
    return not (final.find(*section, "disabled") or final.find("machine", "controlPlane", section[-1], "disabled"))


def _unreported_arguments(final: FinalConfig, section: tuple[str, str]) -> dict[str, object]:
    """Return a component's extraArgs, without those that the checks `argument` and `own-argument` reject."""
    arguments: dict[str, object] = final.find(*section, "extraArgs") or {}
    if not arguments or section[-1] not in MANAGED_ARGUMENTS:
        return arguments
    managed = managed_arguments(section[-1], release_of(str(final.talos)))
    return {name: value for name, value in arguments.items() if name not in managed and not name.startswith("-")}


def _config_file(final: FinalConfig, component: str) -> tuple[str, Path, object]:
    """Return the document, path and content of the component's config file, if that can have feature gates."""
    files = {
        "kubelet": final.all_at("machine", "kubelet", "extraConfig"),
        "kube-proxy": final.all_at("config", kinds=("KubeProxyConfig",)),
    }
    return next(files.get(component, iter(())), (MAIN, (), None))


def _flannel_uses(final: FinalConfig) -> Iterator[_Use]:
    for title, path, word in final.all_at(*_FLANNEL) if final.node.is_controlplane else ():
        if flag := _FLANNEL_FLAG.match(str(word)):
            yield _Use(Setting("flannel", FLAG, flag[1]), title, path, _known_minor(final, "flannel"))


def check_health_probes(final: FinalConfig) -> Iterator[Finding]:
    """Reject a setting that keeps Talos's health probe from a component, which then never becomes healthy."""
    for component, section, address_key, port_key, port in _LISTENERS:
        settings = final.find(*section) or {}
        address = parse_address(str(settings[address_key])) if address_key in settings else None
        problem = f"{component} will never be healthy: Talos probes it at localhost:{port}"
        if address and not (address.is_loopback or address.is_unspecified) and is_enabled(final, component):
            yield final.finding(problem, "use 0.0.0.0, or remove it", path=(*section, address_key))
        if str(settings.get(port_key, port)).strip("[']") != str(port) and is_enabled(final, component):
            yield final.finding(problem, "remove it", path=(*section, port_key))
    yield from _anonymous_probes(final)


def _anonymous_probes(final: FinalConfig) -> Iterator[Finding]:
    servers = final.configuration.of_kind("KubeAPIServerConfig") if final.node.is_controlplane else ()
    if not any(server.values.get("startupProbes") is not False for server in servers):
        return
    for title, path, anonymous in final.all_at("configuration", "anonymous", kinds=("KubeAuthenticationConfig",)):
        conditions = get(anonymous, "conditions")
        allowed = [get(item, "path") for item in conditions] if isinstance(conditions, list) else []
        closed = [name for name in _API_PATHS if not get(anonymous, "enabled") or (allowed and name not in allowed)]
        if closed:
            message = f"kube-apiserver will never be healthy: Talos probes {closed[0]} anonymously"
            hint = "enable it for /livez and /readyz, or set startupProbes: false in the KubeAPIServerConfig"
            yield final.finding(message, hint, title=title, path=path)
