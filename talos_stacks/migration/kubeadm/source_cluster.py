"""A kubeadm cluster as far as it was handed in."""

from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.findings import Finding, FindingsError, Place
from talos_stacks.migration.kubeadm.configuration import Argument, ClusterConfiguration
from talos_stacks.migration.kubeadm.conversion_report import Transcript
from talos_stacks.migration.kubeadm.effective_args import Running, running
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.static_pods import other_pods, static_pods


class Existing:
    """Everything that was read, by what it is. Raises FindingsError where there is no ClusterConfiguration to go by."""

    def __init__(self, objects: Sequence[Object]) -> None:
        """Sort out what was read."""
        self._objects = objects
        found = self.all("ClusterConfiguration")
        if len(found) != 1:
            files = ", ".join(each.file for each in found) or "none"
            message = f"one ClusterConfiguration is needed; there is: {files}"
            cure = "give the ConfigMap kubeadm-config of kube-system, or --kubeconfig"
            raise FindingsError([Finding(Place(file="input"), message, cure)])
        self.configuration = ClusterConfiguration(found[0])
        self.pods = static_pods(objects)
        self.other_pods = other_pods(objects)

    def all(self, kind: str) -> list[Object]:
        """Return everything of a kind; ``audit.k8s.io/Policy`` is one of a group that other groups have too."""
        group, _, name = kind.rpartition("/")
        found = [each for each in self._objects if each.kind == name]
        return [each for each in found if str(each.value.get("apiVersion")).startswith(f"{group}/")] if group else found

    def one(self, kind: str) -> Object | None:
        """Return the first of a kind; None where it was not handed in."""
        return next(iter(self.all(kind)), None)

    def running(self, section: str, out: Transcript) -> Running:
        """Return how a component runs."""
        return running(section, self.configuration, self.pods, out)

    def document(self, kind: str, argument: Argument, name: str, out: Transcript) -> Mapping[str, Any] | None:
        """Return what is in the file that an argument names; refuse the argument where that was not handed in."""
        found = self.one(kind)
        if found is None:
            cure = "give that file too" + (", or waive it to leave it out" if name else "")
            out.refuse(
                argument.place,
                argument.value,
                f"is a file with a {kind.rpartition('/')[2]}, which is not there",
                cure,
                name,
            )
        return found.value if found else None
