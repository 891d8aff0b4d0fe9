"""The public names of ``talos_stacks.topology``."""

from talos_stacks.machinery.releases.versions import Contract, Version
from talos_stacks.topology.addresses import Endpoint
from talos_stacks.topology.disks import Disk, LocalVolume, SizedDisk, Volume
from talos_stacks.topology.kubeadm import KubeadmNode, Migration
from talos_stacks.topology.links import Bond, Link, Vlan
from talos_stacks.topology.loader import TopologyError, load
from talos_stacks.topology.network import ClusterNetwork, Loss, Proxy, Site, Zone
from talos_stacks.topology.node import Node, Platform
from talos_stacks.topology.platforms.bare_metal.settings import BareMetalNode, BareMetalSettings, Bmc
from talos_stacks.topology.platforms.openstack.settings import OpenStackNode, OpenStackSettings
from talos_stacks.topology.platforms.proxmox.settings import PciDevice, ProxmoxNode, ProxmoxSettings
from talos_stacks.topology.platforms.scaleway.settings import ScalewayNode, ScalewaySettings
from talos_stacks.topology.role import ROLES, MachineType, Role
from talos_stacks.topology.settings import (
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
from talos_stacks.topology.topology import IMAGE_FACTORY, Topology, tpm_error
