"""An autouse fixture for the modules whose programs must not open a connection."""

import socket

import pytest


@pytest.fixture(autouse=True)
def no_network(monkeypatch):
    """Block and record each attempt, because the program turns some failures into warnings."""
    attempts = []

    def block(*arguments, **_):
        attempts.append(arguments)
        raise OSError("blocked by the test")

    monkeypatch.setattr(socket.socket, "connect", block)
    monkeypatch.setattr(socket, "getaddrinfo", block)
    yield
    assert attempts == []
