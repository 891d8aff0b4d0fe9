"""Limit the automatic snapshots in a stack's default folder. No other file is ever deleted."""

from collections.abc import Iterable

from talos_stacks.lifecycle.snapshots.names import AUTOMATIC, time_in

_KEPT = 5


def expired_snapshots(cluster: str, names: Iterable[str]) -> list[str]:
    """Return all automatic snapshots but the newest ones, and the first one of each of the latest days that have any.

    The first of a day is kept so that the repetitions of a failing update cannot displace the snapshot before it.
    """
    times = {name: time for name in sorted(names) if (time := time_in(name, cluster, AUTOMATIC))}
    first_of_day = {time.date(): name for name, time in reversed(times.items())}
    kept = {*list(times)[-_KEPT:], *(first_of_day[day] for day in sorted(first_of_day)[-_KEPT:])}
    return [name for name in times if name not in kept]
