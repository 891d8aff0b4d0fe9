"""Reject the commands of talosctl that would leave a credential or etcd's data in an unprotected file."""

import posixpath
from collections.abc import Sequence
from pathlib import PurePosixPath

from talos_stacks.core.errors import CliError
from talos_stacks.engine.wrappers.talosctl_arguments import HELP_FLAGS, split_arguments

_ACCESS = "`talos-stacks access --role os:admin --out talosconfig`"
_SNAPSHOT = "`talos-stacks etcd snapshot`"
_ETCD_DATA = ("/var/lib/etcd", "/var/lib/etcd.snapshot")
_CREDENTIALS = ("/system/secrets", "/system/state", "/etc/kubernetes", "/var/lib/kubelet/pki")


def reject_unprotected_files(words: Sequence[str]) -> None:
    """Raise CliError that names the command of talos-stacks to use instead."""
    operands, flags = split_arguments(words)
    if not HELP_FLAGS.isdisjoint(flags):
        return
    match operands:
        case ["kubeconfig", *_]:
            raise CliError(
                "talosctl kubeconfig would store a credential; run `talos-stacks kubectl` instead, or add the cluster"
                " to your kubeconfig with `talos-stacks kubeconfig`"
            )
        case ["config", "new", *_]:
            raise CliError(f"talosctl config new would store a credential that is not logged; run {_ACCESS} instead")
        case ["config", action, *_] if action not in ("info", "contexts", "get-contexts"):
            raise CliError(
                f"talosctl config {action} would have no effect, because the talosconfig ends with this command;"
                f" for one that lasts, run {_ACCESS}"
            )
        case ["etcd", "snapshot", *_]:
            raise CliError(f"talosctl etcd snapshot would store etcd's data unencrypted; run {_SNAPSHOT} instead")
        case ["rotate-ca", *_]:
            raise CliError(
                "talosctl rotate-ca would store a credential, and the Pulumi state would lack the new CA; run"
                " `talos-stacks rotate-ca talos` or `talos-stacks rotate-ca kubernetes` instead"
            )
        case ["support", *_]:
            raise CliError(
                "talosctl support would store logs and pods without removing their secrets; run"
                " `talos-stacks support` instead"
            )
        case ["copy" | "cp", source, destination, *_] if destination != "-":
            _reject_copy(source)


def _reject_copy(source: str) -> None:
    path = PurePosixPath(posixpath.normpath(f"/{source.lstrip('/')}"))
    stream = "copy another path, or pass - as the destination and encrypt the output"
    if _overlaps(path, _ETCD_DATA):
        raise CliError(f"talosctl cp {path} would store etcd's data unencrypted; run {_SNAPSHOT}, {stream}")
    if _overlaps(path, _CREDENTIALS):
        raise CliError(f"talosctl cp {path} would store the node's keys unencrypted; {stream}")


def _overlaps(path: PurePosixPath, protected: Sequence[str]) -> bool:
    return any(path.is_relative_to(other) or PurePosixPath(other).is_relative_to(path) for other in protected)
