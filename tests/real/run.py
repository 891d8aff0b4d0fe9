"""The context that every step gets."""

from collections import Counter
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path

from tests.real.availability import describe_outages, expect_one_down_at_most, probing
from tests.real.cluster import Cluster
from tests.real.project import Project
from tests.real.settings import Settings


@dataclass(frozen=True)
class Run:
    settings: Settings
    project: Project
    cluster: Cluster

    @property
    def snapshot(self) -> Path:
        return self.project.folder / "snapshot.db.age"

    async def with_probes(self, command: Awaitable[object], *, follow_ca: bool = False) -> str:
        """Run a command, and fail if two API servers were down at the same time."""
        async with probing(self.cluster, follow_ca=follow_ca) as results:
            await command
        for server, probes in results.items():
            for error, count in Counter(probes.failed).most_common():
                self.project.append_to_log(f"{count} probes of {server} failed: {error}\n")
        expect_one_down_at_most(results)
        return describe_outages(results)


Step = Callable[[Run], Awaitable[str]]


def name_steps(*steps: Step) -> dict[str, Step]:
    return {step.__name__.replace("_", "-"): step for step in steps}
