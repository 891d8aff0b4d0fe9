"""Find the changes to a stack file that must be reviewed before a preview runs with credentials.

A key needs review if it selects a host, an account, another stack, a file, a program or an existing platform resource
that a preview uses. Hosts that only the nodes contact are allowed. So are the addresses of nodes, because a preview
sends no secret to a node that it has not verified. A key that is not listed needs review.

The policy applies to a cluster after its shared files are merged, so ``extends`` itself has no entry.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any

from talos_stacks.findings import Finding, Location, Path, show
from talos_stacks.project import PROJECT
from talos_stacks.topology.stackfile.document import StackDocument
from talos_stacks.topology.stackfile.syntax import PARTS

REVIEW_HINT = "merge this change separately; see docs/how-to/ci.md#what-a-pull-request-can-access"


class Permission(Enum):
    """What a pull request may do to a key and to everything below it."""

    ALLOWED = auto()
    REUSE = auto()
    """Only choose a value that a key of the same name already has. The value becomes part of a platform API URL."""
    REVIEW = auto()


type Policy = Permission | Mapping[str, Policy]
"""The policy of a value. The items of a list have the policy of the list."""
ANY_NAME = "*"
"""The key for the entries of a map whose names the user chooses."""


def _keys(allowed: str = "", *, reuse: str = "", review: str = "", **sections: Policy) -> dict[str, Policy]:
    lists = {Permission.ALLOWED: allowed, Permission.REUSE: reuse, Permission.REVIEW: review}
    return {**{key: permission for permission, keys in lists.items() for key in keys.split()}, **sections}


_BOND = _keys("mode members xmitHashPolicy lacpRate miimon")
_LINK = _keys("name mtu", bond=_BOND, vlan=_keys("id mtu"))
_ADDRESSING = _keys("addresses dhcp mtu", routes=_keys("to via"))
_OTHER_LINK = _ADDRESSING | _keys(
    "dummy", port=_keys("mac busPath driver"), bond=_BOND, bridge=_keys("ports stp"), vlans=_ADDRESSING | _keys("id")
)
_DISK = _keys("ambiguous busPath serial wwid uuid path model type size match")
_SYSTEM_VOLUME = _keys("size type")
_PLACEMENT = _keys("controlplane worker")
_ZONE_NETWORK = _keys("gateway nameservers timeServers registryMirrors", proxy=_keys("http https noProxy"))

_NODE = _keys(
    "name role address publicAddress zone image interface customLinks retire hold replaces data count from"
    " cores memory diskSize vmId bios cpu scsiController mac tpm flavor availabilityZone type"
    " bridge vlan diskCache onBoot smbiosSerial",
    reuse="host datastore",
    review="adopt port bmc",
    otherLinks={ANY_NAME: _OTHER_LINK},
    diskEncryption=_keys("tpm kms nodeID passphrase"),
    link=_LINK,
    disks={ANY_NAME: _DISK},
    installDisk=_DISK,
    pci=_keys("mapping device pcie rombar xvga"),
    networkDevices=_keys("bridge vlan mac"),
    volumes={
        ANY_NAME: _keys(
            "slot size type iops availabilityZone filesystem cache retire", reuse="datastore", review="adopt"
        )
    },
    bootVolume=_SYSTEM_VOLUME,
    rootVolume=_SYSTEM_VOLUME,
    ephemeral=_keys("size iops slot cache", reuse="datastore", review="adopt"),
)
_PLATFORM = _keys(
    "imageFormat bridge vlan dhcp cpu scsiController pciMappings sharedDatastores availabilityZone routesPods"
    " loadBalancer diskCache onBoot smbiosSerial",
    reuse="host datastore",
    review="kind endpoint authUrl insecure region applicationCredential user project zone foundation imageDatastore"
    " pool network externalNetwork securityGroups loadBalancerPool vipPort floatingAddress vpc privateNetwork gateway"
    " talosApi kubernetesApi imageBucket bootImage talosPlatform",
    link=_LINK,
    volumes={ANY_NAME: _keys("disk minSize filesystem roles retire")},
    serverGroups=_PLACEMENT,
    placementGroups=_PLACEMENT,
    bootVolume=_SYSTEM_VOLUME,
    rootVolume=_SYSTEM_VOLUME,
)
_IMAGE = _keys(
    "talos architecture keepExtensionOrder extensions extraKernelArgs secureBoot schematicId installerName installer"
    " tag",
    overlay=_keys("image name options"),
    customization=_keys(
        "bootloader", meta=_keys("key value"), secureboot=_keys("enrollKeys includeWellKnownCertificates")
    ),
)
_CLUSTER = _keys(
    "architecture imported talosAccess allowSchedulingOnControlPlanes bootstrapNode data",
    review="name endpoint remoteAccess imageFactory bootstrap backup",
    versions=_keys("talos kubernetes contract contractProof withoutDefaults allowUntested"),
    secrets=_keys(review="generate importFrom", rotations=_keys("talos kubernetes etcd token")),
    network=_ZONE_NETWORK
    | _keys(
        "nodes vip interface cni kubeProxy podSubnets serviceSubnets dnsDomain discovery exactAddresses",
        cniPorts=_keys("tcp udp ipip"),
    ),
    apiServer=_keys(
        "certSANs loadBalancers encryption",
        oidc=_keys("issuer clientId usernameClaim usernamePrefix groupsClaim groupsPrefix extraScopes"),
    ),
    kubelet=_keys(servingCertificates=_keys("approver metricsServer")),
    manifests=_keys(
        "folders bootstrapOnly",
        # A preview reads the rendered charts in patches/. It neither downloads them nor runs Helm.
        charts={ANY_NAME: _keys("repository chart version digest namespace podSecurity apiVersions hooks values")},
        gitops=_keys("tool repository path revision knownHosts prune"),
    ),
    firewall=_keys("talosApi kubernetesApi kubelet", workloads={ANY_NAME: _keys("tcp udp sources")}),
    images={ANY_NAME: _IMAGE},
    zones={ANY_NAME: _ZONE_NETWORK | _keys("network registryMirrorsOf storage data", nodes=_NODE)},
    roles={ANY_NAME: _keys("machineType labels taints workersAtOnce", nodes=_NODE)},
    platform=_PLATFORM,
    nodes=_NODE,
    kubeadm=_keys("upTo", review="nodes configuration evidence", waivers=_keys("check object reason")),
    rollout=_keys(
        "applyMode rebootMode workersAtOnce soak timeout staged acceptQuorumLoss acceptUnreadableSecrets",
        after=_keys("stack soak"),  # A preview does not read these stacks.
        drain=_keys("timeout onTimeout loadBalancerDelay"),
        healthCheckTimeout=Permission.ALLOWED,
        tryTimeout=Permission.ALLOWED,
        healthChecks=_keys("preset enabled apiVersion kind namespace name labelSelector expr heartbeat holdFor"),
        reset=_keys("systemLabelsToWipe reboot"),
        workloadCheck=_keys("enabled excludeNamespaces timeout"),
    ),
    waivers=_keys("check node path value reason rule"),
)
_FOUNDATION = _keys(
    review="name project zone network gateway",
    database=_keys(
        "address type postgresql highAvailability name user",
        review="id",
        volume=_keys("size iops"),
        backups=_keys("every keep"),
        password=_keys("version", review="secret"),
    ),
    buckets={ANY_NAME: _keys("versioning", review="id")},
    registry=_keys(review="id"),
    secrets={ANY_NAME: _keys(review="id")},
)
POLICIES: Mapping[str, Policy] = {"cluster": _CLUSTER, "foundation": _FOUNDATION}
"""The policy of each config key. All other config keys, and all top-level keys but ``config``, need review."""


@dataclass(frozen=True)
class _Guarded:
    """A value that a pull request may not change freely. Instances are equal if the value has not changed."""

    identity: Path
    """The path with names in place of list indexes, so that inserting a node does not change the others."""
    text: str
    """The value's ``repr``, in which 1 and true differ."""
    path: Path = field(compare=False)
    shown: str = field(compare=False)


def changes_needing_review(target: StackDocument, request: StackDocument, project: str) -> Iterator[Finding]:
    """Yield what the request changes beyond the allowed keys. ``project`` is the name in Pulumi.yaml."""
    spellings = {f"{prefix}{part}": part for part in POLICIES for prefix in ("", f"{PROJECT}:", f"{project}:")}
    parts = {key: part for key, part in spellings.items() if ("config", key) in target.lines}
    policy = {"config": {key: POLICIES[part] for key, part in parts.items()}}
    old, new = (dict(_guarded_values(document.values, policy, (), ())) for document in (target, request))

    def is_in_part(path: Path) -> bool:
        return len(path) > 2 and path[0] == "config" and path[1] in parts

    def locate(path: Path) -> Location:
        short = (*PARTS[parts[str(path[1])]], *path[2:]) if is_in_part(path) else path
        return Location(request.inherited.get(path, request.file), request.lines.get(path), short)

    reusable = {(value.path[-1], value.text) for value, permission in old.items() if permission is Permission.REUSE}
    for value, permission in new.items():
        if value not in old and not (permission is Permission.REUSE and (value.path[-1], value.text) in reusable):
            change = f"the change to {value.shown}" if is_in_part(value.path) else "the change"  # it may be a secret
            yield Finding(locate(value.path), f"{change} needs review before a preview", REVIEW_HINT)
    kept = {value.identity for value in new}
    for value, permission in old.items():
        is_in_named_entry = value.identity != value.path  # a node may be removed with all of its keys
        if permission is Permission.REVIEW and value.identity not in kept and not is_in_named_entry:
            yield Finding(locate(value.path), "the removal needs review before a preview", REVIEW_HINT)
    for finding in request.misread:
        if is_in_part(finding.location.path):
            yield replace(finding, location=locate(finding.location.path))


def _guarded_values(value: Any, policy: Policy, path: Path, identity: Path) -> Iterator[tuple[_Guarded, Permission]]:
    if isinstance(value, dict) and isinstance(value.get("secure"), str):
        # Pulumi decrypts a ciphertext wherever it is, so a copy under another key could reveal it.
        yield _Guarded(identity, repr(value), path, "an encrypted value"), Permission.REVIEW
    elif policy is Permission.REVIEW or policy is Permission.REUSE:
        yield _Guarded(identity, repr(value), path, show(value)), policy
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from _guarded_values(item, _policy_of(policy, key), (*path, key), (*identity, key))
    elif isinstance(value, list):
        for index, item in enumerate(value):
            name = repr(item["name"]) if isinstance(item, dict) and "name" in item else index
            yield from _guarded_values(item, policy, (*path, index), (*identity, name))
    elif value is not None and not _allows_everything(policy):  # the program would parse a cluster in a JSON string
        yield from _guarded_values(value, Permission.REVIEW, path, identity)


def _policy_of(parent: Policy, key: str) -> Policy:
    if key == "<<":  # a parser could take it for a merge key, although it is quoted or tagged
        return Permission.REVIEW
    return parent if isinstance(parent, Permission) else parent.get(key, parent.get(ANY_NAME, Permission.REVIEW))


def _allows_everything(policy: Policy) -> bool:
    if isinstance(policy, Permission):
        return policy is Permission.ALLOWED
    return all(map(_allows_everything, policy.values()))
