"""Pulumi components: the only code that registers resources.

``talos_stacks`` exports the names below. Start reading at ``cluster``, which creates all other components.

The package is imported as ``talos_stacks.components``, so its modules import each other relatively.
"""

from talos_stacks.core.dynamic_providers import patch_program
from talos_stacks.state.report import start_report

from .runtime import plain_mocks as _plain_mocks
lazy from . import program
lazy from . import testing as _testing
lazy from .bring_up import BringUp, BringUpArgs
lazy from .cluster import Cluster, ClusterBase, NodeInfo
lazy from .cluster_args import ClusterArgs
lazy from .foundation.foundation import Foundation
lazy from .images import BootImages, BootImagesArgs
lazy from .inputs.topology import TopologyInput
lazy from .machine_config import MachineConfig, MachineConfigArgs
lazy from .machine_secrets import MachineSecrets, MachineSecretsArgs
lazy from .machines import Platform, PlatformArgs
lazy from .runtime.registry import machine_options
lazy from .stack import StackConfig, load_stack
lazy from .testing import MockedStack, run_with_mocks

if __name__ == "components":
    raise ImportError("import talos_stacks.components instead of components, which would load every class twice")

_plain_mocks.EXTENSIONS.append(lambda: _testing.extend_plain_mocks())  # No deployment loads that module.
patch_program()  # The Automation API and tests can import talos_stacks before Pulumi.
start_report()  # A program of the user's own can use any component, and its report must exist even if it is empty.
