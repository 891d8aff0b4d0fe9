"""Add what a Mac needs to the hints for a failed connection. On other systems, each hint stays as it is."""

import platform

GUIDE = "docs/how-to/install.md#macos"


def is_macos() -> bool:
    return platform.system() == "Darwin"


def with_local_network_hint(hint: str) -> str:
    """Name the permission without which macOS 15 answers a connection to the local network with "No route to host"."""
    if not is_macos():
        return hint
    return f"{hint}; on macOS, allow your terminal in System Settings > Privacy & Security > Local Network"
