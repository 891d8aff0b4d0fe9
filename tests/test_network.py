"""The test process reaches the loopback only."""

import socket
import sys

import pytest


def test_connection_to_another_host_is_rejected():
    with socket.socket() as connection:
        sys.audit("socket.connect", connection, ("127.0.0.1", 50000))
        with pytest.raises(OSError, match="tests do not connect"):
            sys.audit("socket.connect", connection, ("192.0.2.1", 50000))
