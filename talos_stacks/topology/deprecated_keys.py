"""Stack file keys of earlier releases. They are read as their successors, with a warning."""

from talos_stacks.findings import NOTHING, Finding


def rename_deprecated_keys(cluster: object) -> tuple[object, list[Finding]]:
    """Return the raw topology with current key names, and a warning for each deprecated key.

    An entry that has both names is left as it is, so that validation rejects it.
    """
    if not isinstance(cluster, dict) or not isinstance(cluster.get("waivers"), list):
        return cluster, []
    waivers, warnings = [], []
    for index, waiver in enumerate(cluster["waivers"]):
        if isinstance(waiver, dict) and "rule" in waiver and "check" not in waiver:
            waiver = {"check" if key == "rule" else key: value for key, value in waiver.items()}
            warnings.append(Finding.at(("waivers", index, "rule"), NOTHING, "is deprecated", 'rename it to "check"'))
        waivers.append(waiver)
    return {**cluster, "waivers": waivers}, warnings
