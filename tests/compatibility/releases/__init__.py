"""What users stored with each release, in one archive per commit.

``project/`` has the release's stack files and patches, ``final/`` the machine configs that it rendered from them, and
``states/`` the Pulumi states that it wrote in its own lab (``pulumi stack export --show-secrets``, without stack
traces). ``secrets/`` has the values that their patches used. All keys were generated for that run and protect nothing.
The stack ``home`` of format 3 ran with the real Proxmox VE plugin, for which that release needed an empty CD-ROM drive.
The stack ``racks`` of format 4 (0.2.0) has zones, health checks, a soak and BMCs, and its contract was raised.
In format 5 (0.3.0), one of its workers is held. In format 6 (0.7.0), it was raised to v1.14 and keeps
``machine.kubelet``, and the example stacks have contract v1.14 from the start.
The stack ``hosts`` of format 6 has migrated a Proxmox VE VM, changed its disks, and given up a VM on a lost host.
In format 7 (0.8.0), it has a migrated VM, exact addresses and a manifest for the bootstrap only, and ``racks`` was
created from the stack file of format 6. Format 8 (0.9.0) created both from the stack files of format 7.
In format 9 (0.10.0), both set ``rollout.workloadCheck``, and their control plane nodes have a data volume.
In format 10 (0.11.0), ``racks`` has a patch in ``patches/stack/``.
In format 11 (0.12.0), ``hosts`` has rotated its Talos CA, and ``new/`` has the pipelines for GitHub.
In format 12 (0.16.0), ``racks`` has all four hooks, and the nodes of ``remote`` have public addresses and no firewall.
``new/`` is what `talos-stacks new` of a release wrote, without docs/ and with a made-up path in requirements.txt.
"""

from pathlib import Path
from zipfile import ZipFile

FORMAT_1, FORMAT_2, FORMAT_3, FORMAT_4 = "98bf0404", "f5a527b9", "9687d95b", "4189304e"
FORMAT_5, FORMAT_6 = "b8135f51", "fd3543ec"
FORMAT_7, FORMAT_8, FORMAT_9, FORMAT_10 = "98380af5", "92343eaa", "b75d35c4", "1d080124"
FORMAT_11, FORMAT_12 = "352a3c1c", "d109e50c"
RELEASES = (
    FORMAT_1,
    FORMAT_2,
    "72832c61",
    FORMAT_3,
    FORMAT_4,
    FORMAT_5,
    FORMAT_6,
    FORMAT_7,
    FORMAT_8,
    FORMAT_9,
    FORMAT_10,
    FORMAT_11,
    FORMAT_12,
)
"""The third is the last release that gave new nodes components without children. It has only the stack ``lab``."""


def since(release):
    """Return a release and all later ones."""
    return RELEASES[RELEASES.index(release) :]


def _archive(release):
    return ZipFile(Path(__file__).with_name(f"{release}.zip"))


def stored_stacks(release):
    """Return the names of the stacks whose state a release has stored."""
    with _archive(release) as archive:
        return sorted(path.stem for path in map(Path, archive.namelist()) if path.match("states/*.json"))


def unpack(release, folder):
    with _archive(release) as archive:
        archive.extractall(folder)
    return folder
