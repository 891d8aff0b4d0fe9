"""Fill the fork server's caches by planning the stack ``lab`` once, so that no fork has to."""

import yaml

from talos_stacks.machineconfig import make_plan
from tests.e2e.support.rehearsal import CHECKOUT

make_plan(
    yaml.safe_load((CHECKOUT / "Pulumi.lab.yaml").read_text())["config"]["talos-stacks:cluster"],
    patches=CHECKOUT / "patches",
)
