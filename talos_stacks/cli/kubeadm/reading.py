"""What there is of a kubeadm cluster, read for the pure room: files, and the living API, which is only asked."""

import asyncio
import sys
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.terminal import tell
from talos_stacks.cli.texts import text_in
from talos_stacks.clients.kubernetes import Client, KubernetesError
from talos_stacks.clients.kubernetes.kubeadm import read
from talos_stacks.clients.talos import CredentialsError
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.objects import Object, from_api, read_texts

STDIN = "-"
_ENDINGS = {".yaml", ".yml", ".json"}
_KUBECONFIG = "take a copy of /etc/kubernetes/admin.conf, or what `kubectl config view --flatten --minify` prints"


def from_files(sources: Sequence[str]) -> tuple[Object, ...]:
    """Read files, the YAML and JSON below folders, and standard input; raises CliError and FindingsError."""
    texts: dict[str, str] = {}
    for source in sources:
        if source == STDIN:
            texts["standard input"] = sys.stdin.read()
        for path in () if source == STDIN else _files(Path(source)):
            texts[str(path)] = text_in(path)
    return read_texts(texts)


def _files(source: Path) -> Iterator[Path]:
    if source.is_dir():
        yield from sorted(path for path in source.rglob("*") if path.suffix in _ENDINGS and path.is_file())
    elif source.is_file():
        yield source
    else:
        raise CliError(f"{source} is not there")


def from_cluster(kubeconfig: Path, lists: Mapping[str, Mapping[str, str]]) -> tuple[Object, ...]:
    """Ask the API for kubeadm's ConfigMaps, the Nodes and the static pods; raises CliError.

    ``lists`` are queries by the paths of more lists, of which an object says that they were read, be they empty.
    """
    try:
        return asyncio.run(_look(_client(kubeconfig), lists))
    except KubernetesError as error:
        raise CliError(str(error)) from None


def _client(kubeconfig: Path) -> Client:
    text = text_in(kubeconfig)
    try:
        return Client(_server(text), Identity.of(text).context())
    except (CredentialsError, ConfigError, LookupError, TypeError, ValueError):
        raise CliError(f"{kubeconfig} has no CA and client certificate in it; {_KUBECONFIG}") from None


def _server(kubeconfig: str) -> str:
    """Return the URL of the current context."""
    (found,) = load(kubeconfig)
    contexts, clusters = ({each["name"]: each for each in found[key]} for key in ("contexts", "clusters"))
    name = contexts[found["current-context"]]["context"]["cluster"]
    return str(clusters[name]["cluster"]["server"])


async def _look(client: Client, lists: Mapping[str, Mapping[str, str]]) -> tuple[Object, ...]:
    async with client:
        return tuple(from_api(await read(client, lists, tell)))
