"""The settings for the kernel: the image's arguments under GRUB, and the reboot mode."""

from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.machinery import generate_configuration, generate_secrets, parse_configuration
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS
from tests.machineconfig.stacks import IN_FIELDS, OLD, raw, write
from tests.versions import CONTRACT_1_13, DEFAULT

SECRETS = generate_secrets("v1.6")
UPGRADED = DEFAULT | {"contract": "v1.11"}


def worker_config(patches: Path, **changes: Any) -> str:
    plan = make_plan(raw(**changes), patches=patches)
    return generate_configuration(generate_args(plan.topology, plan.topology.node("w1"), plan.patches["w1"], SECRETS))


@pytest.mark.parametrize(
    ("versions", "install", "expected"),
    [
        (OLD, "", ["a", "b=1"]),
        (UPGRADED, "", ["a", "b=1"]),
        (UPGRADED, "extraKernelArgs: [a, c]", ["b=1", "a", "c"]),
        (UPGRADED, "grubUseUKICmdline: true", []),
        (IN_FIELDS, "", []),
        (IN_FIELDS, "grubUseUKICmdline: false", ["a", "b=1"]),
        (IN_FIELDS, "grubUseUKICmdline: {$patch: delete}", ["a", "b=1"]),
        (DEFAULT, "", []),
    ],
)
def test_grub_gets_the_arguments_of_the_image(tmp_path: Path, versions: Any, install: str, expected: list[str]) -> None:
    patches = write(
        tmp_path / "patches", {"all/70-own.yaml": f"machine: {{install: {{{install}}}}}"} if install else {}
    )
    text = worker_config(patches, versions=versions, images__default__extraKernelArgs=["a", "b=1"])
    assert list(parse_configuration(text).find("machine", "install", "extraKernelArgs") or ()) == expected


@pytest.mark.parametrize(("versions", "minor"), [(CONTRACT_1_13, 13), (DEFAULT, DEFAULT_TALOS.minor)])
def test_only_enabling_kexec_again_needs_a_reboot(tmp_path: Path, versions: Any, minor: int) -> None:
    kexec, firmware = (
        worker_config(tmp_path / "patches", versions=versions, rollout__rebootMode=mode)
        for mode in ("default", "powercycle")
    )
    assert [effect.impact for effect in effects_of_texts(kexec, firmware, minor)] == [Impact.LIVE]
    assert [effect.impact for effect in effects_of_texts(firmware, kexec, minor)] == [Impact.REBOOT]
