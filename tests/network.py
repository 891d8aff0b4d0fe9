"""Keep the test process off the network: the example stacks name addresses that may be a developer's real machines.

Whole stacks run in other processes, inside the lab's network namespace.
"""

import errno
import socket
import sys
from ipaddress import ip_address

import httpx


def allow_loopback_only():
    """Make every connection of this process to another host fail as unreachable."""
    sys.addaudithook(_reject_other_hosts)


def _reject_other_hosts(event, arguments):
    if event == "socket.connect" and arguments[0].family in (socket.AF_INET, socket.AF_INET6):
        host = arguments[1][0]
        if not _is_loopback(host):
            raise OSError(errno.ENETUNREACH, f"tests do not connect to {host}")
    if event == "socket.getaddrinfo" and _needs_nameserver(arguments[0]):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")


def _needs_nameserver(host):
    name = host.decode() if isinstance(host, bytes) else host or ""
    return "." in name and ":" not in name and not name.replace(".", "").isdigit()


def _is_loopback(host):
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def mock_http(monkeypatch, respond):
    """Answer the requests of every HTTP client with ``respond(request)``."""
    mock = httpx.MockTransport(respond)
    monkeypatch.setattr(httpx.AsyncHTTPTransport, "handle_async_request", mock.handle_async_request)
    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", mock.handle_request)
