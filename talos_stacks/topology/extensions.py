"""The official Talos system extensions, each with the Talos 1.x minor version that introduced it.

The Image Factory reports an unknown extension only when the image is downloaded, in the middle of an update. This list
catches it earlier. It comes from the build lists of siderolabs/extensions, for Talos 1.10 to 1.14, and from its release
notes, which may not name all extensions of 1.15. Add new extensions here as they are published.
"""

_SINCE = {
    10: """
        amazon-ena amd-ucode amdgpu binfmt-misc bnx2-bnx2x btrfs chelsio-drivers chelsio-firmware cloudflared crun ctr
        drbd dvb-cx23885 ecr-credential-provider fuse3 gasket-driver glibc gvisor gvisor-debug hello-world-service i915
        intel-ice-firmware intel-ucode iscsi-tools kata-containers lldpd mdadm mei metal-agent nebula nfsd
        nonfree-kmod-nvidia-lts nonfree-kmod-nvidia-production nut-client nvidia-container-toolkit-lts
        nvidia-container-toolkit-production nvidia-fabricmanager-lts nvidia-fabricmanager-production
        nvidia-open-gpu-kernel-modules-lts nvidia-open-gpu-kernel-modules-production nvme-cli panfrost
        qemu-guest-agent qlogic-firmware realtek-firmware revpi-firmware spin stargz-snapshotter tailscale thunderbolt
        uinput usb-modem-drivers util-linux-tools v4l-uvc-drivers vc4 vmtoolsd-guest-agent wasmedge xdma-driver
        xen-guest-agent youki zerotier zfs
    """,
    11: "dvb-m88ds3103 hailort newt nfsrahead tenstorrent",
    12: """
        bird2 gpio-pinctrl mellanox-mstflint multipath-tools netbird nfs-utils nvidia-gdrdrv-device soci-snapshotter
        trident-iscsi-tools usb-audio-drivers xe
    """,
    13: "intel-npu joydev px-fuse rockchip-rknn uhid",
    14: "cachefilesd harbor-credential-provider hyperv-guest-agent kata-containers-nvidia-gpu-snp kata-containers-snp",
    15: """
        erofs nvidia-container-toolkit-new-feature nvidia-fabricmanager-new-feature
        nvidia-open-gpu-kernel-modules-new-feature
    """,
}

EXTENSIONS: dict[str, int] = {f"siderolabs/{name}": minor for minor, names in _SINCE.items() for name in names.split()}

# Source: ExtensionNameAlias in the Image Factory's internal/profile.
ALIASES = {
    f"siderolabs/{former}": f"siderolabs/{current}"
    for former, current in {
        "amdgpu-firmware": "amdgpu",
        "gasket": "gasket-driver",
        "i915-ucode": "i915",
        "nonfree-kmod-nvidia": "nonfree-kmod-nvidia-lts",
        "nvidia-container-toolkit": "nvidia-container-toolkit-lts",
        "nvidia-open-gpu-kernel-modules": "nvidia-open-gpu-kernel-modules-lts",
        "talos-vmtoolsd": "vmtoolsd-guest-agent",
        "usb-modem": "usb-modem-drivers",
        "v4l-uvc": "v4l-uvc-drivers",
        "xe-guest-utilities": "xen-guest-agent",
    }.items()
}
"""The former names that the Image Factory still accepts, each with the extension that it installs."""
