"""The community support of the oldest Talos version that the nodes run."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date

from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.node_status import NodeReport
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, CommunitySupport, community_support
from talos_stacks.machinery.releases.versions import Contract, parse_tag

_GUIDE = "docs/reference/versions.md#community-support"


@dataclass(frozen=True)
class TalosSupport:
    """The state, which is None if no node reports its version, and a note unless the support is active."""

    state: CommunitySupport | None = None
    notes: tuple[str, ...] = ()

    @classmethod
    def of(cls, reports: Mapping[str, NodeReport], today: date) -> "TalosSupport":
        """Evaluate what the nodes report. A node in maintenance mode runs its boot medium, and does not count."""
        nodes: dict[Contract, list[str]] = {}
        for name, report in reports.items():
            version = parse_tag(report.version or "")
            if version and not report.maintenance:
                nodes.setdefault(version.contract, []).append(name)
        if not nodes:
            return cls()
        oldest = min(nodes)
        state = community_support(oldest, today)
        if state is CommunitySupport.ACTIVE:
            return cls(state)
        subject = f"Talos {oldest}"
        if len(nodes) > 1:
            subject += f" (on {join_names(nodes[oldest], limit=3)})"
        following = Contract(oldest.major, oldest.minor + 1)
        if state is CommunitySupport.ENDED and following > NEWEST_TALOS:
            note = (
                f"{subject} is out of community support, and this version of talos-stacks runs {following} only"
                f" untested ({_GUIDE})"
            )
        elif state is CommunitySupport.ENDED:
            note = f"{subject} is out of community support; upgrade to {following} ({_GUIDE})"
        else:
            note = (
                f"{subject} is probably out of community support, because {following} should be released by now;"
                f" update talos-stacks, and then upgrade Talos ({_GUIDE})"
            )
        return cls(state, (note,))
