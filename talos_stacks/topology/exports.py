"""The public names of ``talos_stacks.topology``."""

from talos_stacks.machinery.releases.versions import Contract, Version
from talos_stacks.topology.disk import Disk
from talos_stacks.topology.endpoint import Endpoint
from talos_stacks.topology.kubeadm import KubeadmNode
from talos_stacks.topology.link import Bond, Link, Vlan
from talos_stacks.topology.loader import TopologyError, load
from talos_stacks.topology.migration import Migration
from talos_stacks.topology.network import ClusterNetwork
from talos_stacks.topology.node import Node, Platform
from talos_stacks.topology.platforms.bare_metal.bmc import Bmc
from talos_stacks.topology.platforms.bare_metal.node import BareMetalNode
from talos_stacks.topology.platforms.bare_metal.settings import BareMetalSettings
from talos_stacks.topology.platforms.openstack.node import OpenStackNode
from talos_stacks.topology.platforms.openstack.settings import OpenStackSettings
from talos_stacks.topology.platforms.proxmox.node import PciDevice, ProxmoxNode
from talos_stacks.topology.platforms.proxmox.settings import ProxmoxSettings
from talos_stacks.topology.platforms.scaleway.node import ScalewayNode
from talos_stacks.topology.platforms.scaleway.settings import ScalewaySettings
from talos_stacks.topology.quorum import Loss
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
from talos_stacks.topology.topology import IMAGE_FACTORY, Topology
from talos_stacks.topology.tpm import tpm_error
from talos_stacks.topology.volume import LocalVolume, SizedDisk, Volume
from talos_stacks.topology.zone_network import Proxy, Site, Zone
