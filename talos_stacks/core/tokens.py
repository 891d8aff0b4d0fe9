"""The type tokens that this project registers or looks for. They are part of URNs, so none may change."""

STACK = "pulumi:pulumi:Stack"
STACK_REFERENCE = "pulumi:pulumi:StackReference"
PROVIDER_PREFIX = "pulumi:providers:"
NODE_PACKAGES = frozenset({"pulumi", "talos", "talos-lifecycle", "talos-stacks"})
"""The packages whose resources are reported by their effect on nodes, rather than as platform resources."""

# Components
COMPONENT_PACKAGE = "talos-stacks"
BARE_METAL_NODE = "talos-stacks:bare-metal:Node"
BARE_METAL_PLATFORM = "talos-stacks:bare-metal:Platform"
BOOT_IMAGES = "talos-stacks:index:BootImages"
BRING_UP = "talos-stacks:index:BringUp"
CLUSTER = "talos-stacks:index:Cluster"
DATABASE = "talos-stacks:scaleway:Database"
FOUNDATION = "talos-stacks:scaleway:Foundation"
MACHINE_CONFIG = "talos-stacks:index:MachineConfig"
MACHINE_SECRETS = "talos-stacks:index:MachineSecrets"
OPENSTACK_NODE = "talos-stacks:openstack:Node"
OPENSTACK_PLATFORM = "talos-stacks:openstack:Platform"
PROXMOX_NODE = "talos-stacks:proxmox:Node"
PROXMOX_PLATFORM = "talos-stacks:proxmox:Platform"
SCALEWAY_NODE = "talos-stacks:scaleway:Node"
SCALEWAY_PLATFORM = "talos-stacks:scaleway:Platform"
SECRETS_ROTATION = "talos-stacks:index:SecretsRotation"
NODES = (BARE_METAL_NODE, OPENSTACK_NODE, PROXMOX_NODE, SCALEWAY_NODE)

# The talos-lifecycle provider
BOOTSTRAP_MANIFESTS = "talos-lifecycle:index:BootstrapManifests"
DEPARTURE = "talos-lifecycle:index:Departure"
GUARD = "talos-lifecycle:index:Guard"
IMAGE_FILE = "talos-lifecycle:index:ImageFile"
KUBERNETES = "talos-lifecycle:index:Kubernetes"
MANIFESTS = "talos-lifecycle:index:Manifests"
MANIFEST_SECRETS = "talos-lifecycle:index:ManifestSecrets"
MEMBERSHIP = "talos-lifecycle:index:Membership"
PASSWORD = "talos-lifecycle:index:Password"  # noqa: S105
RELEASE = "talos-lifecycle:index:Release"
ROTATED_SECRETS = "talos-lifecycle:index:RotatedSecrets"
ROTATION = "talos-lifecycle:index:Rotation"
TALOS_ACCESS = "talos-lifecycle:index:TalosAccess"

# The VMs of nodes. Each is the ``machine_type`` of one platform.
OPENSTACK_SERVER = "openstack:compute/instance:Instance"
PROXMOX_VM = "proxmoxve:index/vmLegacy:VmLegacy"
SCALEWAY_SERVER = "scaleway:instance/server:Server"
MACHINES = (OPENSTACK_SERVER, PROXMOX_VM, SCALEWAY_SERVER)

# Other providers
BOOTSTRAP = "talos:machine/bootstrap:Bootstrap"
SCHEMATIC = "talos:imageFactory/schematic:Schematic"
CONFIGURATION_APPLY = "talos:machine/configurationApply:ConfigurationApply"
KUBECONFIG = "talos:cluster/kubeconfig:Kubeconfig"
SCALEWAY_BUCKET = "scaleway:object/bucket:Bucket"
SCALEWAY_DATABASE = "scaleway:databases/instance:Instance"
SCALEWAY_GATEWAY = "scaleway:network/publicGateway:PublicGateway"
SCALEWAY_GATEWAY_NETWORK = "scaleway:network/gatewayNetwork:GatewayNetwork"
SCALEWAY_LOGICAL_DATABASE = "scaleway:databases/database:Database"
SCALEWAY_NETWORK_PREFIX = "scaleway:network/"
SCALEWAY_PRIVATE_NETWORK = "scaleway:network/privateNetwork:PrivateNetwork"
SCALEWAY_REGISTRY = "scaleway:registry/namespace:Namespace"
SCALEWAY_SECRET = "scaleway:secrets/secret:Secret"  # noqa: S105
SCALEWAY_VPC = "scaleway:network/vpc:Vpc"
SECRETS = "talos:machine/secrets:Secrets"
