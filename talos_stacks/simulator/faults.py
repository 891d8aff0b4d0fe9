"""Fault injection: the faults that can be injected into a machine of a running lab."""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from talos_stacks.findings import join_names


@dataclass(frozen=True)
class Parameter:
    """A numeric argument of a fault."""

    default: float
    description: str
    """The valid values, as text that completes "must be"."""
    is_valid: Callable[[float], bool]


EVERY = Parameter(3, "a whole number, 1 or more (every nth call is dropped)", lambda n: n >= 1 and n == int(n))
ANSWER = Parameter(0, "0 (drop the request) or 1 (drop the response)", lambda n: n in (0, 1))
_DURATION = "a number of simulated seconds, 0 or more"
SKEW = Parameter(3600, "a number of seconds, negative if the clock is behind", lambda _: True)
EXIT = Parameter(7, "the installer's exit code, a whole number from 1 to 255", lambda n: n in range(1, 256))
STAGE = Parameter(
    8, "1 (booting), 2 (installing), 5 (rebooting), 7 (resetting) or 8 (upgrading)", lambda n: n in (1, 2, 5, 7, 8)
)
_POSITION = "the position of a disk, a whole number; 0 is the install disk"
FIRST_DISK = Parameter(1, _POSITION, lambda n: n >= 0 and n == int(n))
SECOND_DISK = Parameter(2, _POSITION, FIRST_DISK.is_valid)
STALLS = Parameter(0.5, "the fraction of each second that etcd is paused, above 0 and at most 1", lambda n: 0 < n <= 1)

KINDS: Mapping[str, Mapping[str, Parameter]] = {
    "refuse": {},  # the Talos API refuses connections
    "drop": {"every": EVERY, "answer": ANSWER},  # some calls lose their connection
    "delay": {"seconds": Parameter(5, _DURATION, lambda n: n >= 0)},  # every call is delayed
    "reboot-late": {"seconds": Parameter(120, _DURATION, lambda n: n >= 0)},  # boots take longer
    "never-back": {},  # the machine does not return from its next reboot
    "kexec-hangs": {},  # the machine returns only from a reboot through the firmware
    "full-disk": {},  # writes to the system disk fail
    "clock-skew": {"seconds": SKEW},  # the clock is off and not synchronized
    "nts-blocked": {},  # the network admits only plain NTP
    "image-missing": {},  # image pulls fail
    "manifest-missing": {},  # manifest URLs return 404
    "registry-unreachable": {},  # no registry responds; Talos retries a pull for 20 minutes
    "registry-untrusted": {},  # the registries have certificates from a private CA
    "proxy-needed": {},  # registries respond only through a proxy or a mirror
    "installer-fails": {"exit": EXIT},  # the installer exits before changing anything
    "half-installed": {},  # the first installation fails after partitioning, and the boot media then halts
    "volume-fails": {},  # user volumes that are not ready yet fail
    "disks-swap": {"first": FIRST_DISK, "second": SECOND_DISK},  # two disks swap their names at the next boot
    "rolls-back": {},  # a newly installed version fails to boot, and Talos rolls back
    "hangs": {"stage": STAGE},  # the machine hangs in this stage
    "budget-at-zero": {},  # the node runs a pod whose PodDisruptionBudget allows no eviction
    "detached-replica": {},  # the disk gets a replica of a detached Longhorn volume
    "static-pod-unready": {},  # the user's static pods fail their readiness probes
    "etcd-lost": {},  # the etcd data directory is empty at the next boots
    "etcd-behind": {},  # the etcd member does not catch up, and stays a learner
    "etcd-slow": {"stalls": STALLS},  # etcd is paused for part of every second
    "keepalived-off": {},  # keepalived is stopped on this kubeadm machine
    "kube-vip-off": {},  # kube-vip's manifest is removed from this kubeadm machine
    "token-expired": {},  # the kubeadm cluster's bootstrap token has expired
}
_KUBEADM_ONLY = {"keepalived-off", "kube-vip-off", "token-expired"}
_NEEDS_KUBERNETES = {"budget-at-zero": "pods", "manifest-missing": "manifests"}
_ANY_MACHINE = {"etcd-slow"}


class FaultError(ValueError):
    """An unknown fault, or invalid arguments for a fault."""


class Faults:
    """The active faults of all machines, by machine name."""

    def __init__(self) -> None:
        self._active: dict[str, dict[str, dict[str, float]]] = {}
        self._calls: dict[str, int] = {}
        self._watchers: list[Callable[[str, str, bool], None]] = []

    def watch(self, watcher: Callable[[str, str, bool], None]) -> None:
        """Call ``watcher(machine, fault, active)`` whenever a fault is injected or cleared."""
        self._watchers.append(watcher)

    def set(self, machine: str, name: str, /, **args: float) -> None:
        """Inject a fault. Raises FaultError for an unknown fault, or with all invalid arguments."""
        parameters = _parameters(name)
        if errors := [
            _argument_error(name, key, value)
            for key, value in args.items()
            if not _is_valid(parameters.get(key), value)
        ]:
            raise FaultError("; ".join(errors))
        self._active.setdefault(machine, {})[name] = {
            key: parameter.default for key, parameter in parameters.items()
        } | args
        if name == "drop":
            self._calls[machine] = 0
        self._notify(machine, name, True)

    def clear(self, machine: str, name: str | None = None) -> None:
        """Clear one fault of a machine, or all of them. Raises FaultError for an unknown fault."""
        if name is not None:
            _parameters(name)
        for fault in list(self._active.get(machine, {})):
            if name in (None, fault):
                del self._active[machine][fault]
                self._notify(machine, fault, False)

    def is_active(self, machine: str, name: str) -> bool:
        return name in self._active.get(machine, {})

    def value(self, machine: str, name: str, argument: str) -> float:
        return float(self._active.get(machine, {}).get(name, {}).get(argument, 0))

    def active(self, machine: str) -> dict[str, dict[str, float]]:
        """Return a copy of a machine's active faults with their arguments."""
        return {name: dict(args) for name, args in self._active.get(machine, {}).items()}

    def should_drop(self, machine: str) -> bool:
        """Count a call, and return whether the ``drop`` fault drops it."""
        if not self.is_active(machine, "drop"):
            return False
        self._calls[machine] = self._calls.get(machine, 0) + 1
        return self._calls[machine] % int(self.value(machine, "drop", "every")) == 0

    def _notify(self, machine: str, name: str, active: bool) -> None:
        for watcher in self._watchers:
            watcher(machine, name, active)


def unsupported_reason(name: str, *, kubeadm: bool, pods: bool) -> str:
    """Return why a kubeadm or Talos machine does not support a fault, or "" if it does.

    ``pods`` is true if the lab runs real Kubernetes, which is the only case in which there are pods.
    """
    if name in _NEEDS_KUBERNETES and not pods:
        return f"{name} needs {_NEEDS_KUBERNETES[name]}; start the lab with LAB_KUBERNETES=real"
    on_kubeadm = _KUBEADM_ONLY | _ANY_MACHINE
    is_supported = name in on_kubeadm if kubeadm else name not in _KUBEADM_ONLY
    if is_supported or name not in KINDS:
        return ""
    if kubeadm:
        return f"{name} does not apply to kubeadm machines; they support {join_names(sorted(on_kubeadm))}"
    return (
        f"{name} does not apply to Talos machines; they support all faults except {join_names(sorted(_KUBEADM_ONLY))}"
    )


def _parameters(name: str) -> Mapping[str, Parameter]:
    if name not in KINDS:
        raise FaultError(f"unknown fault {name!r}; valid faults: {', '.join(sorted(KINDS))}")
    return KINDS[name]


def _is_valid(parameter: Parameter | None, value: float) -> bool:
    return (
        parameter is not None and isinstance(value, int | float) and math.isfinite(value) and parameter.is_valid(value)
    )


def _argument_error(name: str, key: str, value: object) -> str:
    parameters = KINDS[name]
    if key not in parameters:
        return f"{name} does not take {key!r}; it takes {join_names(parameters) or 'no argument'}"
    text = f"{value:g}" if isinstance(value, int | float) else repr(value)
    return f"{key} of {name} is {text}; it must be {parameters[key].description}"
