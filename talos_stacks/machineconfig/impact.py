"""Predict what each changed config field will do to a running node. Covers Talos 1.10 to 1.15."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from itertools import takewhile

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path
from talos_stacks.machineconfig.diff import Change, compare
from talos_stacks.machineconfig.disk_settings import is_selector_repair
from talos_stacks.machineconfig.impact_table import Impact, impact_of, impact_on_existing_volume, is_accepted_live
from talos_stacks.machineconfig.paths import MAIN, ConfigPath, Documents, as_v1alpha1, kind_of
from talos_stacks.machinery.go_formats import parse_byte_size
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS
from talos_stacks.machinery.releases.talos_features import (
    recreates_moved_vlans,
    restarts_containerd_for_credentials,
    uses_documents,
)
from talos_stacks.machinery.releases.versions import Contract, ImageRef
from talos_stacks.machinery.values import get
lazy from talos_stacks.machineconfig.contracts.meaning import format_of, in_same_format
lazy from talos_stacks.machineconfig.immutable_fields import (
    ENCRYPTION_KEYS,
    MEMBER_SELECTOR,
    has_volume,
    immutable_changes,
    parse_pair,
)
lazy from talos_stacks.machineconfig.kept_link_values import kept_link_values, unfollowed_mtus

FORMAT = "the config's format"
"""What changes in a move from v1alpha1 fields to documents. Settings that only move have no other effect."""
_INSTALLER = ("machine", "install", "image")
IMAGES = (
    ("machine", "kubelet", "image"),
    *(("cluster", part, "image") for part in ("apiServer", "controllerManager", "scheduler", "proxy")),
)
"""The settings with the images of the Kubernetes components."""
_SPARING_THE_API_SERVER = (("machine", "kubelet", "image"), ("cluster", "controllerManager", "image"))
"""The images whose change restarts only their own component. Up to Talos v1.14.0-rc.1, a new scheduler image restarts
the API server too (render_config_static_pods.go)."""
NO_KEXEC = ("machine", "sysctls", "kernel.kexec_load_disabled")
"""The sysctl that disables kexec. The kernel rejects every attempt to reset it, and Talos keeps trying."""
_REGISTRIES = ("machine", "registries", "config")
_MODULES = ("machine", "kernel", "modules")
_UDEV_RULES = ("machine", "udev", "rules")
_SYSFS_CHOICE = re.compile(r"transparent_hugepage.(?!khugepaged).*(enabled|defrag)$|queue.scheduler$")
"""The files that read as a list of choices. Talos undoes a value by writing back what it read, which they reject."""
_NEVER_REMOVED = ("LVMLogicalVolumeConfig", "LVMVolumeGroupConfig", "RAIDArrayConfig")
_SIZE_LIMITS = (("provisioning", "maxSize"), ("provisioning", "grow"))
_PLACEMENT = (("provisioning", "minSize"), ("provisioning", "diskSelector", "match"))
_HEADER = (("apiVersion",), ("kind",), ("name",))
_MAX_PATH_DEPTH = 3


@dataclass(frozen=True)
class Effect:
    """A changed part of a config, without its values, and the impact of the change."""

    location: ConfigPath | None
    """The leading keys of the changed values, or a whole document. None if the format of the config changes."""
    impact: Impact
    event: str = ""
    """What happens to a whole document, such as ``is new``."""
    setting: Path = field(default=(), compare=False)
    """The identity of the changed value that has this impact."""

    @property
    def subject(self) -> str:
        return f"{self.location} {self.event}".rstrip() if self.location else FORMAT

    @property
    def can_restart_api_server(self) -> bool:
        """Whether a control plane's API server may restart while the node stays up, and so keeps the VIP."""
        if self.impact is Impact.ETCD_RESTART:
            return False  # Talos keeps the static pods while etcd restarts (control_plane_static_pod.go).
        return self.impact.may_restart and not self.changes_only(*_SPARING_THE_API_SERVER)

    def changes_only(self, *settings: Path) -> bool:
        """Return whether the change is within one of these settings, and not that of a whole document."""
        return not self.event and is_within(self.setting, *settings)

    def overlaps(self, document: str, path: Path) -> bool:
        """Return whether a location in the same config is inside this one, or contains it."""
        other = ConfigPath(document, path)
        return self.location is not None and (self.location.contains(other) or other.contains(self.location))


def effects(old: Documents, new: Documents, minor: int, *, upgrades: bool = False) -> tuple[Effect, ...]:
    """Return the effect of each change from ``old`` to ``new`` on a node that runs Talos 1.``minor``.

    Pass ``upgrades`` if the node is also upgraded to its installer image. A config change alone does not upgrade it.
    """
    formats = {format_of(old), format_of(new)}
    found: dict[tuple[ConfigPath | None, bool], Effect] = {}
    if len(formats) > 1 and uses_documents.contract in formats:  # the API server gets other flags
        found[None, False] = Effect(None, Impact.SERVICE)
    comparison = _Comparison(*in_same_format(old, new), minor, upgrades=upgrades)
    for effect in comparison.effects():
        # A limit that waits for a wipe must not hide the reboot that another key of its new document needs.
        key = (effect.location, effect.impact is Impact.REINSTALL and effect.setting[1:] in _SIZE_LIMITS)
        found[key] = max(found.get(key, effect), effect, key=lambda item: [*Impact].index(item.impact))
    return tuple(found.values())


class _Comparison:
    """Two configs of a node, in the same format."""

    def __init__(self, old: Documents, new: Documents, minor: int, *, upgrades: bool) -> None:
        self._old, self._new, self._minor, self._upgrades = old, new, minor, upgrades
        self._immutable = immutable_changes(old, new)

    def effects(self) -> Iterator[Effect]:
        """Yield an effect for each changed value. A new or removed document is reported as a whole."""
        changes = compare(self._old, self._new)
        with_settings = {change.document for change in changes if change.path not in _HEADER}
        for change in changes:
            if change.document != MAIN and change.path in _HEADER and change.document in with_settings:
                continue  # the document's settings decide
            setting = self._setting_of(change)
            yield self._effect(change, self._impact_of(change, setting), setting)
        for kept in (*kept_link_values(self._old, self._new), *unfollowed_mtus(self._old, self._new)):
            yield self._effect(Change(kept.title, kept.keys), Impact.REBOOT, kept.setting)

    def _effect(self, change: Change, impact: Impact, setting: Path) -> Effect:
        if change.document not in self._new:
            return Effect(ConfigPath(change.document), impact, "is removed", setting)
        if change.document not in self._old:
            return Effect(ConfigPath(change.document), impact, "is new", setting)
        if change.reordered and not change.path:
            return Effect(ConfigPath(change.document), impact, "has moved", setting)
        return Effect(ConfigPath(change.document, _truncate(change.path)), impact, "", setting)

    def _setting_of(self, change: Change) -> Path:
        """Return the setting that a change belongs to. A read-once field can be spelled as a part of another key."""
        setting = change.location.setting
        for fixed in self._immutable:
            if fixed.location.contains(change.location) and not is_within(setting, fixed.setting):
                return fixed.setting
        if change.document != MAIN and change.path in _HEADER and setting[0] == kind_of(change.document):
            return setting[:1]  # a document without settings
        return setting

    def _impact_of(self, change: Change, setting: Path) -> Impact:
        fixed = next((field for field in self._immutable if field.location.contains(change.location)), None)
        if fixed and fixed.is_of_volume and fixed.setting[1:] != MEMBER_SELECTOR:
            return Impact.REBOOT if fixed.setting[-1] == "keys" else Impact.REINSTALL
        if setting[:-1] == ("cluster",) and setting[-1] in ENCRYPTION_KEYS and not fixed:
            return Impact.SERVICE  # the key is new, or has moved to a document
        if self._upgrades and setting == _INSTALLER and _release(change.old) != _release(change.new):
            return Impact.UPGRADE
        if is_within(setting, _REGISTRIES) and setting[4:5] == ("auth",):
            # containerd reads the credentials at its start.
            return Impact.SERVICE if restarts_containerd_for_credentials(Contract(1, self._minor)) else Impact.REBOOT
        if self._keeps_old_value(change, setting):
            return Impact.REBOOT
        return self._impact_on_volume(change, setting) or impact_of(setting, self._minor)

    def _keeps_old_value(self, change: Change, setting: Path) -> bool:
        """Return whether only a boot replaces the old value of a key that Talos sets at once."""
        if setting == NO_KEXEC:
            return str(change.old) == "1"
        if is_within(setting, _MODULES):  # Talos never unloads a module or changes its parameters
            return not all(module in _modules(self._new) for module in _modules(self._old))
        if is_within(setting, _UDEV_RULES):  # a device keeps what a removed rule has set
            before, after = (get(as_v1alpha1(side), *_UDEV_RULES) or () for side in (self._old, self._new))
            return len(after) < len(before)
        if is_within(setting, ("machine", "sysfs")) and _SYSFS_CHOICE.search(str(setting[-1])):
            return get(as_v1alpha1(self._new), *setting) is None
        if setting == ("EtcFileConfig", "mode"):  # Talos writes only a file whose contents differ
            return self._is_unchanged(change.document, "contents")
        if setting == ("VLANConfig", "parent") and not recreates_moved_vlans(Contract(1, self._minor)):
            # Talos recreates a VLAN only for another ID or mode
            return self._is_unchanged(change.document, "vlanID", "vlanMode")
        return False

    def _is_unchanged(self, title: str, *keys: str) -> bool:
        """Return whether both configs have a document, with the same values of these keys."""
        exists = title in self._old and title in self._new
        return exists and all(get(self._old, title, key) == get(self._new, title, key) for key in keys)

    def _impact_on_volume(self, change: Change, setting: Path) -> Impact | None:
        """Return the impact of a change that an existing volume can take, or None for any other change."""
        if kind_of(change.document) in _NEVER_REMOVED:  # these grow at once
            return None if change.document in self._new else Impact.NOTHING
        if not has_volume(change.document, self._old, self._new):
            return None
        if setting[1:] in _SIZE_LIMITS:
            is_in_memory = get(self._new, change.document, "volumeType") == "tmpfs"  # its size is set at the mount
            if is_in_memory or _volume_grows(change.document, self._old, self._new):
                return Impact.REBOOT
            limits = (get(side, change.document, "provisioning", "maxSize") for side in (self._old, self._new))
            is_lower = setting[-1] == "maxSize" and not _is_higher_limit(*limits)
            return Impact.REINSTALL if is_lower else Impact.NOTHING
        if setting[1:] in _PLACEMENT and not is_selector_repair(change.old, change.new):
            return Impact.NOTHING  # the disk has grown, and the volume follows at the next boot
        return impact_on_existing_volume(setting)


def with_apply_mode(changes: Iterable[Effect], mode: str, minor: int) -> tuple[Effect, ...]:
    """Return what an update with this ``rollout.applyMode`` does. It reboots the node for each ``Impact.REBOOT``."""
    return tuple(replace(effect, impact=impact) for effect in changes for impact in _impacts_in(mode, effect, minor))


def _impacts_in(mode: str, effect: Effect, minor: int) -> Iterator[Impact]:
    if effect.impact is Impact.UPGRADE or effect.changes_only(_INSTALLER, *IMAGES):
        yield effect.impact  # the upgrades roll out the images, whatever the mode
    elif mode == "reboot" or (mode == "staged" and effect.impact is not Impact.NOTHING):
        if effect.impact in (Impact.REINSTALL, Impact.IDENTITY):
            yield effect.impact
        yield Impact.REBOOT if mode == "reboot" else Impact.STAGED
    elif mode == "no_reboot" and effect.impact is Impact.REBOOT:
        yield Impact.STAGED if _is_stored_without_reboot(effect, minor) else Impact.REJECTED
    else:
        yield effect.impact


def _is_stored_without_reboot(effect: Effect, minor: int) -> bool:
    """Talos decides by the form here: it looks for changes that need a reboot only in the v1alpha1 document."""
    if effect.location is None or effect.location.title != MAIN:
        return True
    return is_accepted_live(effect.location.keys, minor)


def effect_of_image(section: Path) -> Effect:
    """Return the effect of a new image for the Kubernetes component in a section. It is the same on every Talos."""
    setting = (*section, "image")
    return Effect(ConfigPath(MAIN, setting), impact_of(setting, NEWEST_TALOS.minor), setting=setting)


def effects_of_texts(old_text: str, new_text: str, minor: int) -> tuple[Effect, ...]:
    sides = parse_pair(old_text, new_text)
    return effects(*sides, minor) if sides else ()


def _release(installer: object) -> tuple[str, str, str]:
    """Return an installer's schematic and version, ignoring its registry."""
    image = ImageRef.parse(str(installer))
    return image.name, image.tag, image.digest


def _truncate(path: Path) -> Path:
    """Return the leading keys of a path, up to the first list index."""
    return tuple(takewhile(lambda part: isinstance(part, str), path))[:_MAX_PATH_DEPTH]


def _modules(side: Documents) -> list[tuple[object, object]]:
    """Return each kernel module's name and parameters. A document overrides the entry that has its name."""
    modules = get(as_v1alpha1(side), *_MODULES) or ()
    return list({get(module, "name"): get(module, "parameters") or [] for module in modules}.items())


def _volume_grows(title: str, old: Documents, new: Documents) -> bool:
    """Return whether an existing volume may get larger. Talos grows one only at boot, and never shrinks one.

    Source: Talos v1.14.0-rc.1, controllers/block/volume_manager.go.
    """
    before, after = (get(side.get(title), "provisioning") or {} for side in (old, new))
    grows_by_default = title == "VolumeConfig/EPHEMERAL"
    if not after.get("grow", grows_by_default):
        return False
    return not before.get("grow", grows_by_default) or _is_higher_limit(before.get("maxSize"), after.get("maxSize"))


def _is_higher_limit(old: object, new: object) -> bool:
    if not old or not new:
        return not new
    try:
        return parse_byte_size(str(new)) > parse_byte_size(str(old))
    except ValueError:
        return True  # a percentage or a negative size depends on the disk
