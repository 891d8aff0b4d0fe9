"""Check the proxy variables, the local clock, and connectivity to the Image Factory and to bare-metal nodes."""

import os
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from email.utils import parsedate_to_datetime
from ipaddress import IPv4Address, ip_network

from talos_stacks.clients.image_factory import FactoryError, read_date
from talos_stacks.core.errors import CliError
from talos_stacks.core.macos_hints import GUIDE, is_macos, with_local_network_hint
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.engine import stack_state
from talos_stacks.engine.cluster import running_configs
from talos_stacks.engine.doctor.results import CheckTarget, failure, notice, passed
from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.findings import Finding, join_names
from talos_stacks.lifecycle.node.routes import use_routes
from talos_stacks.platforms.bare_metal.servers import is_reachable
from talos_stacks.topology import IMAGE_FACTORY, Node
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of

_PULUMI_ADDRESS = IPv4Address("127.0.0.1")
_TIMEOUT_SECONDS = 5.0
_MAX_SKEW_SECONDS = 60.0
"""With a clock that is minutes off, object stores reject requests and new certificates may not be valid yet."""


def check_proxy(subject: CheckTarget) -> Iterator[Finding]:
    """Report variables that divert the connection from the program to Pulumi."""
    if variable := _pulumi_proxy(os.environ):
        problem = (
            f"{variable} sends the program to Pulumi through a proxy: `talos-stacks up` works, plain `pulumi` does not"
        )
        exceptions = "no_grpc_proxy" if "no_grpc_proxy" in os.environ else "no_proxy"
        yield notice("proxy", problem, f"add {_PULUMI_ADDRESS} to {exceptions}, in lowercase")


def _pulumi_proxy(environment: Mapping[str, str]) -> str | None:
    """Return the variable that gRPC applies to Pulumi's address. It reads lowercase names, and proxies loopback."""
    for entry in environment.get("no_grpc_proxy", environment.get("no_proxy", "")).split(","):
        with suppress(ValueError):
            if _PULUMI_ADDRESS in ip_network(entry.strip(), strict=False):
                return None
    return next((name for name in ("grpc_proxy", "https_proxy", "http_proxy") if environment.get(name)), None)


def check_factory_and_clock(subject: CheckTarget) -> Iterator[Finding]:
    """Check that the Image Factory is reachable, as every update needs it, and compare the clock with its Date."""
    url = str(subject.topology.image_factory) if subject.topology else IMAGE_FACTORY
    try:
        date = read_date(url, timeout=_TIMEOUT_SECONDS)
    except FactoryError as error:
        message = f"cannot reach {url}: {error}"
        yield failure("image factory", message, "allow this machine to reach it, or set another in imageFactory")
        return
    yield passed("image factory", url)
    if not date:
        return
    skew = time.time() - parsedate_to_datetime(date).timestamp()
    if abs(skew) > _MAX_SKEW_SECONDS:
        message = f"is {abs(skew):.0f} s {'ahead of' if skew > 0 else 'behind'} the clock of {url}"
        yield failure("clock", message, "set the clock; certificates and signed requests depend on it")
    else:
        yield passed("clock", "accurate to within a minute")


def check_ca_bundle(_: CheckTarget) -> Iterator[Finding]:
    """Note that the other checks of a Mac trust a bundle which the providers do not read."""
    if is_macos() and os.environ.get("SSL_CERT_FILE"):
        message = "not checked: whether the providers trust the CAs in SSL_CERT_FILE, which they ignore on macOS"
        yield notice("CAs", message, f"add each private CA to the keychain too ({GUIDE})")


def check_nodes(subject: CheckTarget) -> Iterator[Finding]:
    """Check that bare-metal nodes accept connections on the Talos API port. One with a BMC may be powered off."""
    topology = subject.topology
    if topology is None or topology.platform.kind != "bare-metal":
        return
    nodes = [node for node in topology.nodes if not bmc_of(node)]
    with ThreadPoolExecutor(64) as executor:
        indirect = [node for node, ok in zip(nodes, executor.map(is_reachable, nodes), strict=True) if not ok]
    proxied = _proxied_nodes(subject, indirect) if indirect else []
    if unreachable := [node.name for node in indirect if node not in proxied]:
        names = join_names(unreachable, limit=5)
        message = f"{len(unreachable)} of {len(nodes)} are unreachable on port {TALOS_API_PORT}: {names}"
        hint = with_local_network_hint("boot them from a Talos image, and check the network path to them")
        yield failure("machines", message, hint)
    elif nodes:
        which = "" if len(nodes) == len(topology.nodes) else " without a BMC"
        through = f", {len(proxied)} of them through a Talos endpoint" if proxied else ""
        yield passed("machines", f"all {len(nodes)}{which} are reachable{through}")


def _proxied_nodes(subject: CheckTarget, nodes: list[Node]) -> list[Node]:
    """Return the nodes that answer through a Talos endpoint, which needs the credentials of a deployed cluster."""
    if subject.stack is None or subject.topology is None or find_tool(PULUMI) is None:
        return []
    use_routes(subject.topology)
    try:
        answers = running_configs.fetch_configs(nodes, stack_state.read(subject.stack).credentials)
    except CliError:
        return []
    return [answer.node for answer in answers if not answer.error]
