"""What a changed field does to a machine that lives, before anything is changed."""

from collections.abc import Mapping
from dataclasses import dataclass
from enum import Enum
from itertools import takewhile

from talos_stacks.findings import Path
from talos_stacks.machineconfig.diff import Change, compare
from talos_stacks.machineconfig.immutable_fields import ENCRYPTION_KEYS, both, read_once
from talos_stacks.machineconfig.paths import MAIN, Documents, written
from talos_stacks.machinery.fields import field_of
from talos_stacks.machinery.go_formats import bytes_of
from talos_stacks.machinery.values import get

_NEVER_REBOOTS = 14
"""The first minor version of Talos that never reboots by itself for a configuration."""
_INSTALLER = ("machine", "install", "image")
_REGISTRIES = ("machine", "registries", "config")
_SIZE_LIMITS = (("provisioning", "maxSize"), ("provisioning", "grow"))
_DEEPEST = 3
"""How many steps of a path are told."""


class Impact(Enum):
    """What happens to a machine; the values are for messages, the least first."""

    NOTHING = "nothing happens to what runs"
    MANIFESTS = "brought to Kubernetes after the control planes"
    LIVE = "taken into use at once"
    SERVICE = "a service restarts"
    REBOOT = "needs a reboot"
    UPGRADE = "Talos is upgraded to it"
    REINSTALL = "needs a wipe of the machine or the volume"
    IDENTITY = "makes it another machine or another cluster"


@dataclass(frozen=True)
class Effect:
    """A place in a configuration that changes, without its values, and what that does."""

    place: str
    impact: Impact


_Table = Mapping[str, Impact]


def _table(places: Mapping[Impact, str]) -> _Table:
    return {place: impact for impact, several in places.items() for place in several.split()}


_MAIN = _table(
    {
        Impact.NOTHING: "machine.install machine.kubelet.extraConfig.registerWithTaints",
        Impact.MANIFESTS: """
            cluster.inlineManifests cluster.extraManifests cluster.proxy cluster.coreDNS cluster.network.cni
            cluster.externalCloudProvider.manifests
        """,
        Impact.LIVE: """
            debug cluster machine.acceptedCAs machine.time machine.certSANs machine.network machine.sysfs
            machine.sysctls machine.logging machine.kernel machine.registries machine.pods
            machine.seccompProfiles machine.nodeAnnotations machine.nodeLabels machine.nodeTaints
            machine.features.kubernetesTalosAPIAccess machine.features.kubePrism machine.features.hostDNS
            machine.features.imageCache machine.features.nodeAddressSortAlgorithm
        """,
        Impact.SERVICE: """
            cluster.apiServer cluster.controllerManager cluster.scheduler cluster.controlPlane machine.kubelet
            machine.controlPlane
        """,
        Impact.REBOOT: "cluster.etcd",
        Impact.REINSTALL: """
            machine.install.disk machine.install.diskSelector machine.install.wipe machine.install.legacyBIOSSupport
        """,
        Impact.IDENTITY: """
            cluster.network.podSubnets cluster.network.serviceSubnets cluster.network.dnsDomain cluster.clusterName
            cluster.id cluster.secret cluster.ca cluster.aggregatorCA cluster.serviceAccount cluster.etcd.ca
            cluster.secretboxEncryptionSecret cluster.aescbcEncryptionSecret machine.type machine.ca
            machine.network.hostname
        """,
    }
)
_OLDER: _Table = {"": Impact.REBOOT}
"""Of Talos before 1.14, which reboots by itself for what it cannot take into use."""
_NEWER = {
    "": Impact.LIVE,
    **_table(
        {
            Impact.SERVICE: "machine.baseRuntimeSpecOverrides",
            Impact.REBOOT: """
                machine.env machine.files machine.disks machine.systemDiskEncryption machine.features.diskQuotaSupport
            """,
        }
    ),
}
_KINDS: Mapping[str, Impact] = {
    "EnvironmentConfig": Impact.REBOOT,
    # Only the boot starts sandboxd, and CRI's next start waits for it (Talos v1.14.0-rc.1, system/services/cri.go).
    "SecurityProfileConfig": Impact.REBOOT,
    # containerd and other Go services load the system's CAs once, and Talos restarts none of them for new ones.
    "TrustedRootsConfig": Impact.REBOOT,
    "ExtensionServiceConfig": Impact.SERVICE,
    "HostnameConfig": Impact.IDENTITY,
    "KubeEtcdEncryptionConfig": Impact.SERVICE,
    **dict.fromkeys(
        (
            *("KubeCoreDNSConfig", "KubeExternalManifestConfig", "KubeFlannelCNIConfig", "KubeInlineManifestConfig"),
            *("KubeProxyConfig", "KubeTalosAPIAccessConfig"),
        ),
        Impact.MANIFESTS,
    ),
}
"""Documents that are not taken into use as they come."""
_RESTARTING_KINDS = (
    *("ContainerConfig", "CRIBaseRuntimeSpecConfig", "CRICustomizationConfig", "KubeAdmissionControlConfig"),
    *("KubeAPIServerConfig", "KubeAuthenticationConfig", "KubeAuthorizerConfig", "KubeControllerManagerConfig"),
    *("KubeCredentialProviderConfig", "KubeSchedulerConfig", "KubeletConfig"),
)
"""Documents that restart a service or a static pod, also for keys that have no v1alpha1 field."""


def effects(old: Documents, new: Documents, minor: int, *, upgrades: bool = False) -> tuple[Effect, ...]:
    """Return what each change from ``old`` to ``new`` does to a machine that runs Talos 1.`minor`.

    ``upgrades`` says that the machine is brought to the Talos of its installer: the configuration alone does not.
    """
    once = read_once(old, new)
    table = {**_MAIN, **(_NEWER if minor >= _NEVER_REBOOTS else _OLDER)}
    # Talos loads added modules at once, but never unloads one or changes its parameters.
    modules = Impact.LIVE if all(module in _modules(new) for module in _modules(old)) else Impact.REBOOT
    table["machine.kernel"] = modules
    kinds = {**_KINDS, "KernelModuleConfig": modules}

    def impact(change: Change) -> Impact:
        if change.path[-1] in ENCRYPTION_KEYS and not any(each.holds(change.place) for each in once):
            return Impact.SERVICE  # it is new, or stands in a document
        kind = change.document.partition("/")[0]
        place = change.path if change.document == MAIN else field_of(kind, change.path)
        if upgrades and place == _INSTALLER and _release(change.old) != _release(change.new):
            return Impact.UPGRADE
        if _is_registry_credential(change):
            # containerd reads them at its start. Talos restarts it for them from 1.14 on (controllers/cri/service.go).
            return Impact.SERVICE if minor >= _NEVER_REBOOTS else Impact.REBOOT
        if change.document == MAIN:
            return _nearest(table, change.path)
        if field := next((each for each in once if each.holds(change.place)), None):
            return Impact.REBOOT if field.path.endswith(".keys") else Impact.REINSTALL
        if change.path in _SIZE_LIMITS and (kind == "VolumeConfig" or change.document in old.keys() & new.keys()):
            return Impact.REBOOT if _volume_grows(change.document, old, new) else Impact.NOTHING
        default = Impact.SERVICE if kind in _RESTARTING_KINDS else Impact.LIVE
        return kinds.get(kind, _nearest(table, place) if place else default)

    found = dict[str, Impact]()
    for change in compare(old, new):
        place, does = _place(change, old, new), impact(change)
        found[place] = max(found.get(place, does), does, key=[*Impact].index)
    return tuple(Effect(place, does) for place, does in found.items())


def _place(change: Change, old: Documents, new: Documents) -> str:
    """Where a change is told: of a document that is new or gone, in one line."""
    if change.document not in new:
        return f"{change.document} is gone"
    return written(change.document, _told(change.path)) if change.document in old else f"{change.document} is new"


def effects_of(old_text: str, new_text: str, minor: int) -> tuple[Effect, ...]:
    """The same of two texts."""
    sides = both(old_text, new_text)
    return effects(*sides, minor) if sides else ()


def _release(installer: object) -> str:
    """Extensions and version of an installer, wherever it comes from."""
    return str(installer).rpartition("/")[2]


def _nearest(table: _Table, path: Path) -> Impact:
    """What the longest place in a table says that a path is in."""
    places = (".".join(map(str, path[:length])) for length in range(len(path), -1, -1))
    return next(table[place] for place in places if place in table)


def _told(path: Path) -> Path:
    """The beginning of a path, outside of lists."""
    return tuple(takewhile(lambda part: isinstance(part, str), path))[:_DEEPEST]


def _modules(side: Documents) -> list[tuple[object, object]]:
    """Return each kernel module's name and parameters, from the v1alpha1 field and from documents."""
    documents = (values for title, values in side.items() if title.startswith("KernelModuleConfig/"))
    modules = (*(get(side.get(MAIN), "machine", "kernel", "modules") or ()), *documents)
    return [(get(module, "name"), get(module, "parameters") or []) for module in modules]


def _is_registry_credential(change: Change) -> bool:
    if change.document == MAIN:
        return change.path[:3] == _REGISTRIES and change.path[4:5] == ("auth",)
    return change.document.startswith("RegistryAuthConfig/")


def _volume_grows(title: str, old: Documents, new: Documents) -> bool:
    """Tell whether an existing volume may get larger. Talos grows one only at boot, and never shrinks one.

    Source: Talos v1.14.0-rc.1, controllers/block/volume_manager.go.
    """
    before, after = (get(side.get(title), "provisioning") or {} for side in (old, new))
    grows_by_default = title == "VolumeConfig/EPHEMERAL"
    if not after.get("grow", grows_by_default):
        return False
    old_limit, new_limit = before.get("maxSize"), after.get("maxSize")
    if not before.get("grow", grows_by_default) or not new_limit:
        return True
    if not old_limit:
        return False
    try:
        return bytes_of(str(new_limit)) > bytes_of(str(old_limit))
    except ValueError:
        return True  # a percentage or a negative size depends on the disk
