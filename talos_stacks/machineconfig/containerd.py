"""The settings that version 4 of containerd's config has moved from its top level to plugins.

Source: the release notes of Talos v1.15.0. containerd ignores them in their old place, and only logs that.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from talos_stacks.machinery.values import get

_SERVER = "io.containerd.server.v1"
_SOCKET_KEYS = ("address", "uid", "gid")
_TCP_KEYS = ("address", "tls_ca", "tls_cert", "tls_key", "tls_common_name")
_NEW_PLACES = {
    ("metrics", "address"): (f"{_SERVER}.metrics", "address"),
    ("metrics", "grpc_histogram"): ("io.containerd.metrics.v1.grpc-prometheus", "grpc_histogram"),
    **{(section, key): (f"{_SERVER}.{section}", key) for section in ("grpc", "ttrpc", "debug") for key in _SOCKET_KEYS},
    **{("grpc", key): (f"{_SERVER}.grpc", key) for key in ("max_recv_message_size", "max_send_message_size")},
    **{("grpc", f"tcp_{key}"): (f"{_SERVER}.grpc-tcp", key) for key in _TCP_KEYS},
}


def ignored_server_settings(
    settings: Mapping[str, Any], all_settings: Sequence[Mapping[str, Any]]
) -> Iterator[tuple[str, tuple[str, str]]]:
    """Yield each old key in one part of the config, with its new plugin and key, unless a part sets that too."""
    if any(part.get("version") in (1, 2, 3) for part in all_settings):
        return  # containerd converts the merged file
    for old, new in _NEW_PLACES.items():
        if get(settings, *old) is not None and all(get(part, "plugins", *new) is None for part in all_settings):
            yield ".".join(old), new
