"""The next update reads what an update has recorded about its changes."""

import pytest

from talos_stacks.core import tokens
from talos_stacks.state import StateIndex
from talos_stacks.state.update_records import ChangeRecord
from tests.state.replacement import entry


@pytest.mark.parametrize(
    ("record", "keys"),
    [
        (ChangeRecord(), []),
        (ChangeRecord(is_complete=True), ["knowsEarlierValues"]),
        (ChangeRecord(kept={"time-server-nts": ["w1"]}), ["keptBehavior"]),
        (ChangeRecord(earlier={"cluster.id": ["a-digest"]}), ["earlierValues"]),
    ],
)
def test_record_is_read_as_it_was_stored(record, keys):
    outputs = record.outputs(lambda value: value)
    state = StateIndex([entry(tokens.CLUSTER), entry(tokens.CLUSTER, tokens.MACHINE_SECRETS, outputs=outputs)])
    assert ([*outputs], ChangeRecord.of(state)) == (keys, record)
