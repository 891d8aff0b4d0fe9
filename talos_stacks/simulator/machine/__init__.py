"""Simulated Talos machines that speak the real protocol."""

from talos_stacks.simulator.machine.environment import MachineWorld
from talos_stacks.simulator.machine.hardware import Disk, Hardware, HardwareError
from talos_stacks.simulator.machine.machine import Machine

__all__ = ["Disk", "Hardware", "HardwareError", "Machine", "MachineWorld"]
