"""Makes the plan of the lab stack once, where processes are forked from: each would read all of it anew."""

import yaml

from talos_stacks.machineconfig import make_plan
from tests.e2e.support.rehearsal import CHECKOUT

make_plan(
    yaml.safe_load((CHECKOUT / "Pulumi.lab.yaml").read_text())["config"]["talos-stacks:cluster"],
    patches=CHECKOUT / "patches",
)
