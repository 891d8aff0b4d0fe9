"""Run talosctl or kubectl with a credential that exists only while the program runs."""

import os
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from datetime import timedelta
from ipaddress import ip_address
from itertools import takewhile
from pathlib import Path

from talos_stacks.clients.proxy_rules import without_proxy
from talos_stacks.core.console import terminal_clock
from talos_stacks.core.console.terminal import print_progress
from talos_stacks.core.errors import CliError
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.core.transient_file import transient_file
from talos_stacks.engine.cluster.context import accepted_credentials, read_stack, require_own_nodes
from talos_stacks.engine.launcher import forwarding, shell_code
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.wrappers.talosctl_arguments import NodeAddresses, with_addresses
from talos_stacks.engine.wrappers.talosctl_files import reject_unprotected_files
lazy from talos_stacks.clients.talos import address_map
lazy from talos_stacks.engine import audit
lazy from talos_stacks.engine.cluster import running_configs
lazy from talos_stacks.engine.cluster.node_ports import reaching_nodes
lazy from talos_stacks.engine.tools.cluster_clients import KUBECTL, TALOSCTL, ensure_client
lazy from talos_stacks.machinery import KeyPair, parse_configuration
lazy from talos_stacks.machinery.clients import issue_identity, kubeconfig_of, talosconfig
lazy from talos_stacks.machinery.releases.versions import Version, image_version, parse_tag
lazy from talos_stacks.state.deployed import DeployedState
lazy from talos_stacks.topology import Topology
lazy from talos_stacks.topology.port_forwards import forwarded_addresses

LIFETIME = timedelta(hours=1)
_TALOS_ROLE, _KUBERNETES_GROUP = "os:admin", "system:masters"


def run_talosctl(stack: StackFile, words: Sequence[str]) -> int:
    """Return talosctl's exit code. Raises CliError."""
    _reject_other_credentials("--talosconfig", words)
    reject_unprotected_files(words)
    topology, deployed = _read(stack)
    nodes = _node_addresses(topology, deployed)
    arguments = with_addresses(words, nodes)
    program = ensure_client(TALOSCTL, _talos_version(topology, deployed), print_progress)
    endpoints = nodes.endpoints or [nodes.as_endpoint(name) for name in _control_planes(topology, deployed)]
    with reaching_nodes(stack, topology):
        ca = _running_ca(topology, deployed, "machine") if "talos" in deployed.rotating else deployed.bundle.os
        client = _issue(stack, topology, ca, _TALOS_ROLE, issuer="Talos")
        trusted = "\n".join(dict.fromkeys(pair.crt for pair in (ca, deployed.bundle.os, *_old_cas(deployed))))
        # The talosconfig has no default nodes, so that a `reboot` or `reset` without --nodes does not hit them all.
        with transient_file(talosconfig(topology.name, trusted, client, endpoints)) as path:
            servers = [*endpoints, *nodes.reachable.values(), _api_server(topology), topology.endpoint.url]
            return _run(program, arguments, {"TALOSCONFIG": path, **without_proxy(servers)})


def run_kubectl(stack: StackFile, words: Sequence[str]) -> int:
    """Return kubectl's exit code. Raises CliError."""
    _reject_other_credentials("--kubeconfig", words)
    topology, deployed = _read(stack)
    program = ensure_client(KUBECTL, _kubernetes_version(topology, deployed), print_progress)
    is_rotating, server = "kubernetes" in deployed.rotating, _api_server(topology)
    with ExitStack() as cleanup:
        if is_rotating or not topology.platform.keeps_kubernetes_api_open:
            cleanup.enter_context(reaching_nodes(stack, topology))
        ca = _running_ca(topology, deployed, "cluster") if is_rotating else deployed.bundle.k8s
        user = f"talos-stacks:{audit.account_name() or 'admin'}"
        client = _issue(stack, topology, ca, _KUBERNETES_GROUP, issuer="Kubernetes", user=user)
        trusted = "\n".join(dict.fromkeys((ca.crt, deployed.bundle.k8s.crt)))
        path = cleanup.enter_context(transient_file(kubeconfig_of(topology.name, server, trusted, client)))
        # kubectl goes on without its cache if it cannot write there, and then leaves nothing in ~/.kube.
        cache = os.environ.get("KUBECACHEDIR") or os.devnull
        servers = [server, *(str(node.reached_at) for node in topology.controlplanes)]
        return _run(program, words, {"KUBECONFIG": path, "KUBECACHEDIR": cache, **without_proxy(servers)})


def _reject_other_credentials(flag: str, words: Sequence[str]) -> None:
    """With another file, the program could change another cluster than the one that --stack names."""
    if any(word.partition("=")[0] == flag for word in takewhile(lambda word: word != "--", words)):
        raise CliError(f"{flag} would replace the stack's credential; remove it, or run the program by itself")


def _read(stack: StackFile) -> tuple[Topology, DeployedState]:
    topology, deployed = read_stack(stack.without_secrets())
    require_own_nodes(stack.name, topology, deployed)
    return topology, deployed


def _node_addresses(topology: Topology, deployed: DeployedState) -> NodeAddresses:
    """A deployed node has its deployed address, even if the stack file moves it or no longer lists it."""
    own = deployed.node_addresses(topology)
    forwards = forwarded_addresses(topology, map(ip_address, own.values()))
    reachable = {
        address: forwards.get(f"{address}:{TALOS_API_PORT}") or address_map.direct_host(address)
        for address in own.values()
    }
    return NodeAddresses(own, reachable, [str(endpoint) for endpoint in topology.remote_access.talos_endpoints])


def _control_planes(topology: Topology, deployed: DeployedState) -> list[str]:
    """Return the deployed control plane nodes, or before the first one, those of the stack file."""
    names = [name for name in deployed.nodes if deployed.role_of(name) == "controlplane"]
    return names or [node.name for node in topology.controlplanes]


def _api_server(topology: Topology) -> str:
    return address_map.url(topology.endpoint.host, topology.endpoint.port)


def _talos_version(topology: Topology, deployed: DeployedState) -> Version:
    """Return the newest deployed version, because an older talosctl cannot decode a newer node's config."""
    versions = (parse_tag(release.version) for release in deployed.releases.values())
    return max(filter(None, versions), default=topology.versions.talos)


def _kubernetes_version(topology: Topology, deployed: DeployedState) -> Version:
    images = (deployed.kubernetes_images_of(name).get("kube-apiserver", "") for name in deployed.nodes)
    return max(filter(None, map(image_version, images)), default=topology.versions.kubernetes)


def _old_cas(deployed: DeployedState) -> Sequence[KeyPair]:
    return deployed.talos_cas if "talos" in deployed.rotating else ()


def _running_ca(topology: Topology, deployed: DeployedState, section: str) -> KeyPair:
    """Return the CA that a control plane node signs with. At each step of a rotation, all nodes accept that one."""
    credentials = accepted_credentials(topology.controlplanes, deployed)
    answers = running_configs.fetch_configs(topology.controlplanes, credentials)
    for answer in answers:
        if not answer.error:
            return parse_configuration(answer.text, lenient=True).key_pair(section, "ca")
    causes = [f"{answer.node.name}: {answer.error}" for answer in answers]
    raise CliError("\n".join(["a CA is being rotated, and no control plane node says which one is in use:", *causes]))


def _issue(stack: StackFile, topology: Topology, ca: KeyPair, role: str, *, issuer: str, user: str = "") -> KeyPair:
    """Sign a certificate, and log it as `access` does."""
    try:
        issued = issue_identity(ca, role, LIFETIME, user=user, issuer=issuer)
    except ValueError as error:
        raise CliError(f"{stack.name}: {error}") from None
    entry = audit.certificate_entry(issued, stack=stack.name, cluster=topology.name, role=role, lifetime=LIFETIME)
    audit.append_entry(entry)
    return issued.pair


def _run(program: Path, arguments: Sequence[str], variables: Mapping[str, str]) -> int:
    """Run a program with this process's streams and signals. Its plugins do not get the stack's passphrase."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("PULUMI_")}
    with (
        terminal_clock.paused(),
        forwarding() as signals,
        subprocess.Popen([program, *arguments], env={**environment, **variables}) as process,
    ):
        signals.attach(process.send_signal)
        return shell_code(process.wait())
