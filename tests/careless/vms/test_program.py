"""Whatever has happened to a VM in Proxmox VE, no edit of its node makes the program harm a VM or a disk."""

import pytest
import yaml

from talos_stacks.simulator.fake_providers.proxmoxve.site import DESCRIPTION
from tests.careless.vms.clusters import PAIR, SITE
from tests.careless.vms.program import program_combinations
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site

pytestmark = pytest.mark.exhaustive


@pytest.fixture(scope="module")
def deployed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("careless")
    (folder / "site.yaml").write_text(yaml.safe_dump(SITE))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(DESCRIPTION, str(folder / "site.yaml"))
        stack = Deployment(Site("proxmox", folder), PAIR.name)
        stack.up(PAIR.topology())
        yield stack


@pytest.mark.parametrize("combination", list(program_combinations()), ids=str)
def test_all(deployed, combination, tmp_path):
    if faults := dict.fromkeys(combination.find_faults(deployed.copy(tmp_path))):
        pytest.fail("\n".join(faults), pytrace=False)
