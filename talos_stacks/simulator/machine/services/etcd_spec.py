"""What Talos 1.15 derives for etcd from the configuration: addresses, arguments and the fingerprints of the CAs.

Sources: spec.go in controllers/etcd, internal/pkg/etcd/args.go and pkg/machinery/pemutils of Talos v1.15.0.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from talos_stacks.machinery import pem
from talos_stacks.simulator.machine import links, pulls
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.flags import extra_flags
from talos_stacks.simulator.machine.services.etcd_member import client_url, peer_url

_ALL_ADDRESSES = "0.0.0.0"  # noqa: S104 - only reported, never bound


@dataclass(frozen=True)
class ServiceSpec:
    """Everything whose change restarts etcd. The advertised addresses are not part of it."""

    image: str
    name: str
    listen_addresses: tuple[str, ...]
    extra_flags: tuple[tuple[str, str], ...]
    ca_fingerprint: str

    @classmethod
    def of(cls, session: BootContext) -> ServiceSpec:
        etcd = session.settings.component("etcd")
        subnets = etcd.get("listenSubnets") or etcd.get("advertisedSubnets")
        return cls(
            image=pulls.etcd_image(session),
            name=session.hostname,
            listen_addresses=tuple(select_addresses(session, subnets) if subnets else [_ALL_ADDRESSES]),
            extra_flags=tuple(sorted(extra_flags(etcd))),
            ca_fingerprint=fingerprint(session.settings.accepted_etcd_cas),
        )

    @property
    def arguments(self) -> list[str]:
        """The part of the command line that follows from the configuration."""
        own = {
            "name": self.name,
            "listen-client-urls": ",".join(map(client_url, self.listen_addresses)),
            "listen-peer-urls": ",".join(map(peer_url, self.listen_addresses)),
        }
        return sorted(f"--{name}={value}" for name, value in (*own.items(), *self.extra_flags))

    @property
    def version(self) -> str:
        """The version of etcd, as a tag."""
        return f"v{self.image.partition('@')[0].rpartition(':')[2].removeprefix('v')}"


def select_addresses(session: BootContext, subnets: Sequence[str]) -> list[str]:
    """Return the primary address and those of the loopback link, as far as the subnets select them."""
    candidates = dict.fromkeys((session.address, *links.loopback_addresses(session.settings.documents)))
    return links.select_addresses(candidates, subnets)


def fingerprint(authorities: bytes) -> str:
    """Return Talos's fingerprint of a set of PEM certificates."""
    return pem.fingerprint([authorities.decode()])
