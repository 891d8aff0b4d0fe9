"""Explain a failed image pull with Talos's own cause, and name the key that repairs it.

Talos pulls an image in its service's state Preparing, and retries for 20 minutes. Then the service stays Failed.
"""

import contextlib
import re
from collections.abc import Mapping
from dataclasses import dataclass

from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.clients.talos.errors import NO_RESPONSE, redact
from talos_stacks.clients.talos.gen.resources_pb2 import EtcdSpecSpec
from talos_stacks.clients.talos.machine_config import KUBELET
from talos_stacks.clients.talos.models import Service, Stage
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.lifecycle.health.local_etcd import JOIN_FAILURE
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.machinery.releases.versions import ImageRef

LATER_CHANGES_HINT = (
    "other changes in the files reach the nodes only after an upgrade; if it needs one of them, run `up` without the"
    " upgrade first (docs/how-to/upgrade.md#changes-that-an-upgrade-needs)"
)
INSTALLER = "installer"
_NO_CONNECTION = "timeout|timed out|connection refused|no route to host|network is unreachable"
_REPAIRS = {
    "proxyconnect|Proxy Authentication Required": "correct network.proxy",
    "unknown authority": (
        "add the CA of the registry or the proxy with a TrustedRootsConfig"
        " (docs/how-to/patch-recipes.md#system-wide-ca)"
    ),
    "has expired or is not yet valid": "correct the node's time with network.timeServers, or renew that certificate",
    "certificate is valid for|HTTP response to HTTPS": "correct the URL in network.registryMirrors",
    r"\blookup \S+": (
        "set network.nameservers to servers that resolve this name, or correct it in network.registryMirrors;"
        " a site without public DNS needs network.proxy"
    ),
    "[Uu]nauthorized|authorization failed|403 Forbidden": "add or correct the registry's RegistryAuthConfig in a patch",
    "not found": "correct {key}, or add the image to your mirror in network.registryMirrors",
    _NO_CONNECTION: (
        "give the node a way to {registry} with network.proxy or network.registryMirrors, or check network.gateway"
        " and the firewall"
    ),
}
"""The hint for each cause that needs a repair, by a pattern of Go's or containerd's error. The first match counts."""
_MIRROR = re.compile(r'://(?:[^/\s"]*@)?(?P<host>[^/\s"]+)/[^\s"]*[?&]ns=')
"""containerd names the image's registry in the parameter ``ns`` only when it asks another host."""
_MIRROR_REPAIR = (
    "repair the mirror {host} or the node's route to it, or correct its URL in network.registryMirrors or your patch"
)
_WRAPPERS = re.compile(
    r".*failed to (?:pull (?:and unpack )?image|resolve reference) \"[^\"]*\": (?:failed to do request: )?", re.DOTALL
)
_URL_QUERY = re.compile(r"\?[^\s\"]+")
"""The URL of a layer may be signed."""
_RETRYING = "retrying error: "
_CANCELED = "context canceled"
"""Talos logs this as an error when it restarts a service during its pull, as the bootstrap does with etcd."""


@dataclass(frozen=True, kw_only=True)
class FailedPull(Unmet):
    """A node's own pull has failed. Talos may have retried since, so only a new attempt proves that it still fails."""

    image: str
    user: str
    """The service or static pod that waits for the image, or ``INSTALLER``."""
    needs_repair: bool
    """False for a cause that may pass by itself, such as an error of the registry's server."""

    @classmethod
    def of(cls, address: object, user: str, image: str, error: str) -> FailedPull:
        repair = _repair(image, error)
        return cls(
            redact(f"cannot pull {image}: {_cause(image, error)}"),
            f"{repair}; then run `up` again" if repair else registry_hint(address, image),
            f"the image of {'the ' if user in (INSTALLER, 'kubelet') else ''}{user}",
            image=image,
            user=user,
            needs_repair=bool(repair),
        )


def _cause(image: str, error: str) -> str:
    """Leave out the references that containerd repeats."""
    return _URL_QUERY.sub("", _WRAPPERS.sub("", error)).removeprefix(f"{image}: ")


def _repair(image: str, error: str) -> str:
    cause, reference = _cause(image, error), ImageRef.parse(image)
    key = "versions.kubernetes or the patch that sets this image"
    if INSTALLER in reference.repository:
        key = "versions.talos or the extensions"
    elif "etcd" in reference.name:
        key = "the etcd image in your patches"
    repairs = dict(_REPAIRS)
    if mirror := _MIRROR.search(error):
        repairs[_NO_CONNECTION] = _MIRROR_REPAIR
    hints = (hint for pattern, hint in repairs.items() if re.search(pattern, cause))
    return next(hints, "").format(key=key, registry=reference.registry, host=mirror["host"] if mirror else "")


def logged_error(dmesg: str, image: str, *, has_start: bool = True) -> str:
    """Return the last error after which Talos has retried the pull of an image, unless it has downloaded since.

    Each pull logs an error only once. For a timeout, that line has neither the image nor the cause, so both come from
    containerd's line before it. Alone, containerd's line proves nothing, because the next mirror may have the image.
    It counts only if the pull is so old that the log no longer ``has_start`` of it.

    The log of machined has these lines too, but a line for each API call pushes them out within minutes.
    """
    name = re.escape(stored_name(image))
    failed_request = re.compile(rf"\berror=(.+?)(?: host=\S+)? image=\S*{name}(?:\s|$)")
    own_error = re.compile(rf'{_RETRYING}(failed to pull image "[^"]*{name}".*)')
    download = re.compile(rf"pulling image \S*{name}: (?:downloading|extracting)")
    error = request_error = ""
    for line in dmesg.splitlines():
        if line.endswith(_CANCELED):
            continue
        if match := own_error.search(line):
            error = match[1]
        elif match := failed_request.search(line):
            request_error = match[1].removeprefix("failed to do request: ")
        elif request_error and line.endswith(f"{_RETRYING}timeout"):
            error = request_error
        elif download.search(line):
            error = request_error = ""
    return error or ("" if has_start else request_error)


def stored_name(image: str) -> str:
    """Return how containerd's name of an image ends. It drops the tag beside a digest, and may add docker.io."""
    reference = ImageRef.parse(image)
    return f"{reference.repository}@{reference.digest}" if reference.digest else image


async def explain_failed_pull(client_pool: ClientPool, machine: Addressable, image: str, error: TalosError) -> str:
    """Return why a call could not pull an image, or an empty string if the node itself is unreachable or rebooting.

    Up to 1.13, Talos retries every failure but "not found" for 20 minutes, and reports it only in its log. A DNS,
    firewall, TLS or login problem therefore shows as a call that times out, or that a proxy cuts for being idle.
    """
    if error.code not in NO_RESPONSE:
        return _describe(machine, image, error.message)
    try:
        client = await client_pool.client(machine)
        stage = (await client.machine_status()).stage
    except TalosError:
        return ""
    if error.code is Code.DEADLINE_EXCEEDED and not stage.is_going_down:
        problem = "the pull timed out, although the node answers"
    elif stage is Stage.RUNNING:
        problem = f"the pull was cut off, although the node answers ({error.message})"
    else:
        return ""
    with contextlib.suppress(TalosError):
        if logged := logged_error(await client.dmesg(), image):
            return _describe(machine, image, logged)
    return f"cannot pull {image}: {problem}; {registry_hint(machine.address, image)}"


def _describe(machine: Addressable, image: str, error: str) -> str:
    hint = _repair(image, error) or registry_hint(machine.address, image)
    return f"cannot pull {image}: {redact(_cause(image, error))}; {hint}"


def registry_hint(address: object, image: str) -> str:
    """Return how to find out why a node's pull does not finish."""
    registry = ImageRef.parse(image).registry
    return (
        f"check that the node can reach {registry} or its mirror (DNS, firewall, TLS, credentials);"
        f" `talosctl -n {address} dmesg` shows why each attempt failed"
    )


SERVICES = ("kubelet", "etcd")
_RETRIES_ENDED = "error(s) occurred"


def has_started(service: Service) -> bool:
    """Return whether a service has got as far as its process, and so has its image and a log."""
    return service.state == "Running" or service.has_crashed or "going to restart" in service.message


async def has_image(client: Client, service: Service) -> bool:
    """Return whether the node has the image of a service. Raises TalosError."""
    return has_started(service) or await _is_stored(client, await _image_of(client, service))


async def pull_etcd(client: Client, image: str = "") -> FailedPull | None:
    """Pull an etcd image, by default the configured one, unless the node has it. Raises TalosError.

    From 1.15, Talos pulls it only after it has accepted a bootstrap, or has stopped the running member.
    """
    image = image or await _etcd_image(client)
    try:
        if not await _is_stored(client, image):
            await client.pull(image)
    except TalosError as error:
        if not is_pull_error(error):
            raise
        return FailedPull.of(client.address, "etcd", image, error.message)
    return None


def is_pull_error(error: TalosError) -> bool:
    """Return whether the node has made an attempt to pull, and has failed."""
    return "failed to pull image" in error.message or error.code is Code.NOT_FOUND


async def failed_pulls(client: Client, services: Mapping[str, Service]) -> list[FailedPull]:
    """Return the failed pull of each of these services that waits for its image, as far as the node tells."""
    failures = []
    for name in SERVICES:
        with contextlib.suppress(TalosError):
            if name in services and (failure := await _failed_pull(client, services[name])):
                failures.append(failure)
    return failures


async def _failed_pull(client: Client, service: Service) -> FailedPull | None:
    message = service.message
    has_given_up = service.state == "Failed" and _RETRIES_ENDED in message and JOIN_FAILURE not in message
    if service.state != "Preparing" and not has_given_up:
        return None
    image = await _image_of(client, service)
    if not has_given_up and await _is_stored(client, image):  # up to 1.14, etcd is also Preparing until it joins
        return None
    _, start, log = (await client.dmesg()).rpartition(f"service[{service.id}](Preparing): Running pre state")
    error = logged_error(log, image, has_start=bool(start)) or (message if has_given_up else "")
    return FailedPull.of(client.address, service.id, image, error) if error else None


async def _image_of(client: Client, service: Service) -> str:
    if service.id == KUBELET.name:
        return (await client.component(KUBELET)).image
    return await _etcd_image(client)


async def _etcd_image(client: Client) -> str:
    spec = (await client.resources("etcd", "EtcdSpecs.etcd.talos.dev")).get("etcd")
    return EtcdSpecSpec.FromString(spec.spec if spec else b"").image


async def _is_stored(client: Client, image: str) -> bool:
    return bool(image) and any(name.endswith(stored_name(image)) for name in await client.system_images())
