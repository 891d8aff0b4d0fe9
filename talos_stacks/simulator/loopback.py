"""The one interface of a sealed network, set up with the kernel's own calls (netlink and ioctl)."""

import contextlib
import os
import socket
import struct
from pathlib import Path

SIOCGIFFLAGS, SIOCSIFFLAGS, IFF_UP = 0x8913, 0x8914, 0x1
RTM_NEWROUTE, NLM_F_CREATE_WITH_ACK = 24, 0x1 | 0x4 | 0x400
RT_TABLE_LOCAL, RTPROT_STATIC, RT_SCOPE_HOST, RTN_LOCAL, RTA_OIF = 255, 4, 254, 2, 4

NONLOCAL_BIND = Path("/proc/sys/net/ipv6/ip_nonlocal_bind")
"""Without it a route is not enough to listen at an address of IPv6."""


def answers(address: str, port: int = 0) -> bool:
    """Tell whether something here can listen at ``address``, at this port or at any."""
    try:
        with listener(address, port):
            return True
    except OSError:
        return False


def listener(address: str, port: int) -> socket.socket:
    """Listen at an address of either family of IP; raises OSError where that is not possible."""
    return socket.create_server((address, port), family=socket.AF_INET6 if ":" in address else socket.AF_INET)


def up() -> None:
    """Bring ``lo`` up."""
    import fcntl  # not on Windows

    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        answer = fcntl.ioctl(control, SIOCGIFFLAGS, struct.pack("16sh14x", b"lo", 0))
        flags = struct.unpack("16sh14x", answer)[1]
        fcntl.ioctl(control, SIOCSIFFLAGS, struct.pack("16sh14x", b"lo", flags | IFF_UP))


def every_address_is_local() -> None:
    """Let any address be listened on and reached; none of IPv6 where the kernel or a container has none."""
    _all_local(socket.AF_INET)
    with contextlib.suppress(OSError):
        NONLOCAL_BIND.write_text("1")
        _all_local(socket.AF_INET6)


def _all_local(family: int) -> None:
    """Do what ``ip route add local 0.0.0.0/0 dev lo`` does, or ``::/0``."""
    route = struct.pack("8BI", family, 0, 0, 0, RT_TABLE_LOCAL, RTPROT_STATIC, RT_SCOPE_HOST, RTN_LOCAL, 0)
    body = route + struct.pack("HHI", 8, RTA_OIF, socket.if_nametoindex("lo"))
    header = struct.pack("IHHII", 16 + len(body), RTM_NEWROUTE, NLM_F_CREATE_WITH_ACK, 1, 0)
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 0) as netlink:
        netlink.send(header + body)
        (code,) = struct.unpack("i", netlink.recv(4096)[16:20])
    if code:
        raise OSError(-code, os.strerror(-code), "route")
