import time
from dataclasses import replace

import pytest

from talos_stacks.clients.talos import Client


@pytest.fixture
def dated(memory, monkeypatch):
    """``dated(kind, age)`` lets the resources of a type have changed ``age`` seconds ago. Version 1 is the creation."""
    changes, list_resources = {}, Client.resources

    async def resources(client, namespace, kind):
        listed = await list_resources(client, namespace, kind)
        return {name: replace(item, **changes.get(kind.partition(".")[0], {})) for name, item in listed.items()}

    def set_date(kind, age, version="2"):
        changes[kind] = {"version": version, "changed": time.time() - age}

    monkeypatch.setattr(Client, "resources", resources)
    return set_date
