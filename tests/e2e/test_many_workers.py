"""An upgrade of more workers than Pulumi is handed at once."""

from ipaddress import ip_address

import pytest

from tests.e2e.support.rehearsal import Rehearsal
from tests.versions import NEXT_TALOS_PATCH

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


@pytest.mark.parametrize("options", [(), ("--continue-on-error",)])
def test_failure_stops_queued_workers_and_configs_follow_their_upgrades(
    rehearsal: Rehearsal, options: tuple[str, ...]
) -> None:
    control_plane, *_, worker = rehearsal.topology["nodes"]
    workers = {f"worker-{number}": str(ip_address(worker["address"]) + number) for number in range(5)}
    rehearsal.topology["nodes"] = [
        control_plane,
        *(worker | {"name": name, "address": address} for name, address in workers.items()),
    ]
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()
    since = len(rehearsal.journal())
    rehearsal.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    rehearsal.save()
    for name in workers:
        rehearsal.fault(name, "installer-fails")
    output = rehearsal.up(*options, fails=True)
    assert "the installer failed with exit code" in output and "Traceback" not in output, output

    for name in workers:
        rehearsal.clear(name, "installer-fails")
    rehearsal.up("--parallel", "1")
    events = [entry["event"] for entry in rehearsal.journal()[since:] if entry["machine"] in workers]
    steps = [event for event in events if event in ("installed", "configuration")]
    assert steps.count("installed") == steps.count("configuration") == len(workers)
    assert steps.index("configuration") <= 2
    assert rehearsal.journal("violation") == []
