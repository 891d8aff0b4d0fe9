"""The overlays that Sidero Labs publishes for single-board computers, and the Talos minor version 1.x of each board.

As with extensions, the Image Factory names an unknown one only when the image is fetched: docs/adr/0011. It was read
from the build lists of the release branches 1.10 to 1.13 of siderolabs/overlays, and of 1.14 before its release. When a
new board is out, it is one word here.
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
"""By image its boards."""
