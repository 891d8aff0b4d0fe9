"""The table of effects: how each key of the stack file is seen to take effect on a node, or why it is not checked.

A test fails for a key that no row names.
"""

from collections.abc import AsyncIterator, Callable, Iterable
from dataclasses import dataclass, field

from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.lifecycle.inspection import probes
from talos_stacks.lifecycle.inspection.fault import Fault, without_waived
from talos_stacks.lifecycle.inspection.probes import RunningNode


@dataclass(frozen=True)
class Effect:
    """One row. ``keys`` are separated by spaces, ``a.{b,c}`` stands for two, and ``a.*`` for all below a."""

    name: str
    keys: str
    evidence: str
    """The resource that shows the effect, or the reason why there is no check."""
    probe: Callable[[RunningNode], AsyncIterator[Fault]] | None = field(default=None, repr=False)


_LINK = "{name,mtu,vlan.*,bond.members}"
_BOND_OPTIONS = "bond.{mode,lacpRate,miimon,xmitHashPolicy}"
SECURE_BOOT = Effect("Secure Boot state", "images.secureBoot", "`SecurityState`", probes.probe_secure_boot)
GATED = (
    Effect(
        "volumes and encryption",
        "platform.volumes.* nodes.{disks.*,volumes.*,ephemeral.*,diskEncryption.*}",
        "`VolumeStatus`: the phase, the filesystem, the encryption provider and its keys",
        probes.probe_volumes,
    ),
    Effect("system disk", "nodes.installDisk.*", "`SystemDisk` and `Disk`", probes.probe_system_disk),
    Effect(
        "links",
        f"platform.link.{_LINK} nodes.link.{_LINK} nodes.{{address,interface,customLinks}} zones.{{network,gateway}}"
        " network.{nodes,gateway,interface} nodes.otherLinks.{addresses,mtu,dummy,port.*,routes.*,bond.members}"
        " nodes.otherLinks.bridge.ports nodes.otherLinks.vlans.{id,mtu,addresses,routes.*}",
        "`LinkStatus`, `AddressStatus` and `RouteStatus`",
        probes.probe_links,
    ),
    SECURE_BOOT,
    Effect("kernel arguments", "images.extraKernelArgs", "`/proc/cmdline`", probes.probe_kernel_arguments),
    Effect(
        "extension services", "images.extensions", "The state of each `ext-` service", probes.probe_extension_services
    ),
)
"""The effects that the health gate checks after each change of a node."""
PROBED = (
    *GATED,
    Effect(
        "manifests",
        "manifests.* kubelet.servingCertificates.* network.{cni,kubeProxy}",
        "`Manifest` and `ManifestStatus`. The sync of the manifests is their gate.",
        probes.probe_manifests,
    ),
)
"""The effects that `status` checks."""
CHECKED_ELSEWHERE = (
    Effect(
        "Talos image",
        "versions.talos architecture imageFactory nodes.image images.{architecture,customization.*,installer}"
        " images.{installerName,keepExtensionOrder,overlay.*,schematicId,tag,talos} platform.talosPlatform",
        "The version, and the schematic ID in `ExtensionStatus`",
    ),
    Effect(
        "Kubernetes components",
        "versions.kubernetes apiServer.{certSANs,encryption,oidc.*} network.{podSubnets,serviceSubnets,dnsDomain}",
        "The kubelet and the static pods run with their current config, and `/readyz` passes",
    ),
    Effect(
        "membership",
        "nodes.{name,retire,hold,replaces} roles.machineType bootstrap.* bootstrapNode kubeadm.*",
        "The etcd member list, and the Nodes",
    ),
    Effect("labels and taints", "roles.{labels,taints} nodes.{role,zone}", "The Node, on which the update sets them"),
    Effect("time", "network.timeServers zones.timeServers", "`TimeStatus`"),
    Effect("credentials", "secrets.* talosAccess", "Calls with the new credentials, and the Secrets that Talos issues"),
    Effect("endpoint", "endpoint network.vip apiServer.loadBalancers", "`status` lists the Nodes through it"),
    Effect("remote access", "remoteAccess.*", "The gates and `status` make their calls through it"),
)
UNCHECKED = (
    Effect(
        "outside services",
        "network.{nameservers,proxy.*,registryMirrors,discovery}"
        " zones.{nameservers,proxy.*,registryMirrors,registryMirrorsOf}",
        "Talos's resources only repeat the config. A wrong value shows when a lookup or an image pull fails.",
    ),
    Effect(
        "link protocols",
        f"platform.link.{_BOND_OPTIONS} nodes.link.{_BOND_OPTIONS} nodes.otherLinks.{_BOND_OPTIONS}"
        " nodes.otherLinks.{dhcp,vlans.dhcp,bridge.stp}",
        "Whether they work depends on the switch or the DHCP server.",
    ),
    Effect(
        "address filters",
        "network.exactAddresses",
        "The filters matter only while another program holds an address on the node.",
    ),
    Effect(
        "firewall",
        "firewall.* network.cniPorts.*",
        "Talos has no status for its nftables rules. The gate uses a new connection, so it detects a lockout.",
    ),
    Effect(
        "scheduling on control planes",
        "allowSchedulingOnControlPlanes",
        "It only removes a taint, which an operator may also set on purpose.",
    ),
    Effect(
        "infrastructure",
        "nodes.{adopt.*,availabilityZone,bios,bootVolume.*,cores,cpu,diskSize,flavor,host,mac,memory}"
        " nodes.{networkDevices.*,pci.*,port,rootVolume.*,scsiController,tpm,type,vmId}"
        " nodes.{bridge,datastore,diskCache,onBoot,smbiosSerial,vlan} platform.{diskCache,onBoot,smbiosSerial}"
        " platform.{applicationCredential,authUrl,availabilityZone,bootVolume.*,bridge,cpu,datastore,dhcp,endpoint}"
        " platform.{externalNetwork,floatingAddress,foundation,gateway.*,host,imageBucket,imageDatastore,imageFormat}"
        " platform.{insecure,kind,loadBalancer,loadBalancerPool,network.*,pciMappings,placementGroups.*,pool}"
        " platform.{bootImage,privateNetwork,project,region,rootVolume.*,routesPods,securityGroups,serverGroups.*}"
        " platform.{kubernetesApi.*,scsiController,sharedDatastores,talosApi.*,user.*,vipPort,vlan,vpc,zone}",
        "They configure the platform, and a refresh verifies them.",
    ),
    Effect("BMC", "nodes.bmc.*", "They apply only when a server is booted or removed. `doctor` checks the BMC."),
    Effect(
        "program settings",
        "name imported versions.{contract,contractProof,withoutDefaults,allowUntested} rollout.* backup.* waivers.*"
        " data extends nodes.{count,from,data} roles.{nodes,workersAtOnce} zones.{data,nodes,storage}",
        "They control talos-stacks or its templates.",
    ),
)


@dataclass(frozen=True)
class Inspection:
    """The faults of a node by the name of their effect, and the error for each effect that could not be probed."""

    faults: dict[str, list[Fault]]
    unknown: dict[str, str]

    @property
    def all_faults(self) -> list[Fault]:
        """The faults of all effects."""
        return [fault for faults in self.faults.values() for fault in faults]

    def new_since(self, before: "Inspection") -> list[Fault]:
        """Return the blocking faults that the node is known not to have had in an earlier inspection."""
        return [
            fault
            for name, faults in self.faults.items()
            for fault in faults
            if fault.blocks and name not in before.unknown and fault not in before.faults.get(name, ())
        ]


async def inspect_node(running: RunningNode, effects: Iterable[Effect] = PROBED) -> Inspection:
    """Run the probes once, one call at a time. Waived faults are left out."""
    inspection = Inspection({}, {})
    for effect in effects:
        try:
            faults = [fault async for fault in effect.probe(running)] if effect.probe else []
        except (TalosError, NotReady) as error:
            inspection.unknown[effect.name] = str(error)
        else:
            inspection.faults[effect.name] = without_waived(running.topology, running.node, faults)
    return inspection
