"""Check the runner's proxy variables."""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from ipaddress import IPv4Address, ip_network

from talos_stacks.cli.commands.doctor.results import CheckTarget, notice
from talos_stacks.findings import Finding

_PULUMI_ADDRESS = IPv4Address("127.0.0.1")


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
