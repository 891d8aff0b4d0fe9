"""The stack file keys that a pull request may change and still get a preview with the stack's credentials.

A key needs review if it selects a host, an account, another stack, a file, a program or an existing platform resource
that a preview uses. Hosts that only the nodes contact are allowed. So are the addresses of nodes, because a preview
sends no secret to a node that it has not verified. A key that is not listed needs review.

The policy applies to a cluster after its shared files are merged, so ``extends`` itself has no entry.
"""

from collections.abc import Mapping
from enum import Enum, auto
from typing import TypeAlias


class Permission(Enum):
    """What a pull request may do to a key and to everything below it."""

    ALLOWED = auto()
    REUSE = auto()
    """Only choose a value that a key of the same name already has. The value becomes part of a platform API URL."""
    REVIEW = auto()


Policy: TypeAlias = Permission | Mapping[str, "Policy"]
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
    "name role address zone image interface customLinks retire hold replaces data count from"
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
    volumes={ANY_NAME: _keys("disk minSize filesystem roles")},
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
    secrets=_keys(review="generate importFrom", rotations=_keys("talos kubernetes token")),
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
