"""Flags, feature gates, admission plugins and API resources that Kubernetes versions have removed."""

from collections.abc import Mapping

from talos_stacks.machinery.component_arguments import GATE, table_of
from talos_stacks.machinery.releases.versions import Contract

_FIRST_TABLE = Contract(1, 29)
# The generated tables start with 1.29. Source: pkg/features/kube_features.go of k8s.io/kubernetes and k8s.io/apiserver.
_GATES_BEFORE_TABLES = """
    CSIMigrationvSphere CronJobTimeZone DownwardAPIHugePages GRPCContainerProbe JobMutableNodeSchedulingDirectives
    JobTrackingWithFinalizers LegacyServiceAccountTokenNoAutoGeneration MultiCIDRRangeAllocator OpenAPIV3
    ProbeTerminationGracePeriod RetroactiveDefaultStorageClass SeccompDefault TopologyManager"""
_RESOURCES: Mapping[int, tuple[str, ...]] = {
    29: ("networking.k8s.io/v1alpha1/clustercidrs",),
    32: ("resource.k8s.io/v1alpha3/podschedulingcontexts",),
    37: ("scheduling.k8s.io/v1alpha2/podgroups", "scheduling.k8s.io/v1alpha2/workloads"),
}


def removed_in(component: str, kind: str, name: str, target: Contract) -> Contract | None:
    """Return the version, up to ``target``, that removed a `flag`, `feature gate` or `admission plugin`."""
    if kind == GATE and name in _GATES_BEFORE_TABLES.split() and target >= _FIRST_TABLE:
        return _FIRST_TABLE
    return table_of(component, kind).removed_in(name, target)


def resources_removed_by(target: Contract) -> tuple[str, ...]:
    """Return the resources, as GROUP/VERSION/PLURAL, that the previous minor version stores and this one drops."""
    return _RESOURCES.get(target.minor, ())
