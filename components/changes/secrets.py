"""Rules for a rotation, for the encryption at rest of Secrets, and for the issuer of service account tokens.

Control planes change one at a time but share one etcd, so each must be able to read what the others write.

Talos derives a token's issuer and audience from the cluster endpoint. An API server rejects a token unless it accepts
the issuer and one of the audiences, and a kubelet renews a pod's token only as it nears its expiry.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from talos_stacks.findings import NOTHING, Finding, Location, join_names, merge_by_node, plural
from talos_stacks.lifecycle.health.quorum import ACCEPT_HINT
from talos_stacks.lifecycle.rotation.spec import ETCD_DOCUMENT
from talos_stacks.machineconfig.checks.waivers import ENCRYPTION_PROVIDER, TOKEN_ISSUER
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machineconfig.token_settings import (
    API_SERVER_ARGUMENTS,
    AUDIENCES_FLAG,
    ISSUER_FLAG,
    SERVICE_ACCOUNT_KIND,
    TokenSettings,
)
from talos_stacks.machinery.encryption import ENCRYPTION_KIND, IDENTITY, listed_resources, provider_names
from talos_stacks.machinery.fields import SECRETBOX_KEY
from talos_stacks.machinery.releases.talos_features import encrypts_in_steps, uses_etcd_documents
from talos_stacks.machinery.releases.versions import parse_tag
from talos_stacks.state.resource import ETCD, KINDS
from talos_stacks.state.update_records import ChangeRecord
from talos_stacks.topology import Node, Topology

from ..runtime.messages import node_list
from .change import StackChange

_ETCD_MANUAL = "docs/how-to/secrets.md#rotate-the-etcd-ca"
_CA_STEPS = "all nodes trust the new CA, then switch to it, then drop the old one"
_STEPS = {
    "talos": _CA_STEPS,
    "kubernetes": _CA_STEPS,
    ETCD: "the control plane nodes trust the new CA, then switch to it, then drop the old one. etcd and kube-apiserver"
    " restart twice on each, one node at a time",
    "token": "the new token is created in Kubernetes, all nodes get it and restart their kubelets, the control"
    " planes also restart their API servers one at a time, then the old one is deleted",
}
_FOLLOW_UP = {
    "talos": "Old talosconfigs stop working: issue new ones with `talos-stacks access --role ROLE --out FILE`",
    "kubernetes": "Old kubeconfigs stop working: run `talos-stacks kubeconfig --force`. The pods that have the old"
    " CA are restarted, one of each workload at a time (docs/how-to/secrets.md#phases-of-a-ca-rotation)",
    ETCD: "Client certificates from the old CA stop working, such as one that scrapes etcd's metrics. Only the state"
    f" keeps the key of older snapshots ({_ETCD_MANUAL})",
    "token": "No node can join with the old token: machine configs that were generated elsewhere need the new one",
}
"""What the user must do after each kind of rotation."""
_ENCRYPTION = ("apiServer", "encryption")
_ACCEPT_UNREADABLE = ("rollout", "acceptUnreadableSecrets")
_ENCRYPTION_MANUAL = "docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest"
_CUSTOM_MANUAL = "docs/how-to/migrate-from-kubeadm.md#encrypted-clusters"
_RESTORE_PATCH = f"restore the previous {ENCRYPTION_KIND} until the kubeadm section is removed"
_STACK_PROVIDERS = (IDENTITY, f"secretbox {SECRETBOX_KEY}")
"""The providers that ``apiServer.encryption`` can configure without a patch."""
_INVALID = "the service account tokens of all running pods become invalid"
_ENDPOINT_MANUAL = "docs/how-to/networking.md#change-the-endpoint"


def check_rotation_counters(change: StackChange) -> Iterator[Finding]:
    """Reject a rotation counter that decreases, skips a number, or increases while the cluster is partly created."""
    state = change.state
    for kind, secret in KINDS.items():
        desired = getattr(change.topology.secrets.rotations, kind)
        current = state.started_rotations.get(kind, 0)
        path = ("secrets", "rotations", kind)
        if desired < current:
            message = f"is below the rotation count of the {secret} ({current}), and a rotation cannot be undone"
            yield Finding.at(
                path, desired or NOTHING, message, f"set it to {current}, or {current + 1} to rotate again"
            )
        elif desired > current and state.nodes and not state.is_bootstrapped:
            message = "cannot be applied yet: nodes are configured, but the cluster is not bootstrapped"
            yield Finding.at(path, desired, message, f"set it to {current}, run `up`, then rotate")
        elif desired > current + 1 and state.is_bootstrapped:
            message = f"asks for more than one rotation: the {secret} was rotated {plural(current, 'time')}"
            yield Finding.at(path, desired, message, f"set it to {current + 1}")
        elif desired > current and kind == ETCD:
            for message, steps in _etcd_obstacles(change):
                yield Finding.at(path, desired, message, f"keep it at {current} for now, and {steps}")


def _etcd_obstacles(change: StackChange) -> Iterator[tuple[str, str]]:
    """Yield each problem with its steps. The rotation precedes all other changes, so only the deployed nodes count."""
    state, needed = change.state, uses_etcd_documents.contract
    control_planes = [node for node in state.nodes.values() if node.is_controlplane]
    if lacking := [node.name for node in control_planes if not node.configuration.of_kind(ETCD_DOCUMENT)]:
        message = f"needs etcd to trust two CAs, which takes an {ETCD_DOCUMENT} on {join_names(lacking)}"
        steps = f"raise the contract to {needed} with `talos-stacks raise-contract` and `up` ({_ETCD_MANUAL})"
        running = filter(None, (parse_tag(release.version) for release in state.releases.values()))
        if not all(map(uses_etcd_documents, running)):
            steps = f"upgrade all nodes to Talos {needed}, then {steps}"
        yield message, steps
    if len(control_planes) == 2 and not change.topology.rollout.accept_quorum_loss:
        message = "restarts etcd on one of two control plane nodes at a time, so etcd would lose quorum"
        yield message, f"add a third control plane node first; {ACCEPT_HINT}"


def describe_rotations(change: StackChange) -> Iterator[str]:
    """Describe each pending rotation, including one that an interrupted update started."""
    for kind in change.pending.rotations:
        nodes = [node for node in change.state.nodes.values() if node.is_controlplane or kind != ETCD]
        yield (
            f"the {KINDS[kind]} is rotated on {plural(len(nodes), 'node')} before any other change:"
            f" {_STEPS[kind]}. No node reboots, and the configs in the state are updated. {_FOLLOW_UP[kind]}"
        )


@dataclass(frozen=True)
class _Providers:
    """The old and new encryption providers of a control plane. It reads with all of them, and writes with the first."""

    node: Node
    old: tuple[str, ...]
    new: tuple[str, ...]

    @property
    def drops_write_key(self) -> bool:
        """Whether the node could no longer read what it writes now."""
        return self.old[0] not in self.new

    @property
    def lacks_new_write_key(self) -> bool:
        """Whether the node cannot yet read what the others write after their change."""
        return self.new[0] not in self.old

    @property
    def starts_encrypting(self) -> bool:
        return self.old[0] == IDENTITY != self.new[0]


def check_secrets_stay_readable(change: StackChange) -> Iterator[Finding]:
    """Reject a change that makes Secrets unreadable, temporarily or permanently."""
    topology, control_planes = change.topology, _compare_providers(change)
    if nodes := [keys.node for keys in control_planes if _upgrade_needs_encryption(change, keys)]:
        message = f"does not start with the config of {node_list(nodes)}, which has no encryption at rest"
        hint = f"enable encryption on the current Talos version, then upgrade ({_ENCRYPTION_MANUAL})"
        yield Finding.at(topology.place_of_talos(nodes[0]), topology.talos_of(nodes[0]), message, hint)
    elif dropping := [keys for keys in control_planes if keys.drops_write_key]:
        message = f"would make the current Secrets unreadable on {node_list(keys.node for keys in dropping)}"
        yield _setting_finding(topology, message, _intermediate_step(topology, dropping[0]))
    else:
        yield from _check_enabling(topology, control_planes)
        yield from _check_other_resources(change)


def check_leftover_acceptance(change: StackChange) -> Iterator[Finding]:
    """Warn that ``rollout.acceptUnreadableSecrets`` is no longer needed."""
    is_accepted = change.topology.rollout.accept_unreadable_secrets
    if is_accepted and not any(keys.lacks_new_write_key for keys in _compare_providers(change)):
        message = "is only for the update that enables encryption at rest"
        yield Finding.at(_ACCEPT_UNREADABLE, True, message, "remove the key")


def check_removed_providers(change: StackChange) -> Iterator[Finding]:
    """Reject removing a provider that older Secrets may still need."""
    affected: dict[str, list[str]] = {}
    for resource in ("secrets", *_other_resources(change)):
        control_planes = [keys for keys in _compare_providers(change, resource) if not keys.drops_write_key]
        removed = {name for keys in control_planes for name in keys.old[1:] if name not in keys.new}
        if removed := {name for name in removed if not change.state.record.can_return_to(_unused(resource), name)}:
            affected.setdefault(", ".join(sorted(removed)), []).append("Secrets" if resource == "secrets" else resource)
    for providers, resources in affected.items():
        names = " and ".join(resources)
        manual = _ENCRYPTION_MANUAL if resources == ["Secrets"] else _CUSTOM_MANUAL
        message = f"removes {providers}: {names} that were written with it become unreadable"
        hint = f"restore the previous value, or rewrite all {names} and waive this for one update ({manual})"
        yield replace(_setting_finding(change.topology, message, hint), check=ENCRYPTION_PROVIDER)


def remember_unused_providers(change: StackChange, record: ChangeRecord) -> ChangeRecord:
    """Return the record with the providers that have only read since they were added, and so may be removed again."""
    for resource in ("secrets", *_other_resources(change)):
        control_planes = _compare_providers(change, resource)
        if any(keys.old[0] != keys.new[0] for keys in control_planes):
            record = record.without(_unused(resource))
            continue
        listed = {name for keys in control_planes for name in keys.old}
        for name in {name for keys in control_planes for name in keys.new} - listed:
            record = record.with_earlier(_unused(resource), name)
    return record


def _unused(resource: str) -> str:
    return f"unused providers of {resource}"


def describe_encryption_step(change: StackChange) -> Iterator[str]:
    control_planes = _compare_providers(change)
    if any(keys.starts_encrypting for keys in control_planes):
        yield (
            "new Secrets are encrypted at rest from now on, and existing ones when they are rewritten: run"
            " `talos-stacks kubeadm finish` after this update, which shows how"
        )
    elif change.topology.api_server.encryption == "custom":
        return
    elif any(keys.old[0] == IDENTITY and len(keys.new) > len(keys.old) for keys in control_planes):
        yield "API servers can read encrypted Secrets after this update: then set `apiServer.encryption` to `writes`"


def _check_enabling(topology: Topology, control_planes: Sequence[_Providers]) -> Iterator[Finding]:
    lacking = [keys for keys in control_planes if keys.lacks_new_write_key]
    if not lacking or len(topology.controlplanes) == 1:
        return
    message = (
        f"encryption at rest is being enabled ({', '.join(keys.node.name for keys in lacking)}), and control planes get"
        " the key one at a time: until all have it, the others cannot read newly written Secrets or verify service"
        " account tokens"
    )
    if lacking[0].new[0] == IDENTITY:
        names = node_list(keys.node for keys in lacking)
        message = f"would write Secrets in plaintext, which {names} cannot read until their own update"
    if topology.kubeadm:
        hint = f"set `apiServer: {{ encryption: {topology.versions.plain} }}` until the kubeadm section is removed"
        if topology.api_server.encryption == "custom":
            hint = _RESTORE_PATCH
        yield Finding.at(("kubeadm",), NOTHING, f"{message}; the kubeadm control planes never get the key", hint)
    elif any(keys.old[0] == keys.new[0] for keys in control_planes):
        return  # An interrupted update has already enabled it on some. Going back would make Secrets unreadable.
    elif topology.versions.encryption_in_steps:
        yield _setting_finding(topology, message, _intermediate_step(topology, lacking[0]))
    elif not topology.rollout.accept_unreadable_secrets:
        hint = (
            "set `apiServer: { encryption: none }`, or choose a quiet time and set this key to true for one update"
            f" ({_ENCRYPTION_MANUAL})"
        )
        yield Finding.at(_ACCEPT_UNREADABLE, NOTHING, message, hint)


def _other_resources(change: StackChange) -> list[str]:
    """Return the resources and wildcards other than Secrets that an old or a new config lists."""
    resources: set[str] = set()
    for old, node in change.control_planes:
        resources.update(listed_resources(old.configuration))
        if new := change.render(node):
            resources.update(listed_resources(new.configuration))
    return sorted(resources - {"secrets"})


def _check_other_resources(change: StackChange) -> Iterator[Finding]:
    """Reject a change that makes a resource other than Secrets unreadable, temporarily or permanently."""
    for resource in _other_resources(change):
        control_planes = _compare_providers(change, resource)
        if dropping := [keys for keys in control_planes if keys.drops_write_key]:
            message = f"would make the current {resource} unreadable on {node_list(keys.node for keys in dropping)}"
            yield _setting_finding(change.topology, message, _patch_step(dropping[0], resource))
        else:
            yield from _check_new_writer(change.topology, control_planes, resource)


def _check_new_writer(topology: Topology, control_planes: Sequence[_Providers], resource: str) -> Iterator[Finding]:
    """Reject writing a resource with a provider that not every control plane reads it with yet."""
    lacking = [keys for keys in control_planes if keys.lacks_new_write_key]
    if not lacking or len(topology.controlplanes) == 1:
        return
    writer = lacking[0].new[0]
    message = (
        f"would write {resource} with {writer}, which {node_list(keys.node for keys in lacking)} cannot read until"
        " their own update"
    )
    if topology.kubeadm:
        yield _setting_finding(topology, f"{message}; the kubeadm control planes never get it", _RESTORE_PATCH)
    elif not any(keys.old[0] == keys.new[0] for keys in control_planes):  # or else an interrupted update must finish
        hint = f"{_patch_step(lacking[0], resource)}; then move {writer} to the front in a second update"
        yield _setting_finding(topology, message, hint)


def _patch_step(keys: _Providers, resource: str = "") -> str:
    """Return the next step for providers that a patch lists. ``resource`` may share its entry with others so far."""
    if keys.lacks_new_write_key:
        step = f"keep {keys.old[0]} first, list {keys.new[0]} after it"
    else:
        step = f"list {keys.new[0]} first, keep {keys.old[0]} after it"
    if resource:
        step = f"give {resource} an entry of its own, {step}"
    return f"in the patch with the {ENCRYPTION_KIND}, {step}, and run `up` ({_CUSTOM_MANUAL})"


def _setting_finding(topology: Topology, message: str, hint: str) -> Finding:
    return Finding.at(_ENCRYPTION, topology.api_server.encryption or NOTHING, message, hint)


def _intermediate_step(topology: Topology, keys: _Providers) -> str:
    """Return the hint that names the setting to apply first, or to stay at."""
    if topology.kubeadm and not topology.versions.encryption_in_steps:
        return "restore the encryption key; if kubeadm's API servers lack it, delete the Secrets that they cannot read"
    if not topology.versions.encryption_in_steps:
        return "restore the encryption key"
    if topology.api_server.encryption == "custom":
        return _patch_step(keys)
    if keys.old[0] not in _STACK_PROVIDERS:
        return f"restore the previous value, and the patch that has {keys.old[0]} ({_CUSTOM_MANUAL})"
    writer = keys.old[0] if keys.lacks_new_write_key else keys.new[0]
    setting = "reads" if writer == IDENTITY else "writes"
    return f"set it to `{setting}` and run `up` first ({_ENCRYPTION_MANUAL})"


def _compare_providers(change: StackChange, resource: str = "secrets") -> list[_Providers]:
    """Return the providers of each control plane that stays or succeeds the last one, even if they do not change."""
    return [
        _Providers(node, provider_names(old.configuration, resource), provider_names(new.configuration, resource))
        for old, node in change.control_planes
        if not change.is_repair(node, ENCRYPTION_PROVIDER) and (new := change.render(node))
    ]


def _upgrade_needs_encryption(change: StackChange, keys: _Providers) -> bool:
    """Return whether the node has no encryption, and is upgraded to a Talos version that rejects such a config."""
    installed = change.state.releases.get(keys.node.name)
    running = parse_tag(installed.version) if installed else None
    runs_older = running is not None and not encrypts_in_steps(running)
    gets_newer = encrypts_in_steps(change.topology.talos_of(keys.node))
    return runs_older and gets_newer and keys.old == (IDENTITY,)


def check_tokens_stay_valid(change: StackChange) -> Iterator[Finding]:
    """Reject an endpoint, issuer or audience that invalidates the service account tokens of running pods."""
    findings = []
    for final, old, new in _compare_token_settings(change):
        if not (flag := new.rejected_part(old)):
            continue
        if old.endpoint != new.endpoint and old.issuers[0] == old.endpoint:
            findings.append(_endpoint_finding(final, old.endpoint))
        else:
            part = "issuer" if flag == ISSUER_FLAG else "audiences"
            message = f"the API server no longer accepts the {part} that it uses now, so {_INVALID}"
            findings.append(
                _patch_finding(final, flag, message, f"keep the current {part} accepted ({_ENDPOINT_MANUAL})")
            )
    yield from merge_by_node(replace(finding, check=TOKEN_ISSUER) for finding in findings)


def check_new_issuer(change: StackChange) -> Iterator[Finding]:
    """Warn when API servers start to use an issuer that the others do not accept yet."""
    message = "until all control planes have changed, some API servers reject the tokens of the new issuer"
    hint = f"add the new issuer as an accepted one in a separate update first ({_ENDPOINT_MANUAL})"
    yield from merge_by_node(
        _patch_finding(final, ISSUER_FLAG, message, hint)
        for final, old, new in _compare_token_settings(change)
        if len(change.topology.controlplanes) > 1 and old.rejected_part(new) and not new.rejected_part(old)
    )


def rejects_new_tokens(change: StackChange, name: str) -> bool:
    """Return whether a control plane that keeps its config would reject the tokens of those that change."""
    return any(old.rejected_part(new) for final, old, new in _compare_token_settings(change) if final.node.name == name)


def _compare_token_settings(change: StackChange) -> Iterator[tuple[FinalConfig, TokenSettings, TokenSettings]]:
    """Yield each control plane's new config and its old and new settings, unless those are secrets or a repair."""
    for old, node in change.control_planes:
        if not change.is_repair(node, TOKEN_ISSUER) and (final := change.render(node)):
            new = TokenSettings.of(final.configuration)
            if not any(map(has_placeholder, (*new.issuers, *new.audiences))):
                yield final, TokenSettings.of(old.configuration), new


def _endpoint_finding(final: FinalConfig, old: str) -> Finding:
    if final.configuration.of_kind(SERVICE_ACCOUNT_KIND):
        patch = f'a {SERVICE_ACCOUNT_KIND} with issuer: {{issuerURL: "{old}"}}'
    else:
        patch = f'cluster: {{apiServer: {{extraArgs: {{{ISSUER_FLAG}: "{old}", {AUDIENCES_FLAG}: "{old}"}}}}}}'
    message = f"replaces {old} as the issuer and audience of tokens, so {_INVALID}"
    hint = f"keep the old issuer with a control plane patch: {patch} ({_ENDPOINT_MANUAL})"
    finding = Finding.at(("endpoint",), final.topology.endpoint.url, message, hint)
    return replace(finding, location=Location(path=finding.location.path, nodes=(final.node.name,)))


def _patch_finding(final: FinalConfig, flag: str, message: str, hint: str) -> Finding:
    """Return a finding at the flag or the document key that decides."""
    if final.find(*API_SERVER_ARGUMENTS, flag) is not None or not final.configuration.of_kind(SERVICE_ACCOUNT_KIND):
        return final.finding(message, hint, path=(*API_SERVER_ARGUMENTS, flag))
    has_audiences = flag == AUDIENCES_FLAG and any(final.all_at("accepted", "audiences", kinds=(SERVICE_ACCOUNT_KIND,)))
    path = ("accepted", "audiences") if has_audiences else ("issuer", "issuerURL")
    return final.finding(message, hint, title=SERVICE_ACCOUNT_KIND, path=path)
