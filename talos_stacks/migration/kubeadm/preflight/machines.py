"""Check that the machines are reachable and ready, and check the bootstrap token that Talos kubelets join with."""

import base64
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta

from talos_stacks.findings import Finding, Location, join_names
from talos_stacks.migration.kubeadm.nodes import kubeadm_node_objects
from talos_stacks.migration.kubeadm.objects import Object
from talos_stacks.migration.kubeadm.preflight.cluster import InspectedMachine, PreflightCluster, location_of
from talos_stacks.migration.kubeadm.preflight.report import INPUT, blocker, unknown, warning

_EVIDENCE_HINT = "pass evidence from those hosts (docs/reference/cli-migrate.md#talos-stacks-kubeadm-preflight)"
_INBOUND_PORTS = {True: ("2379", "2380", "6443", "10250"), False: ("10250",)}
"""The ports that Talos nodes must reach on a kubeadm machine, keyed by whether it is a control plane node."""
_OUTBOUND_PORTS = ("2379", "2380", "10250")
"""The ports that kubeadm control plane nodes must reach on Talos control plane nodes."""
_NOT_BLOCKED = ("open", "refused")
"""Nothing listens there yet, so a refused connection also shows that no firewall blocks the port."""
_CLUSTER_API = "cluster.x-k8s.io/"
BOOTSTRAP_TYPE = "bootstrap.kubernetes.io/token"
TOKEN_GROUPS = ("system:bootstrappers:kubeadm:default-node-token", "system:bootstrappers:nodes")
"""The groups that kubeadm and Talos allow to join. A token needs both, as Talos never updates an existing Secret."""
_USAGE = "usage-bootstrap-authentication"
_SOON = timedelta(days=1)
_GENERATE_HINT = "generate a Secret for the stack's token with --out and --token, then apply it"
_NO_STACK_HINT = (
    "waive this here if you have not imported the secrets yet, because that step creates the token and the update"
    f" checks it; otherwise {_GENERATE_HINT}"
)


def check_nodes(cluster: PreflightCluster) -> Iterator[Finding]:
    if not cluster.has_kind("Node"):
        hint = "pass the output of `kubectl get node -o yaml`, or --kubeconfig"
        yield unknown(INPUT, "no Nodes were provided, so there may be more control plane nodes", hint)
    for machine in cluster.machines:
        if machine.is_unreachable:
            hint = f"bring it back, or waive this if it is permanently off (object: {machine.name})"
            yield unknown(machine.location, "is unreachable, so its machine cannot be checked", hint, machine.name)


def check_clocks(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find unsynchronized control plane clocks, which make certificates and tokens appear expired or not yet valid."""
    unchecked = []
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        synchronized = str(evidence.value.get("synchronized", "")).lower() if evidence else ""
        if evidence and synchronized in ("no", "false"):
            hint = "synchronize it with the NTP servers that the Talos nodes will use"
            yield blocker(evidence.location("synchronized"), "the clock is not synchronized", hint, machine.name)
        elif synchronized not in ("yes", "true"):
            unchecked.append(str(machine))
    if unchecked or not cluster.control_planes:
        message = f"clock synchronization was not checked on {join_names(unchecked) or 'any control plane node'}"
        yield unknown(INPUT, message, _EVIDENCE_HINT)


def check_ports(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find blocked and untested ports between the kubeadm machines and the future Talos nodes."""
    untested = []
    for machine in cluster.reachable_machines:
        probes = list(_inbound_probes(cluster, machine))
        for port in _INBOUND_PORTS[machine.is_control_plane]:
            results = [(location, answers[port]) for location, answers in probes if port in answers]
            if not results:
                untested.append(f"{machine}:{port}")
            for location, answer in results:
                if answer != "open":
                    yield _blocked_problem(location, f"{machine}:{port}", answer, machine)
    if untested or not cluster.machines:
        yield _untested_problem(untested, "from the Talos nodes' network to")
    yield from _check_outbound(cluster)


def _check_outbound(cluster: PreflightCluster) -> Iterator[Finding]:
    """Check the connections from kubeadm control plane nodes to the future Talos nodes."""
    untested, kubeadm_addresses = [], {machine.address for machine in cluster.machines}
    for machine in cluster.control_planes:
        evidence = cluster.evidence(machine)
        by_address = _probe_results(evidence) if evidence else {}
        for port in _OUTBOUND_PORTS:
            results = {
                address: answers[port]
                for address, answers in by_address.items()
                if address not in kubeadm_addresses and port in answers
            }
            if not results:
                untested.append(f"{machine}:{port}")
            for address, answer in results.items():
                if evidence and answer not in _NOT_BLOCKED:
                    yield _blocked_problem(evidence.location("reaches"), f"{address}:{port}", answer, machine)
    if untested:
        names = dict.fromkeys(target.rpartition(":")[0] for target in untested)
        yield _untested_problem(list(names), "to the Talos nodes' network from")


def _blocked_problem(location: Location, target: str, answer: str, machine: InspectedMachine) -> Finding:
    problem = "nothing listens at" if answer == "refused" else "cannot connect to"
    hint = "open the port in security groups and firewalls, and make the service listen on that address"
    return blocker(location, f"{problem} {target}", hint, machine.name)


def _untested_problem(targets: list[str], direction: str) -> Finding:
    message = f"no connection was tested {direction} {join_names(targets, limit=4) or 'the control plane nodes'}"
    return unknown(INPUT, message, _EVIDENCE_HINT)


def _inbound_probes(cluster: PreflightCluster, machine: InspectedMachine) -> Iterator[tuple[Location, dict[str, str]]]:
    """Yield the results of port probes from hosts outside the cluster to this machine."""
    for evidence in cluster.external_evidence:
        yield evidence.location("reaches"), _probe_results(evidence).get(machine.address, {})


def _probe_results(evidence: Object) -> dict[str, dict[str, str]]:
    by_address: dict[str, dict[str, str]] = {}
    for target, answer in (evidence.value.get("reaches") or {}).items():
        address, _, port = str(target).rpartition(":")
        by_address.setdefault(address, {})[port] = str(answer)
    return by_address


def check_cluster_api(cluster: PreflightCluster) -> Iterator[Finding]:
    """Find a cluster under Cluster API. Whether it is paused is visible only in its management cluster."""
    for node in kubeadm_node_objects(cluster):
        annotations = node.value["metadata"].get("annotations") or {}
        if any(str(key).startswith(_CLUSTER_API) for key in annotations):
            name = annotations.get(f"{_CLUSTER_API}cluster-name", "NAME")
            namespace = annotations.get(f"{_CLUSTER_API}cluster-namespace", "NAMESPACE")
            message = "belongs to Cluster API, which removes etcd members without a Machine, and recreates machines"
            hint = (
                f"run `kubectl -n {namespace} patch clusters.cluster.x-k8s.io {name} --type merge"
                """ -p '{"spec":{"paused":true}}'` in the management cluster, never resume it, and waive this"""
            )
            yield blocker(location_of(node, "annotations"), message, hint)
            return


def check_tokens(cluster: PreflightCluster) -> Iterator[Finding]:
    secrets = [secret for secret in cluster.all("Secret") if secret.value.get("type") == BOOTSTRAP_TYPE]
    if not secrets and not cluster.all("SecretList"):
        yield unknown(INPUT, "no bootstrap token was provided", "use --kubeconfig, with permission to read Secrets")
        return
    hint = _GENERATE_HINT if cluster.plan.token else _NO_STACK_HINT
    candidates = [secret for secret in secrets if cluster.plan.token in ("", token_fields(secret).get("token-id"))]
    if not candidates:
        description = f"bootstrap token {cluster.plan.token}" if cluster.plan.token else "bootstrap token"
        yield blocker(INPUT, f"there is no {description}, so Talos nodes cannot join", hint)
        return
    errors = {id(secret): list(_token_errors(token_fields(secret), cluster.plan.now)) for secret in candidates}
    usable = [secret for secret in candidates if not errors[id(secret)]]
    for secret in () if usable else candidates:
        yield blocker(location_of(secret), f"the bootstrap token {join_names(errors[id(secret)])}", hint)
    expirations = [_expiration(token_fields(secret)) for secret in usable]
    lasting = [expiration for expiration in expirations if expiration is None or expiration - cluster.plan.now > _SOON]
    if usable and not lasting:
        message = "the bootstrap token expires within a day, after which nodes cannot join"
        yield warning(location_of(usable[0]), message, hint)


def _token_errors(token: Mapping[str, str], now: datetime) -> Iterator[str]:
    """Yield the reasons why a token is unusable. They never include the token's secret."""
    expiration = _expiration(token)
    if expiration and expiration <= now:
        yield f"expired on {expiration:%Y-%m-%d}"
    if token.get(_USAGE) != "true":
        yield f"is not enabled for authentication ({_USAGE})"
    groups = token.get("auth-extra-groups", "").split(",")
    if missing := [group for group in TOKEN_GROUPS if group not in groups]:
        yield f"is not in {join_names(missing)}"


def token_fields(secret: Object) -> dict[str, str]:
    """Return the fields of a token's Secret, except ``token-secret``."""
    data, plain = secret.value.get("data") or {}, secret.value.get("stringData") or {}
    fields = {**{key: _decode(str(value)) for key, value in data.items()}, **plain}
    return {key: str(value) for key, value in fields.items() if key != "token-secret"}


def _decode(value: str) -> str:
    """Decode a Secret value. Return "" if it is not base64, as in a file that another tool encrypted."""
    try:
        return base64.b64decode(value).decode()
    except ValueError:
        return ""


def _expiration(token: Mapping[str, str]) -> datetime | None:
    """Return the token's expiration, if any. An invalid time counts as expired."""
    text = token.get("expiration", "")
    if not text:
        return None
    try:
        expiration = datetime.fromisoformat(text)
    except ValueError:
        return datetime.min.replace(tzinfo=UTC)
    return expiration if expiration.tzinfo else expiration.replace(tzinfo=UTC)
