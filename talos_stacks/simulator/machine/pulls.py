"""Pull an image as Talos does, with its retries and the lines that they leave in the kernel's log.

Sources: Talos v1.14.0-rc.1, internal/pkg/containers/image, and the exponential ticker of siderolabs/go-retry.
"""

from urllib.parse import urlsplit

from talos_stacks.clients.talos.gen.common_pb2 import NS_SYSTEM
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, OLDEST_TALOS, SUPPORT
from talos_stacks.machinery.releases.versions import Contract, ImageRef
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import releases, settings
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import section

PREPARING = ("Preparing", "Running pre state")
"""The state and the message of a service while it pulls."""
NOT_FOUND = ": not found"
_RETRY_FOR = 1200.0  # simulated seconds
_PAUSES = (0, 5, 15, 35, 75, 155, 315, 635)
_NOT_FOUND_RETRIES = 5
_TIMEOUT = "dial tcp 192.0.2.1:443: i/o timeout"
_UNKNOWN_CA = "tls: failed to verify certificate: x509: certificate signed by unknown authority"


class PullError(Exception):
    """A pull has failed. The text is Talos's."""


def etcd_image(session: BootContext) -> str:
    talos = max(OLDEST_TALOS, min(Contract(1, releases.minor(session.entry.version)), NEWEST_TALOS))
    return session.settings.image("etcd") or f"registry.k8s.io/etcd:{SUPPORT[talos].etcd}.0"


async def pull_once(session: BootContext, image: str) -> None:
    """Make one attempt. Raises PullError."""
    error = _request_error(session, image)
    await session.clock.sleep(settings.DIAL_TIMEOUT if _TIMEOUT in error else 0 if error else settings.PULL)
    if error:
        error = f"failed to do request: {error}"
        fields = f"error={error} host={_registry(image)} image={image} method=HEAD"
        session.kernel_log.write(f"level=info msg=fetch failed {fields}")
    if error := error or session.machine.pull_error(image):
        session.record(JournalEvent.PULL_FAILED, image=image)
        raise PullError(f'failed to pull image "{image}": failed to resolve reference "{image}": {error}')


async def pull_with_retries(
    session: BootContext, image: str, *, not_found_retries: int = _NOT_FOUND_RETRIES, is_for_service: bool = False
) -> None:
    """Retry for 20 minutes, and log each error once. Raises PullError."""
    clock = session.clock
    deadline = clock.now() + _RETRY_FOR
    errors: list[str] = []
    for pause in _PAUSES:
        if is_for_service and (NS_SYSTEM, image) in session.machine.images:  # An API call may pull it meanwhile.
            return None
        try:
            return await pull_once(session, image)
        except PullError as failure:
            error = "timeout" if _TIMEOUT in str(failure) else str(failure)  # go-retry drops the text of a timeout
        is_new = error not in errors
        errors.append(error)
        if errors.count(error) > not_found_retries and error.endswith(NOT_FOUND):
            break
        if is_new:
            session.kernel_log.write(f"[talos] retrying error: {error}")
        await clock.sleep(min(pause, max(deadline - clock.now(), 0)))
    else:
        errors.append("timeout")
    distinct = dict.fromkeys(errors)
    raise PullError("\n\t".join([f"{len(distinct)} error(s) occurred:", *distinct]))


async def pull_for_service(session: BootContext, service: str, image: str) -> None:
    """Pull the image of etcd or the kubelet, unless the machine has it. Raises PullError."""
    session.kernel_log.write(f"[talos] service[{service}]({PREPARING[0]}): {PREPARING[1]}")
    await pull_with_retries(session, image, is_for_service=True)
    session.machine.images.add((NS_SYSTEM, image))


def _request_error(session: BootContext, image: str) -> str:
    """Return the first error if neither a mirror nor the registry answers, and else an empty string."""
    registry = _registry(image)
    mirrors = section(section(session.settings.machine.get("registries")).get("mirrors"))
    mirror = section(mirrors.get(registry) or mirrors.get("*"))
    hosts = [str(urlsplit(url).hostname) for url in mirror.get("endpoints") or ()]
    if not (hosts and mirror.get("skipFallback")):
        hosts.append(registry)
    errors = [_host_error(session, host, is_mirror=host != registry) for host in hosts]
    reference = ImageRef.parse(image)
    path = f"{reference.repository.partition('/')[2]}/manifests/{reference.digest or reference.tag}"
    if hosts[0] != registry:  # containerd: addNamespace in core/remotes/docker/resolver.go
        path += f"?ns={registry}"
    return f'Head "https://{hosts[0]}/v2/{path}": {errors[0]}' if all(errors) else ""


def _host_error(session: BootContext, host: str, *, is_mirror: bool) -> str:
    if is_mirror and host.endswith(".invalid"):
        return f"dial tcp: lookup {host} on 127.0.0.53:53: no such host"
    has_proxy = "https_proxy" in map(str.lower, section(session.settings.machine.get("env")))
    if session.fault("registry-unreachable") or (session.fault("proxy-needed") and not (is_mirror or has_proxy)):
        return _TIMEOUT
    return _UNKNOWN_CA if session.fault("registry-untrusted") and not _has_own_ca(session) else ""


def _has_own_ca(session: BootContext) -> bool:
    """Any CA that the configuration adds counts as the right one."""
    hosts = section(section(session.settings.machine.get("registries")).get("config")).values()
    return any(session.settings.kind("TrustedRootsConfig")) or any(section(host).get("tls") for host in hosts)


def _registry(image: str) -> str:
    return ImageRef.parse(image).registry
