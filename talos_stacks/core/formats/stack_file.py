"""The keys and waivers in the stack files of earlier releases."""

from dataclasses import dataclass

NARROWED_CHECKS = {
    "host-name": ("hostname",),
    "machine-certificate": ("machine", "certSANs"),
    "kubelet-subnets": ("nodeIP", "validSubnets"),
    "etcd-subnets": ("etcd", "advertisedSubnets"),
}
"""Checks that earlier releases applied to more configs, with the end of their field's path.

Their waivers also accept that a stack key does not reach that field, and cause only a warning if they are unused."""


@dataclass(frozen=True)
class RenamedKey:
    """The path of an old key in a cluster, and the name that the key has now."""

    path: tuple[str | int, ...]
    successor: str


def convert_cluster(cluster: object) -> tuple[object, list[RenamedKey]]:
    """Return the raw topology with current key names, and the keys that were renamed.

    An entry that has both names is left as it is, so that validation rejects it.
    """
    if not isinstance(cluster, dict) or not isinstance(cluster.get("waivers"), list):
        return cluster, []
    waivers, renamed = [], []
    for index, waiver in enumerate(cluster["waivers"]):
        if isinstance(waiver, dict) and "rule" in waiver and "check" not in waiver:
            waiver = {"check" if key == "rule" else key: value for key, value in waiver.items()}
            renamed.append(RenamedKey(("waivers", index, "rule"), "check"))
        waivers.append(waiver)
    return {**cluster, "waivers": waivers}, renamed
