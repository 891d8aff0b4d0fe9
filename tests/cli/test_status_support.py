"""What `talos-stacks status` says about the community support of the Talos that the nodes run."""

from datetime import date, timedelta

from talos_stacks.engine.status.evaluate import TalosSupport
from talos_stacks.lifecycle.health.cluster import NodeReport
from talos_stacks.machinery.releases.compatibility import NEXT_TALOS, RELEASE_DATES

LATEST = max(RELEASE_DATES)
TODAY = RELEASE_DATES[LATEST] + timedelta(days=60)
CURRENT = NodeReport(version=f"{LATEST}.0")


def test_current_version_has_no_note() -> None:
    support = TalosSupport.of({"cp1": CURRENT}, TODAY)
    assert (support.state, support.notes) == ("active", ())


def test_oldest_version_counts_and_its_nodes_are_named() -> None:
    support = TalosSupport.of({"cp1": CURRENT, "w1": NodeReport(version="v1.12.4-board2")}, TODAY)
    assert support.state == "ended"
    assert support.notes[0].startswith("Talos v1.12 (on w1) is out of community support; upgrade to v1.13 ")


def test_upgrade_to_an_untested_version_is_not_advised(monkeypatch) -> None:
    monkeypatch.setitem(RELEASE_DATES, NEXT_TALOS, TODAY)
    support = TalosSupport.of({"cp1": CURRENT}, TODAY)
    assert support.state == "ended"
    assert f"runs {NEXT_TALOS} only untested" in support.notes[0] and "upgrade" not in support.notes[0]


def test_old_talos_stacks_admits_that_it_cannot_know() -> None:
    support = TalosSupport.of({"cp1": CURRENT}, date(2036, 1, 1))
    assert support.state == "probably-ended" and "update talos-stacks" in support.notes[0]


def test_unreachable_nodes_and_boot_media_do_not_count() -> None:
    reports = {"w1": NodeReport("no connection"), "w2": NodeReport(version="v1.12.4", maintenance=True)}
    assert TalosSupport.of(reports, TODAY) == TalosSupport(None, ())
