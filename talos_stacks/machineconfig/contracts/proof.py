"""Compare what each node's config means under two contracts."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from talos_stacks.core.trees import is_within
from talos_stacks.machineconfig.contracts.defaults import NEW_DEFAULTS, NewDefault
from talos_stacks.machineconfig.contracts.meaning import Meaning, meaning
from talos_stacks.machineconfig.diff import Change, compare
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, kind_of, without_indexes
from talos_stacks.machineconfig.plan import Plan

_IDENTITY = """HostnameConfig KubeClusterConfig DiscoveryIdentityConfig KubeAPIServerCAConfig KubeAggregatorCAConfig
    KubeServiceAccountConfig:issuer KubeEtcdEncryptionConfig KubeAPIServerConfig:certExtraSANs
    KubeNetworkConfig:dnsDomain KubeNetworkConfig:podSubnets KubeNetworkConfig:serviceSubnets
    machine.type machine.token machine.ca machine.acceptedCAs machine.certSANs cluster.token cluster.etcd.ca"""
"""The names, keys and certificates of a node and its cluster."""


@dataclass(frozen=True)
class Difference:
    """A value whose meaning differs on some nodes. ``change`` has the values of the first one."""

    change: Change
    nodes: list[str] = field(default_factory=list)

    @property
    def path(self) -> str:
        """The document and the key, as the report shows them and ``--accept`` takes them."""
        return str(self.change.location)

    @property
    def default(self) -> NewDefault | None:
        """The contract's new default that explains the difference, if any."""
        return next((item for item in NEW_DEFAULTS if any(map(self._matches, item.paths))), None)

    @property
    def is_identity(self) -> bool:
        """Whether a name, a key or a certificate differs. Nobody can accept that."""
        return self.default is None and any(map(self._matches, _IDENTITY.split()))

    def _matches(self, pattern: str) -> bool:
        """Return whether the value is within ``FIELD``, ``DOCUMENT`` or ``DOCUMENT:KEY``."""
        document, _, keys = pattern.partition(":")
        if "." in document:
            document, keys = MAIN, document
        if document not in (self.change.document, kind_of(self.change.document)):
            return False
        return not keys or is_within(without_indexes(self.change.path), tuple(keys.split(".")))

    def is_within(self, path: str) -> bool:
        """Return whether the value is at or below a path that the user typed, or in a document with that title."""
        return self.path == path or self.path.startswith(tuple(path + separator for separator in ".:["))


def meanings_of(plan: Plan) -> dict[str, Meaning]:
    """Return the meaning of each config that can be built, by node name."""
    nodes = (node for node in plan.topology.nodes if node.name in plan.patches)
    finals = (build_shared_config(plan.topology, node, plan.patches[node.name]) for node in nodes)
    return {final.node.name: meaning(final.documents) for final in finals if isinstance(final, FinalConfig)}


def find_differences(old: Mapping[str, Meaning], new: Mapping[str, Meaning]) -> list[Difference]:
    """Return each value that differs, with its nodes. Every node of ``new`` must be in ``old``."""
    found: dict[tuple[ConfigPath, str], Difference] = {}
    for name in new:
        for change in compare(old[name], new[name]):
            if change.reordered and not change.path:
                continue  # the meaning has the order of documents as a value, where it matters
            if change.location.setting == ("cluster", "clusterName") and change.kind == "added":
                continue  # a worker's fields may omit the name, and the document requires it
            found.setdefault((change.location, change.kind), Difference(change)).nodes.append(name)
    return [*found.values()]
