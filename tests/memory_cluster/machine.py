"""The state of one machine, and how it goes down and boots."""

import json
from dataclasses import dataclass, field
from functools import cache, partial

from talos_stacks.clients.talos import Code
from talos_stacks.clients.talos.machine_config import KUBELET, images, tag
from talos_stacks.clients.talos.models import Stage
from talos_stacks.lifecycle.node.spec import KubeadmMachine, NodeRef
from talos_stacks.machinery.contract import contract_of
from tests.memory_cluster.defects import is_affected
from tests.memory_cluster.errors import RpcError
from tests.memory_cluster.etcd import NOT_FOR_LEARNER, Member
from tests.memory_cluster.etcd_spec import settings_in
from tests.memory_cluster.resources import pod_versions

CLUSTER_NAME = "memory"
VERSION = "v1.13.8"
KUBERNETES = "v1.36.2"
"""The version of a component whose image the config does not set."""
NODE_GRACE = 2.0
"""Seconds after which Kubernetes notices that a machine is gone. All delays are short, because polls cost CPU time."""
_HEALTHY = ("Running", True, "Health check successful")
_PREPARING = ("Preparing", None, "Running pre state")
_CRASHED = ("Waiting", False, 'Error running Containerd(kubelet), going to restart forever: task "kubelet" failed')
_ETCD_CRASHED = ("Waiting", False, 'Error running Containerd(etcd), going to restart forever: task "etcd" failed')
_images = cache(images)


@dataclass
class Disk:
    """``filesystem`` is empty after a wipe."""

    name: str
    serial: str
    filesystem: str = "xfs"
    is_system: bool = False
    size: int = 100 << 30


@dataclass(eq=False, slots=True)
class Machine:
    """Tests set these fields directly."""

    cluster: object = field(repr=False)
    name: str
    address: str
    role: str
    hostname: str
    cluster_name: str = CLUSTER_NAME
    has_talos: bool = True
    is_on: bool = True
    is_reachable: bool = True
    """False if only the clients cannot connect to it."""
    is_partitioned: bool = False
    """Its etcd member runs, but reaches no other."""
    is_api_ready: bool = True
    stage: Stage = Stage.RUNNING
    unmet: tuple[str, ...] = ()
    boots: int = 1
    stop_seconds: float = 0.15
    boot_seconds: float = 0.15
    booting_seconds: float = 0.1
    """How long the booting stage lasts, which follows ``boot_seconds`` without an API."""
    version: str = VERSION
    schematic: str = ""
    platform: str = "metal"
    images: set[str] = field(default_factory=set)
    lacks_images: tuple[str, ...] = ()
    """The services whose images it has not pulled by itself."""
    kernel_log: list[str] = field(default_factory=list)
    installed: str = ""
    """The installer image whose version the next boot runs."""
    fallback: tuple[str, str] | None = None
    """The version and schematic in its other boot entry."""
    is_flipped: bool = False
    """The next boot runs the other boot entry."""
    installer_exit_code: int = 0
    rolls_back: bool = False
    aborted_resets: int = 0
    """How many of the next resets erase nothing, and reboot."""
    config: str = ""
    """Replaces the config that follows from the hostname, the role and the cluster name."""
    staged_config: str = ""
    """The config on its disk, if that is not the active one."""
    applies: int = 0
    """The number of applies so far. Each stops the timer of a config in try mode, even as a dry run."""
    member: Member | None = None
    """The member whose data is on its disk, even if etcd has removed it."""
    uploaded_snapshot: bytes | None = None
    recovery_error: str = ""
    """Why a bootstrap from a snapshot has failed. From 1.15, Talos reports it until etcd starts or the node reboots."""
    recovery_seconds: float = 0.0
    interrupted_learner: int = 0
    """The ID of a learner that has left only its marker on the disk, as it does from 1.15."""
    etcd_config: str = ""
    """The config that etcd was started with, while Talos 1.15 has yet to restart it for the active one."""
    etcd_stop_seconds: float = 0.15
    etcd_start_seconds: float = 0.15
    etcd_restarts: int = 0
    api_server_restart_seconds: float = 0.15
    """How long the old pod stays ready after its etcd CAs have changed."""
    services: dict = field(default_factory=dict)
    """Replaces a service's state, health and message until the next boot. None removes the service."""
    resources: dict = field(default_factory=dict)
    """Replaces the resources of a type such as VolumeStatuses, with protobuf specs by ID."""
    files: dict[str, bytes] = field(default_factory=dict)
    disks: list[Disk] = field(default_factory=lambda: [Disk("sda", "SYSTEM", "gpt", True), Disk("sdb", "DATA")])

    @property
    def ref(self):
        kind = KubeadmMachine if self.is_control_plane and not self.has_talos else NodeRef
        return kind(self.name, self.address)

    @property
    def is_control_plane(self):
        return self.role == "controlplane"

    @property
    def is_before_1_13(self):
        return contract_of(self.version) < contract_of("v1.13")

    @property
    def manages_etcd(self):
        """Whether controllers start and restart etcd, and report its membership."""
        return contract_of(self.version) >= contract_of("v1.15")

    @property
    def is_up(self):
        return self.is_on and self.stage is not Stage.MAINTENANCE

    @property
    def runs_kubelet(self):
        return self.is_up and not is_affected(self, self.cluster.defects.kubelet | self.cluster.defects.boot)

    @property
    def serves_api(self):
        return self.is_api_ready and not is_affected(self, self.cluster.defects.api_server | self.cluster.defects.boot)

    @property
    def boot_id(self):
        return f"{self.name}-boot-{self.boots}"

    @property
    def active_config(self):
        machine = {"type": self.role, "network": {"hostname": self.hostname}}
        document = {"version": "v1alpha1", "machine": machine, "cluster": {"clusterName": self.cluster_name}}
        return self.config or json.dumps(document)

    @property
    def etcd_state(self):
        """The state of the etcd service, or None if there is none."""
        if "etcd" in self.services:
            return self.services["etcd"] and self.services["etcd"][0]
        if not self.is_control_plane:
            return None
        if self.member is None:
            return "Preparing"
        return "Running" if self.member in self.cluster.etcd.members and not self._etcd_crashes else "Waiting"

    @property
    def _etcd_crashes(self):
        defects = self.cluster.defects
        is_selected = self.name in (defects.only or {self.name})
        return is_selected and any(cause in (self.etcd_config or self.config) for cause in defects.etcd)

    @property
    def is_waiting_to_join(self):
        return self.etcd_state == "Preparing" and self.member is None

    @property
    def service_states(self):
        """The state, health and message of each service."""
        if self.stage is Stage.MAINTENANCE:
            return {}
        kubelet = _CRASHED if is_affected(self, self.cluster.defects.kubelet) else _HEALTHY
        services = {"kubelet": kubelet, "etcd": self._etcd_service()} | self.services
        return {name: service for name, service in services.items() if service}

    def _etcd_service(self):
        if self.manages_etcd and self.member is None:
            return None
        if self.member and self._etcd_crashes:
            return _ETCD_CRASHED
        if self.etcd_state != "Running":
            return {None: None, "Preparing": _PREPARING}.get(self.etcd_state, (self.etcd_state, False, ""))
        if not self.etcd_leader:
            return ("Running", False, "context deadline exceeded")
        return ("Running", False, NOT_FOR_LEARNER) if self.member.is_learner else _HEALTHY

    @property
    def reaches_etcd_peers(self):
        return self.is_up and self.etcd_state == "Running" and not self.is_partitioned

    @property
    def etcd_leader(self):
        return self.cluster.etcd.leader if self.reaches_etcd_peers else None

    def activate(self, config):
        """Run a config. Another kubelet image restarts the kubelet."""
        kubelet, ran_kubelet = self.image_of(KUBELET.name), self.runs_kubelet
        versions = pod_versions(self)
        self._follow_etcd_settings(config)
        self.config = config
        if self.is_control_plane and pod_versions(self) != versions:
            self.cluster.clock.later(self.api_server_restart_seconds, self._restart_api_server)
        if is_affected(self, self.cluster.defects.kubelet):
            self.cluster.clock.later(NODE_GRACE, self._expire_node)
            return
        if self.runs_kubelet and not ran_kubelet and self.stage is Stage.RUNNING:
            self.cluster.kubernetes.register(self)
        if self.image_of(KUBELET.name) != kubelet and self.name in self.cluster.kubernetes.nodes:
            node_info = self.cluster.kubernetes.nodes[self.name]["status"]["nodeInfo"]
            node_info["kubeletVersion"] = tag(self.image_of(KUBELET.name))

    def _restart_api_server(self):
        if self.runs_kubelet and self.stage is Stage.RUNNING:
            self.cluster.kubernetes.register(self)

    def _follow_etcd_settings(self, config):
        """The old process stays healthy for a while."""
        if not (self.manages_etcd and self.member and self.stage is Stage.RUNNING):
            return
        running, boots = self.etcd_config or self.active_config, self.boots

        def stop():
            if self.boots != boots or not self.etcd_config:
                return
            if settings_in(self.etcd_config).restarts_for(settings_in(self.active_config)):
                self.services["etcd"] = _PREPARING
                self.etcd_restarts += 1
                self.cluster.clock.later(self.etcd_start_seconds, start)
            self.etcd_config = ""

        def start():
            if self.boots == boots:
                self.services.pop("etcd", None)

        if settings_in(running).restarts_for(settings_in(config)):
            self.etcd_config = running
            self.cluster.clock.later(self.etcd_stop_seconds, stop)

    def try_config(self, config, seconds):
        """Run a config without storing it, and revert it unless an apply or a boot comes first."""
        previous, started = self.active_config, (self.applies, self.boots)

        def revert():
            if (self.applies, self.boots) == started:
                self.activate(previous)
                self.staged_config = "" if self.staged_config == previous else self.staged_config

        self.staged_config = self.staged_config or previous
        self.activate(config)
        self.cluster.clock.later(seconds, revert)

    def image_of(self, component):
        if component == "etcd" and self.manages_etcd:
            return settings_in(self.active_config).image
        registry = "ghcr.io/siderolabs" if component == KUBELET.name else "registry.k8s.io"
        return _images(self.active_config).get(component, f"{registry}/{component}:{KUBERNETES}")

    @property
    def service_images(self):
        """From 1.15, Talos pulls etcd only when it starts the member."""
        names = (KUBELET.name,) if self.manages_etcd and self.member is None else (KUBELET.name, "etcd")
        return {self.image_of(name) for name in names if name not in self.lacks_images}

    def join_etcd(self):
        self.recovery_error = ""
        self.interrupted_learner = 0
        self.member = self.cluster.etcd.add(self.hostname, self.address)

    def stop_etcd(self):
        self.services["etcd"] = ("Failed", False, "the service has stopped")

    def power_off(self):
        """Make the machine dead, for long enough that its Node is not ready."""
        self.is_on = False
        self._expire_node()

    def enter_maintenance(self):
        """Erase the machine. Its etcd member and its Node stay in the cluster."""
        self.member = None
        self.stage = Stage.MAINTENANCE
        self._expire_node()

    def boot(self, *, at_once=True):
        self.is_on = True
        self.boots += 1
        self.services = {}
        self.recovery_error = self.etcd_config = ""
        if self.stage is not Stage.MAINTENANCE:
            self.start_boot(at_once=at_once)

    def start_boot(self, *, at_once=False):
        """Enter the booting stage, also from maintenance mode, and leave it after ``booting_seconds``."""
        self.stage = Stage.BOOTING
        self.services = dict.fromkeys(self.service_states, _PREPARING)
        if self.installed:
            repository, _, version = self.installed.rpartition(":")
            self.fallback = (version, repository.partition("installer/")[2])
        if self.is_flipped != bool(self.installed and not self.rolls_back):
            (self.version, self.schematic), self.fallback = self.fallback, (self.version, self.schematic)
        self.is_flipped = False
        self.installed = ""
        self.activate(self.staged_config or self.config)
        self.staged_config = ""
        if at_once:
            self._finish_boot(self.boots)
        else:
            self.cluster.clock.later(self.booting_seconds, partial(self._finish_boot, self.boots))

    def _finish_boot(self, boots):
        if (self.boots, self.stage, self.is_on) != (boots, Stage.BOOTING, True):
            return
        if is_affected(self, self.cluster.defects.boot):
            self._expire_node()
            return
        self.stage = Stage.RUNNING
        self.services = {name: service for name, service in self.services.items() if service is not _PREPARING}
        self.cluster.etcd.join_waiting_machines()
        if self.runs_kubelet:
            self.cluster.kubernetes.register(self)

    def go_down(self, stage=Stage.REBOOTING, *, reboot=True, effect=lambda: None):
        """Start a sequence that ends this boot. ``effect()`` is its last step."""
        if self.stage.is_going_down:
            raise RpcError(Code.FAILED_PRECONDITION, "another sequence is running")

        def stop():
            effect()
            self.is_on = False
            self.release_vip()
            self.cluster.clock.later(NODE_GRACE, self._expire_node)
            if reboot:
                self.cluster.clock.later(self.boot_seconds, partial(self.boot, at_once=False))

        self.stage = stage
        self.cluster.clock.later(self.stop_seconds, stop)

    def release_vip(self):
        if self.cluster.vip == self.name:
            others = (other for other in self.cluster.machines.values() if other is not self and other.has_talos)
            self.cluster.vip = next((other.name for other in others if other.etcd_leader), self.name)

    def _expire_node(self):
        if not self.runs_kubelet and self.name in self.cluster.kubernetes.nodes:
            self.cluster.kubernetes.set_ready(self.name, "Unknown")
