"""The kubeadm cluster to migrate, as described by the provided files and API objects."""

from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Location
from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.machinery.values import get
from talos_stacks.migration.kubeadm.configuration import Argument, ClusterConfiguration
from talos_stacks.migration.kubeadm.conversion_report import ConversionBuilder
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.static_pods import EffectiveSettings, effective_settings, other_pods, static_pods

_OTHER_DISTRIBUTIONS = {"+k3s": "k3s", "+rke2": "RKE2"}


class SourceCluster:
    """The provided objects, looked up by kind. Raises FindingsError without exactly one valid ClusterConfiguration."""

    def __init__(self, objects: Sequence[Object]) -> None:
        self._objects = objects
        matches = self.all("ClusterConfiguration")
        if not matches:
            self._reject_other_distributions()
        if len(matches) != 1:
            files = ", ".join(item.file for item in matches) or "none"
            message = f"exactly one ClusterConfiguration is needed, found: {files}"
            hint = "pass the ConfigMap kube-system/kubeadm-config, or --kubeconfig"
            raise FindingsError([Finding(Location(file="input"), message, hint)])
        self.configuration = ClusterConfiguration(matches[0])
        self.pods = static_pods(objects)
        self.other_pods = other_pods(objects)

    def _reject_other_distributions(self) -> None:
        """Raise FindingsError for a k3s or RKE2 cluster, whose kubelets have versions such as v1.33.5+k3s1."""
        for node in self.all("Node"):
            path = ("status", "nodeInfo", "kubeletVersion")
            version = str(get(node.value, *path))
            for suffix, name in _OTHER_DISTRIBUTIONS.items():
                if suffix in version:
                    message = f"{version} is {name}, which Talos nodes cannot join"
                    hint = (
                        "create a new cluster and move the workloads to it"
                        " (docs/how-to/migrate-from-kubeadm.md#k3s-and-rke2)"
                    )
                    raise FindingsError([Finding(node.location(*path), message, hint)])

    def all(self, kind: str) -> list[Object]:
        """Return all objects of a kind. Qualify an ambiguous kind with its API group: ``audit.k8s.io/Policy``."""
        group, _, name = kind.rpartition("/")
        matches = [item for item in self._objects if item.kind == name]
        if group:
            return [item for item in matches if str(item.value.get("apiVersion")).startswith(f"{group}/")]
        return matches

    def first(self, kind: str) -> Object | None:
        """Return the first object of a kind, or None if none was provided."""
        return next(iter(self.all(kind)), None)

    @property
    def cilium(self) -> CiliumSettings | None:
        """The settings in Cilium's ConfigMap, or None if that was not provided."""
        return CiliumSettings.first_in(item.value for item in self.all("ConfigMap"))

    def effective_settings(self, section: str, out: ConversionBuilder) -> EffectiveSettings:
        return effective_settings(section, self.configuration, self.pods, out)

    def arguments(self, section: str) -> Mapping[str, tuple[Argument, ...]]:
        """Return the flags of a component that differ from kubeadm's defaults."""
        return self.effective_settings(section, ConversionBuilder({})).arguments

    def document(self, kind: str, argument: Argument, name: str, out: ConversionBuilder) -> Mapping[str, Any] | None:
        """Return the content of the file that a flag refers to. Reject the flag if that file was not provided."""
        document = self.first(kind)
        if document is None:
            message = f"refers to a file of kind {kind.rpartition('/')[2]}, which was not provided"
            hint = "pass that file too" + (", or waive this to drop it" if name else "")
            out.reject(argument.location, argument.value, message, hint, name)
        return document.value if document else None
