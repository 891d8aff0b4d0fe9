"""Find the settings of containerd that are in a place where it no longer reads them.

Talos merges all parts into one file of version 3, in which containerd only logs an unknown key. containerd 2.3, of
Talos 1.14, converts some keys of the old plugin, but none of a table that Talos sets too.
Sources: internal/cri/config and plugins/cri of containerd 2.0 to 2.3, and hack/cri-*.* of Talos 1.10 to 1.14.
"""

import posixpath
from collections.abc import Iterator
from typing import Any

from talos_stacks.findings import Finding, join_names
from talos_stacks.machineconfig.checks.file_syntax import CRI_PART, containerd_settings
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.values import get

_Place = tuple[str, ...]
"""The name of a plugin, and the keys below it."""
IMAGES_PLUGIN = "io.containerd.cri.v1.images"
_RUNTIME_PLUGIN = "io.containerd.cri.v1.runtime"
_CRI_PLUGINS = ("cri", "io.containerd.grpc.v1.cri", IMAGES_PLUGIN, _RUNTIME_PLUGIN)
_SNAPSHOT_KEYS = ("snapshotter", "disable_snapshot_annotations", "discard_unpacked_layers")
_IMAGE_KEYS = """
    concurrent_layer_fetch_buffer image_decryption image_pull_progress_timeout image_pull_with_sync_fs
    max_concurrent_downloads pinned_images registry runtime_platforms use_local_image_pull
"""
_RUNTIME_KEYS = """
    cdi_spec_dirs cni containerd.default_runtime_name containerd.ignore_blockio_not_enabled_errors
    containerd.ignore_rdt_not_enabled_errors containerd.runtimes device_ownership_from_security_context
    disable_apparmor disable_hugetlb_controller disable_proc_mount drain_exec_sync_io_timeout enable_cdi
    enable_selinux enable_unprivileged_icmp enable_unprivileged_ports ignore_deprecation_warnings
    ignore_image_defined_volumes max_container_log_line_size netns_mounts_under_state_dir restrict_oom_score_adj
    selinux_category_range tolerate_missing_hugetlb_controller unset_seccomp_profile
"""
_PLACES: dict[str, _Place] = {
    **{key: (IMAGES_PLUGIN, key) for key in (*_SNAPSHOT_KEYS, *_IMAGE_KEYS.split())},
    **{f"containerd.{key}": (IMAGES_PLUGIN, key) for key in _SNAPSHOT_KEYS},
    "sandbox_image": (IMAGES_PLUGIN, "pinned_images", "sandbox"),
    **{key: (_RUNTIME_PLUGIN, *key.split(".")) for key in _RUNTIME_KEYS.split()},
}
"""Where containerd 2 reads each key. The keys of the streaming server stay with the old plugin."""
_OLD_FOLDER = "/var/cri/conf.d"


def check_ignored_settings(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a containerd setting under the wrong plugin, such as that of containerd 1, or in an unread file."""
    for title, path, name in final.all_at("machine", "files", "*", "path"):
        if posixpath.dirname(name) == _OLD_FOLDER:
            hint = f"put the settings into {CRI_PART}, or from Talos 1.14 on into a CRICustomizationConfig"
            yield final.finding(f"containerd does not read {_OLD_FOLDER}", hint, title=title, path=path)
    parts = list(containerd_settings(final))
    all_settings = [settings for _, _, settings in parts]
    if any(settings.get("version") in (1, 2) for settings in all_settings):
        return  # containerd converts the merged file
    for title, path, settings in parts:
        if moves := dict(_misplaced(settings, all_settings)):
            message = f"containerd can ignore {join_names(list(moves))} in this place"
            hint = "set " + join_names([f"{place[-1]} under {_table(place)}" for place in moves.values()])
            yield final.finding(message, hint, title=title, path=path)


def _misplaced(settings: dict[str, Any], all_settings: list[dict[str, Any]]) -> Iterator[tuple[str, _Place]]:
    """Yield each misplaced key with its right place, unless that has the same value, as many guides advise."""
    for plugin in _CRI_PLUGINS:
        for key, place in _PLACES.items():
            value = get(settings, "plugins", plugin, *key.split("."))
            if value not in (None, {}) and all(get(other, "plugins", *place) != value for other in all_settings):
                yield key, place


def _table(place: _Place) -> str:
    return "[" + ".".join(("plugins", f'"{place[0]}"', *place[1:-1])) + "]"
