"""Check the settings of a node that work only if the control plane nodes support them.

Sources: the readiness checker of KubePrism, and the client of trustd, in Talos v1.15.0.
"""

from collections.abc import Iterator, Sequence

from talos_stacks.findings import Finding, join_names
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.releases.talos_features import marks_trustd_certificates
from talos_stacks.machinery.values import get
from talos_stacks.topology.contract_raise import declinable_defaults

_DEFAULT = "kubeprism-readiness"
"""The entry of ``versions.withoutDefaults`` that turns KubePrism's readiness check off."""
_READINESS_PATH = "/readyz"
_TRUSTD_CHECK = ("machine", "features", "trustdCheckExtKeyUsage")


def has_readiness_check(config: Configuration) -> bool:
    """Return whether a node's KubePrism uses only the API servers that answer an anonymous request for /readyz."""
    return any(document.values.get("readinessCheck") for document in config.of_kind("KubePrismConfig"))


def can_answer_readiness_check(config: Configuration) -> bool:
    """Return whether the API server of a control plane node accepts an anonymous request for /readyz."""
    if not config.of_kind("KubeAPIServerConfig"):  # Talos then passes --anonymous-auth=false by default
        return str(config.find("cluster", "apiServer", "extraArgs", "anonymous-auth")).lower() == "true"
    documents = config.of_kind("KubeAuthenticationConfig")
    anonymous = get(documents[0].values, "configuration", "anonymous") if documents else None
    if anonymous is None:  # the default of Kubernetes allows all paths
        return True
    conditions = get(anonymous, "conditions")
    paths = [get(condition, "path") for condition in conditions] if isinstance(conditions, list) else []
    return bool(get(anonymous, "enabled")) and (not paths or _READINESS_PATH in paths)


def check_kubeprism_readiness(finals: Sequence[FinalConfig]) -> Iterator[Finding]:
    """Reject KubePrism's readiness check if an API server rejects anonymous requests for /readyz."""
    control_planes = (final for final in finals if final.node.is_controlplane)
    closed = [final.node.name for final in control_planes if not can_answer_readiness_check(final.configuration)]
    if not closed:
        return
    message = (
        f"KubePrism would never use the API server of {join_names(closed, limit=3)}:"
        f" its readiness check needs anonymous access to {_READINESS_PATH}"
    )
    versions = finals[0].topology.versions
    is_default = _DEFAULT in declinable_defaults(versions.contract) and _DEFAULT not in versions.without_defaults
    fix = f"add {_DEFAULT} to versions.withoutDefaults" if is_default else "remove readinessCheck"
    hint = f"{fix}, or allow that access (docs/how-to/raise-contract.md#new-defaults)"
    for final in finals:
        if has_readiness_check(final.configuration):
            yield final.finding(message, hint, title="KubePrismConfig", path=("readinessCheck",))


def check_trustd_key_usage(final: FinalConfig) -> Iterator[Finding]:
    """Reject trustdCheckExtKeyUsage on a worker while a control plane node runs a Talos version before 1.15."""
    if final.node.is_controlplane or not final.find(*_TRUSTD_CHECK):
        return
    topology = final.topology
    if older := [
        node.name for node in topology.controlplanes if not marks_trustd_certificates(topology.talos_of(node))
    ]:
        message = f"the worker would reject trustd on {join_names(older, limit=3)}, and get no Talos API certificate"
        hint = f"remove trustdCheckExtKeyUsage until those nodes run Talos {marks_trustd_certificates.contract}"
        yield final.finding(message, hint, path=_TRUSTD_CHECK)
