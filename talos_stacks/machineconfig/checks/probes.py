"""Check that Talos's health probes can reach each component. Their addresses are fixed, whatever the arguments say.

Sources: the static pods in controllers/k8s, and system/services/kubelet.go, of Talos 1.10 to 1.14.
"""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.arguments import is_enabled
from talos_stacks.machineconfig.checks.interfaces import parse_address
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.values import get

_LISTENERS = (
    ("kube-controller-manager", ("cluster", "controllerManager", "extraArgs"), "bind-address", "secure-port", 10257),
    ("kube-scheduler", ("cluster", "scheduler", "extraArgs"), "bind-address", "secure-port", 10259),
    ("kubelet", ("machine", "kubelet", "extraArgs"), "healthz-bind-address", "healthz-port", 10248),
    ("kubelet", ("machine", "kubelet", "extraConfig"), "healthzBindAddress", "healthzPort", 10248),
)
"""The component, the location and keys of its health endpoint's address and port, and the port that Talos probes."""
_API_PATHS = ("/livez", "/readyz")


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
