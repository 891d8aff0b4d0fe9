"""The header of each example stack says what its first preview needs."""

import re

import pytest

from talos_stacks.machineconfig import make_plan
from talos_stacks.topology import stackfile
from talos_stacks.topology.platforms import platform_secrets
from talos_stacks.topology.platforms.scaleway.foundation import SECRETS
from tests.checkout import ROOT


@pytest.mark.parametrize("stack", stackfile.names(ROOT))
def test_header_names_every_secret_and_the_foundation(stack):
    file = stackfile.read(stack, ROOT)
    header = file.path.read_text().partition("\nconfig:")[0]
    needed = set(SECRETS)
    if cluster := file.config.get("cluster"):
        plan = make_plan(cluster, patches=ROOT / "patches")
        needed = {*plan.secrets, *platform_secrets(plan.topology)}
        if source := cluster.get("secrets", {}).get("importFrom"):
            assert f"the secret {source}" in header
        if foundation := cluster["platform"].get("foundation"):
            assert f"deploy the stack {foundation}" in header
    assert set(re.findall(r"(?<!talos-stacks )pulumi config set --secret (\w+)", header)) == needed
