"""After a faulty machine or a kill, the next update converges, with the drains, reboots and erasures of the plan."""

import pytest

from tests.search.clusters import FOUR
from tests.search.seeds import cases
from tests.search.stacks.accidents import EDITS, draw_combination
from tests.search.stacks.site import Site


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with Site(tmp_path_factory.mktemp("site"), [FOUR], []).running() as site:
        yield site


@pytest.mark.parametrize("edit", EDITS, ids=str)
@cases(every_submission=0, release=1)
def test_update_converges_after_an_accident(site, edit, dice):
    draw_combination(edit, dice).run(site)
