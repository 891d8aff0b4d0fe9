"""Read and validate the stack file. ``load`` returns a frozen ``Topology``, or raises all errors at once."""

# Commands that only need `stackfile` or `node_ranges` start without pydantic.
lazy from talos_stacks.machinery.releases.versions import Contract, Version
lazy from talos_stacks.topology.addresses import Endpoint
lazy from talos_stacks.topology.disks import Disk, LocalVolume, SizedDisk, Volume
lazy from talos_stacks.topology.kubeadm import KubeadmNode, Migration
lazy from talos_stacks.topology.links import Bond, Link, Vlan
lazy from talos_stacks.topology.loader import TopologyError, load
lazy from talos_stacks.topology.network import ClusterNetwork, Loss, Proxy, Site, Zone
lazy from talos_stacks.topology.node import Node, Platform
lazy from talos_stacks.topology.platforms.bare_metal.settings import BareMetalNode, BareMetalSettings, Bmc
lazy from talos_stacks.topology.platforms.openstack.settings import OpenStackNode, OpenStackSettings
lazy from talos_stacks.topology.platforms.proxmox.settings import PciDevice, ProxmoxNode, ProxmoxSettings
lazy from talos_stacks.topology.platforms.scaleway.settings import ScalewayNode, ScalewaySettings
lazy from talos_stacks.topology.role import ROLES, MachineType, Role
lazy from talos_stacks.topology.settings import (
    ApiServer,
    Firewall,
    Image,
    Kubelet,
    Oidc,
    Rollout,
    Secrets,
    ServingCertificates,
    Versions,
    Waiver,
)
lazy from talos_stacks.topology.topology import IMAGE_FACTORY, Topology, tpm_error
