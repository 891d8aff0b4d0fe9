"""Read a kubeadm cluster's objects and PKI from files or from its API, for the I/O-free package ``kubeadm``."""

import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
lazy import asyncio
lazy import tarfile
lazy from pathlib import Path, PurePosixPath

lazy from talos_stacks.clients.kubernetes import Client, KubernetesError
lazy from talos_stacks.clients.kubernetes.config_maps import read_kubeadm_objects
lazy from talos_stacks.clients.talos import CredentialsError, https
lazy from talos_stacks.clients.talos.kubernetes import Identity
lazy from talos_stacks.core.console import terminal_clock
lazy from talos_stacks.core.console.terminal import print_progress
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.machinery import ConfigError
lazy from talos_stacks.machinery.generate import host_problem
lazy from talos_stacks.machinery.yaml.load import load
lazy from talos_stacks.migration.kubeadm.objects import Object, from_api, read_texts, served_certificate
lazy from talos_stacks.migration.kubeadm.pki import FILES
lazy from talos_stacks.migration.kubeadm.preflight import LISTS
lazy from talos_stacks.migration.kubeadm.static_pods import static_pods
lazy from talos_stacks.migration.secrets_source import pki_files
lazy from talos_stacks.project.texts import read_input, read_text_file

STDIN = "-"
_SUFFIXES = {".yaml", ".yml", ".json"}
_KUBECONFIG_HINT = "use a copy of /etc/kubernetes/admin.conf, or the output of `kubectl config view --flatten --minify`"


def from_files(sources: Sequence[str]) -> tuple[Object, ...]:
    """Read files, the YAML and JSON files under directories, and standard input. Raises CliError and FindingsError."""
    texts: dict[str, str] = {}
    for source in sources:
        if source == STDIN:
            texts["standard input"] = read_input(STDIN)
        for path in () if source == STDIN else _files(Path(source)):
            texts[str(path)] = read_text_file(path)
    return read_texts(texts)


def _files(source: Path) -> Iterator[Path]:
    if source.is_dir():
        yield from sorted(path for path in source.rglob("*") if path.suffix in _SUFFIXES and path.is_file())
    elif source.is_file():
        yield source
    else:
        raise CliError(f"{source} does not exist")


def from_cluster(kubeconfig: Path, lists: Mapping[str, Mapping[str, str]]) -> tuple[Object, ...]:
    """Read kubeadm's ConfigMaps, the Nodes and the static pods from the API. Raises CliError.

    ``lists`` maps the paths of further lists to their query parameters. The result records each list that was read,
    even an empty one.
    """
    try:
        return asyncio.run(_query(_client(kubeconfig), lists))
    except KubernetesError as error:
        raise CliError(str(error)) from None


def _client(kubeconfig: Path) -> Client:
    text = read_text_file(kubeconfig)
    try:
        url, context = _server_url(text), Identity.of(text).context()
    except CredentialsError, ConfigError, LookupError, TypeError, ValueError:
        raise CliError(f"{kubeconfig} has no embedded CA and client certificate; {_KUBECONFIG_HINT}") from None
    if problem := host_problem(url):
        raise CliError(f"{kubeconfig}: the cluster's server is invalid: {problem}; {_KUBECONFIG_HINT}")
    return Client(url, context)


def _server_url(kubeconfig: str) -> str:
    (config,) = load(kubeconfig)
    contexts, clusters = ({entry["name"]: entry for entry in config[key]} for key in ("contexts", "clusters"))
    name = contexts[config["current-context"]]["context"]["cluster"]
    return str(clusters[name]["cluster"]["server"])


async def _query(client: Client, lists: Mapping[str, Mapping[str, str]]) -> tuple[Object, ...]:
    async with client:
        return tuple(from_api(await read_kubeadm_objects(client, lists, print_progress)))


def collect_from_cluster(kubeconfig: Path) -> tuple[Object, ...]:
    """Read everything that the preflight checks, without changing anything. Raises CliError."""
    objects = from_cluster(kubeconfig, LISTS)
    certificates = asyncio.run(https.certificates(pod.address for pod in static_pods(objects)))
    return (*objects, *(served_certificate(*entry) for entry in certificates.items()))


def read_objects(
    sources: Sequence[str], kubeconfig: Path | None, query: Callable[[Path], tuple[Object, ...]]
) -> tuple[Object, ...]:
    """Return the objects that ``query`` reads with --kubeconfig, followed by those in the files. Raises CliError."""
    if not sources and kubeconfig is None:
        raise CliError("there is nothing to read; name input files, or pass --kubeconfig")
    objects = from_files(sources)
    if kubeconfig is None:
        return objects
    running = query(kubeconfig)
    _require_same_cluster(kubeconfig, running, objects)
    return (*running, *objects)


def _require_same_cluster(kubeconfig: Path, running: Sequence[Object], from_inputs: Sequence[Object]) -> None:
    """Raise CliError if the files describe only API servers that the kubeconfig's cluster does not have."""
    actual = {pod.address for pod in static_pods(running) if pod.address}
    described = {pod.address: pod.file for pod in static_pods(from_inputs) if pod.address}
    if actual and described and actual.isdisjoint(described):
        files = ", ".join(f"{address} ({file})" for address, file in described.items())
        raise CliError(
            f"{kubeconfig} belongs to the cluster with the API servers {', '.join(sorted(actual))}, but the files"
            f" describe {files}; pass the kubeconfig and the files of the same cluster"
        )


def read_pki_folder(folder: Path) -> dict[str, str]:
    """Read the PKI files in a directory. Raises CliError."""
    if not folder.is_dir():
        raise CliError(f"{folder} is not a directory; pass a copy of a control plane's /etc/kubernetes/pki")
    return pki_files(folder)


def read_pki_archive() -> dict[str, str]:
    """Read the PKI files from a tar archive on standard input, at any depth."""
    files: dict[str, str] = {}
    links: list[str] = []
    try:
        with terminal_clock.paused(), tarfile.open(fileobj=sys.stdin.buffer, mode="r|*") as archive:
            for member in archive:
                *folders, name = PurePosixPath(member.name).parts or ("",)
                name = f"etcd/{name}" if folders[-1:] == ["etcd"] else name
                if member.issym() and (name in FILES or name in ("pki", "etcd")):
                    links.append(member.name)
                file = archive.extractfile(member) if name in FILES and member.isfile() else None
                if file is None:
                    continue
                if name in files:
                    raise CliError(f"the archive contains {name} twice; include only one control plane's pki")
                files[name] = file.read().decode(errors="surrogateescape")
    except tarfile.TarError:
        raise CliError("standard input is not a complete tar archive") from None
    if links and len(files) < len(FILES):
        raise CliError(
            f"the archive has {links[0]} only as a symbolic link; create it with `tar ch`, which follows links"
        )
    return files
