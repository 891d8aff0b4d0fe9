"""The official overlays for single-board computers, with the Talos 1.x minor version that introduced each board.

The Image Factory reports an unknown overlay only when the image is downloaded. This list comes from the build lists of
siderolabs/overlays, for Talos 1.10 to 1.14 (its pre-release). Add new boards here as they are published.
An unknown board is only a warning, because a private Image Factory can have others.
"""

_SINCE = {
    "sbc-allwinner": {10: "bananapi_m64 libretech_all_h3_cc_h5 pine64"},
    "sbc-jetson": {10: "jetson_nano"},
    "sbc-raspberrypi": {10: "revpi_generic rpi_generic", 12: "rpi_5"},
    "sbc-rockchip": {
        10: """
            helios64 nanopi-r4s nanopi-r5s orangepi-5 orangepi-5-plus orangepi-r1-plus-lts rock4cplus rock4se rock5a
            rock5b rock64 rockpi4 rockpi4c rockpro64 turingrk1
        """,
        12: """
            friendlyelec-cm3588-nas odroid-m1 orangepi-5-max radxa-zero-3e rock3b rock5b-plus rock5t
        """,
    },
}

OVERLAYS: dict[str, dict[str, int]] = {
    f"siderolabs/{image}": {name: minor for minor, names in boards.items() for name in names.split()}
    for image, boards in _SINCE.items()
}
"""The boards of each overlay image."""
