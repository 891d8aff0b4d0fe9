"""Configure the loopback interface of an isolated network namespace, using netlink and ioctl."""

import contextlib
import fcntl
import os
import socket
import struct
from collections.abc import Iterator
from pathlib import Path

SIOCGIFFLAGS, SIOCSIFFLAGS, IFF_UP = 0x8913, 0x8914, 0x1
RTM_NEWROUTE, RTM_DELROUTE, NLM_F_REQUEST_WITH_ACK, NLM_F_CREATE = 24, 25, 0x1 | 0x4, 0x400
RTN_UNREACHABLE = 7
RT_TABLE_LOCAL, RTPROT_STATIC, RT_SCOPE_HOST, RTN_LOCAL, RTA_DST, RTA_OIF = 255, 4, 254, 2, 1, 4

NONLOCAL_BIND = Path("/proc/sys/net/ipv6/ip_nonlocal_bind")
"""Binding an IPv6 address needs this setting in addition to the local route."""


def can_listen(address: str, port: int = 0) -> bool:
    """Return whether this host can listen on ``address``, on ``port`` or on any port."""
    try:
        with create_listener(address, port):
            return True
    except OSError:
        return False


def create_listener(address: str, port: int) -> socket.socket:
    """Listen on an IPv4 or IPv6 address. Raises OSError if that fails."""
    return socket.create_server((address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET)


def up() -> None:
    """Bring ``lo`` up."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        result = fcntl.ioctl(control, SIOCGIFFLAGS, struct.pack("16sh14x", b"lo", 0))
        flags = struct.unpack("16sh14x", result)[1]
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sh14x", b"lo", flags | IFF_UP))


def make_all_addresses_local() -> None:
    """Make every IP address local, so that it can be bound and reached. IPv6 is skipped where it is unavailable."""
    _add_local_route(socket.AF_INET)
    with contextlib.suppress(OSError):
        NONLOCAL_BIND.write_text("1")
        _add_local_route(socket.AF_INET6)


def make_address_local(address: str) -> None:
    """Make one IP address local."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    if family == socket.AF_INET6:
        NONLOCAL_BIND.write_text("1")
    _add_local_route(family, socket.inet_pton(family, address))


@contextlib.contextmanager
def without_route(address: str) -> Iterator[None]:
    """Let connections to an IP address fail with "no route to host" during the block. It cannot be bound meanwhile."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    packed = socket.inet_pton(family, address)
    route = struct.pack("8BI", family, 8 * len(packed), 0, 0, RT_TABLE_LOCAL, RTPROT_STATIC, 0, RTN_UNREACHABLE, 0)
    body = route + struct.pack("HH", 4 + len(packed), RTA_DST) + packed
    _send_to_kernel(RTM_NEWROUTE, NLM_F_CREATE, body)
    try:
        yield
    finally:
        _send_to_kernel(RTM_DELROUTE, 0, body)


def _add_local_route(family: int, address: bytes = b"") -> None:
    """Do the equivalent of ``ip route add local ADDRESS dev lo``, by default for all addresses."""
    route = struct.pack(
        "8BI", family, 8 * len(address), 0, 0, RT_TABLE_LOCAL, RTPROT_STATIC, RT_SCOPE_HOST, RTN_LOCAL, 0
    )
    body = route + struct.pack("HHI", 8, RTA_OIF, socket.if_nametoindex("lo"))
    if address:
        body += struct.pack("HH", 4 + len(address), RTA_DST) + address
    _send_to_kernel(RTM_NEWROUTE, NLM_F_CREATE, body)


def _send_to_kernel(kind: int, flags: int, body: bytes) -> None:
    header = struct.pack("IHHII", 16 + len(body), kind, NLM_F_REQUEST_WITH_ACK | flags, 1, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0) as netlink:
        netlink.send(header + body)
        (code,) = struct.unpack("i", netlink.recv(4096)[16:20])
    if code:
        raise OSError(-code, os.strerror(-code), "route")
