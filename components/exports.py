"""The components and argument types that ``talos_stacks`` exports."""

from importlib import import_module
from typing import TYPE_CHECKING

from talos_stacks.topology.inputs import *  # noqa: F403

from .bring_up import BringUp as BringUp
from .bring_up import BringUpArgs as BringUpArgs
from .cluster import Cluster as Cluster
from .cluster import ClusterBase as ClusterBase
from .cluster import NodeInfo as NodeInfo
from .cluster_args import ClusterArgs as ClusterArgs
from .images import BootImages as BootImages
from .images import BootImagesArgs as BootImagesArgs
from .inputs.topology import TopologyInput as TopologyInput
from .machine_config import MachineConfig as MachineConfig
from .machine_config import MachineConfigArgs as MachineConfigArgs
from .machine_secrets import MachineSecrets as MachineSecrets
from .machine_secrets import MachineSecretsArgs as MachineSecretsArgs
from .machines import Platform as Platform
from .machines import PlatformArgs as PlatformArgs
from .runtime.registry import machine_options as machine_options
from .stack import StackConfig as StackConfig
from .stack import load_stack as load_stack

_LAZY_MODULES = {"Foundation": ".foundation", "MockedStack": ".testing", "run_with_mocks": ".testing"}

if TYPE_CHECKING:
    from .foundation.foundation import Foundation as Foundation
    from .testing import MockedStack as MockedStack
    from .testing import run_with_mocks as run_with_mocks
else:

    def __getattr__(name):
        """Import these names on first use, because they need the large Scaleway SDK."""
        if name not in _LAZY_MODULES:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(_LAZY_MODULES[name], __package__), name)
