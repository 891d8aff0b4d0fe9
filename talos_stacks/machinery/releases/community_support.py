"""Whether a Talos minor version has community support, which ends with the release of the next one."""

from datetime import date, timedelta
from enum import StrEnum

from talos_stacks.machinery.releases.compatibility import RELEASE_DATES
from talos_stacks.machinery.releases.versions import Contract

RELEASE_INTERVAL = timedelta(days=150)
"""Longer than the time between any two minor versions in ``RELEASE_DATES``."""


class CommunitySupport(StrEnum):
    """The state of a minor version's support. Only an end that this release of talos-stacks knows of is certain."""

    ACTIVE = "active"
    PROBABLY_ENDED = "probably-ended"
    ENDED = "ended"


def community_support(talos: Contract, today: date) -> CommunitySupport:
    """Return the state on a day. Minor versions after the newest known one are assumed to follow regularly."""
    latest = max(RELEASE_DATES)
    if talos < latest:
        return CommunitySupport.ENDED
    intervals = talos.minor - latest.minor + 1
    if today > RELEASE_DATES[latest] + intervals * RELEASE_INTERVAL:
        return CommunitySupport.PROBABLY_ENDED
    return CommunitySupport.ACTIVE
