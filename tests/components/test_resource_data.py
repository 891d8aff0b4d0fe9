"""Every resource type is classified: its deletion is either listed as an erasure, or loses no data."""

import pytest

from talos_stacks.core import tokens
from talos_stacks.state import StateResource, urn_type
from talos_stacks.state.erasures import FOUNDATION_DATA, has_storage
from tests.checkout import ROOT
from tests.components.platforms.sites import KINDS, Site

NODE_DATA = {*tokens.MACHINES, "openstack:blockstorage/volume:Volume", "scaleway:block/volume:Volume"}
RESETS_A_NODE = {tokens.MEMBERSHIP, tokens.DEPARTURE}
IRREPLACEABLE = {tokens.SECRETS, tokens.ROTATED_SECRETS}
"""No update deletes or replaces these."""
REPRODUCIBLE = """
    openstack:compute/serverGroup:ServerGroup
    openstack:compute/volumeAttach:VolumeAttach
    openstack:images/image:Image
    openstack:loadbalancer/listener:Listener
    openstack:loadbalancer/loadBalancer:LoadBalancer
    openstack:loadbalancer/member:Member
    openstack:loadbalancer/monitor:Monitor
    openstack:loadbalancer/pool:Pool
    openstack:networking/floatingIpAssociate:FloatingIpAssociate
    openstack:networking/network:Network
    openstack:networking/port:Port
    openstack:networking/portSecGroupAssociate:PortSecGroupAssociate
    openstack:networking/router:Router
    openstack:networking/routerInterface:RouterInterface
    openstack:networking/secGroup:SecGroup
    openstack:networking/secGroupRule:SecGroupRule
    openstack:networking/subnet:Subnet
    proxmoxve:download/file:File
    proxmoxve:download/fileLegacy:FileLegacy
    proxmoxve:hardware/mapping/pci:Pci
    proxmoxve:hardware/mapping/pciLegacy:PciLegacy
    proxmoxve:index/poolLegacy:PoolLegacy
    scaleway:block/snapshot:Snapshot
    scaleway:databases/privilege:Privilege
    scaleway:databases/user:User
    scaleway:instance/image:Image
    scaleway:instance/placementGroup:PlacementGroup
    scaleway:instance/privateNic:PrivateNic
    scaleway:ipam/ip:Ip
    scaleway:loadbalancers/backend:Backend
    scaleway:loadbalancers/frontend:Frontend
    scaleway:loadbalancers/loadBalancer:LoadBalancer
    scaleway:network/gatewayNetwork:GatewayNetwork
    scaleway:network/privateNetwork:PrivateNetwork
    scaleway:network/publicGateway:PublicGateway
    scaleway:network/publicGatewayPatRule:PublicGatewayPatRule
    scaleway:network/vpc:Vpc
    scaleway:secrets/version:Version
    talos-lifecycle:index:BootstrapManifests
    talos-lifecycle:index:Guard
    talos-lifecycle:index:ImageFile
    talos-lifecycle:index:Kubernetes
    talos-lifecycle:index:ManifestSecrets
    talos-lifecycle:index:Manifests
    talos-lifecycle:index:Password
    talos-lifecycle:index:Release
    talos-lifecycle:index:Rotation
    talos-lifecycle:index:TalosAccess
    talos:cluster/kubeconfig:Kubeconfig
    talos:imageFactory/schematic:Schematic
    talos:machine/bootstrap:Bootstrap
    talos:machine/configurationApply:ConfigurationApply
"""
"""An update creates these again from the stack's files, its state or the Image Factory."""


def test_every_resource_type_is_classified(tmp_path):
    pinned = (ROOT / "tests/compatibility/pinned/urns.txt").read_text().splitlines()
    used = {urn_type(line) for line in pinned if line.startswith("urn:")}
    used |= {value for name, value in vars(tokens).items() if name.isupper() and str(value).count(":") == 2}
    for kind in KINDS:  # No test can deploy a type that the fake providers lack.
        used |= set(Site(kind, tmp_path).provider().resources)
    custom = {token for token in used if not token.startswith(("pulumi:", "talos-stacks:"))}
    classified = [*NODE_DATA, *FOUNDATION_DATA, *RESETS_A_NODE, *IRREPLACEABLE, *REPRODUCIBLE.split()]
    assert sorted(classified) == sorted(custom), "if a new type holds data, add it to state/erasures.py"


@pytest.mark.parametrize(("parent", "types"), [(tokens.SCALEWAY_NODE, NODE_DATA), (tokens.FOUNDATION, FOUNDATION_DATA)])
def test_deleting_a_type_with_data_is_an_erasure(parent, types):
    for token in types:
        assert has_storage(StateResource.of({"urn": f"urn:pulumi:a::b::{parent}${token}::name", "type": token}))
