"""The components and argument types that ``talos_stacks`` exports."""

from typing import TYPE_CHECKING

from talos_stacks.topology.inputs import *  # noqa: F403

from .cluster import Cluster as Cluster
from .cluster import NodeInfo as NodeInfo
from .images import BootImages as BootImages
from .images import BootImagesArgs as BootImagesArgs
from .inputs.cluster_args import ClusterArgs as ClusterArgs
from .inputs.cluster_args import TopologyInput as TopologyInput
from .machine_config import MachineConfig as MachineConfig
from .machine_config import MachineConfigArgs as MachineConfigArgs
from .machine_secrets import MachineSecrets as MachineSecrets
from .machine_secrets import MachineSecretsArgs as MachineSecretsArgs
from .stack import StackConfig as StackConfig
from .stack import load_stack as load_stack

if TYPE_CHECKING:
    from .foundation.foundation import Foundation as Foundation
else:

    def __getattr__(name):
        """Import ``Foundation`` on first use, because the Scaleway SDK is large."""
        if name != "Foundation":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from .foundation import Foundation

        return Foundation
