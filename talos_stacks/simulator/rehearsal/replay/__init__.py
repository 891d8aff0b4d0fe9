"""Replay the journal into what an update did to each machine, to etcd's quorum and to the Kubernetes API."""

from talos_stacks.simulator.rehearsal.replay.availability import Quorum
from talos_stacks.simulator.rehearsal.replay.cluster import Gap, History
from talos_stacks.simulator.rehearsal.replay.machine import MachineHistory, State

__all__ = ["Gap", "History", "MachineHistory", "Quorum", "State"]
