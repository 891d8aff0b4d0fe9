"""An upgrade of more workers than the engine is given at once."""

from ipaddress import ip_address

import pytest

from tests.e2e.support.rehearsal import Rehearsal

pytestmark = pytest.mark.stack


@pytest.mark.parametrize("options", [(), pytest.param(("--continue-on-error",), marks=pytest.mark.exhaustive)])
def test_a_failure_ends_the_run_for_those_that_queue_and_configurations_follow_their_upgrades(
    rehearsal: Rehearsal, options: tuple[str, ...]
) -> None:
    plane, *_, worker = rehearsal.topology["nodes"]
    workers = {f"worker-{number}": str(ip_address(worker["address"]) + number) for number in range(5)}
    rehearsal.topology["nodes"] = [plane, *(worker | {"name": name, "address": at} for name, at in workers.items())]
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()
    before = len(rehearsal.journal())
    rehearsal.topology["versions"]["talos"] = "v1.13.10"
    rehearsal.save()
    for name in workers:
        rehearsal.fault(name, "installer-fails")
    said = rehearsal.up(*options, fails=True)
    assert "the installer ended with exit code" in said and "Traceback" not in said, said

    for name in workers:
        rehearsal.clear(name, "installer-fails")
    rehearsal.up("--parallel", "1")
    events = [entry["event"] for entry in rehearsal.journal()[before:] if entry["machine"] in workers]
    steps = [event for event in events if event in ("installed", "configuration")]
    assert steps.count("installed") == steps.count("configuration") == len(workers)
    assert steps.index("configuration") <= 2
    assert rehearsal.journal("violation") == []
