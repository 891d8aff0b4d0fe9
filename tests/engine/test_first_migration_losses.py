"""What the first update of a migration says about lost pods and volumes, before the state has any secrets."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest

from talos_stacks.core.errors import CliError
from talos_stacks.engine.cluster import outages
from talos_stacks.topology import load
from tests.topology.stacks import valid


@pytest.mark.parametrize("has_secrets", [True, False])
def test_losses_are_read_with_the_secrets_that_the_update_imports(monkeypatch, has_secrets):
    imported = Mock(candidate_credentials=())
    state = Mock(decrypt_if_possible=lambda: None, decrypt=Mock(side_effect=CliError("run `talos-stacks up` first")))
    monkeypatch.setattr(outages, "load_topology", lambda _: load(valid("kubeadm")))
    monkeypatch.setattr(outages, "read_imported_secrets", Mock(side_effect=[imported if has_secrets else CliError("")]))
    monkeypatch.setattr(outages, "reaching_nodes", lambda *_: nullcontext())
    monkeypatch.setattr(outages, "loss_lines", lambda context, *_: [context.credentials])
    lines = outages.stack_loss_lines(Mock(), state, ["master-1"], erased=["master-1"], old_addresses={})
    assert lines == ([imported.credentials] if has_secrets else [])
