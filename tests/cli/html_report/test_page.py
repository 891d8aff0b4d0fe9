"""The HTML report, checked as text and in a real browser."""

import json
import os
import re
import shutil
import struct
import subprocess
from html import escape, unescape
from pathlib import Path

import pytest

from talos_stacks.cli.output.html_report import Axis, Page, grouped, html
from talos_stacks.simulator.journal import Entry
from talos_stacks.simulator.rehearsal.html_summary import build_lanes
from talos_stacks.simulator.rehearsal.narrative import Kind, Outcome
from tests.checkout import ROOT
from tests.ci import IS_CI
from tests.simulator.recorded import (
    FAILURE,
    JOURNAL,
    KUBERNETES,
    TALOS,
    change,
    continued,
    engine_events,
    parse,
    report_page,
)

pytestmark = pytest.mark.slow

PROXY = {
    "path": "machine.env.HTTP_PROXY",
    "kind": "added",
    "secret": False,
    "new": "http://proxy.example.internal:3128",
    "cause": "patches/all/90-proxy.yaml:3",
}
TOKEN = {"path": "machine.registries.config.x.auth.password", "kind": "changed", "secret": True, "cause": None}
PICTURE = os.environ.get("SCREENSHOT")
"""The path of the screenshot in the docs. `make screenshot` sets it."""


def renamed(entries: list[Entry], old: str, new: str) -> list[Entry]:
    return [entry | {"machine": entry["machine"].replace(old, new)} for entry in entries]


def with_ten_workers() -> tuple[list[Entry], int]:
    """Return the Talos upgrade of 13 nodes, whose workers go in two batches, and its start."""
    entries, start = [], 0
    for entry in JOURNAL[:KUBERNETES]:
        start = len(entries) if entry["n"] == TALOS else start
        for prefix in "abcde" if "worker" in entry["machine"] else "a":
            entries += renamed([entry | {"n": len(entries)}], "worker", f"worker-{prefix}")
    return entries, start


def hung_node() -> list[Entry]:
    """Return a change in which a node does not come back, so that nothing happens for hours."""
    return continued((1, "worker-01", "node-cordoned"), (30, "worker-01", "reboot"), (12030, "worker-02", "call"))


def with_storage() -> list[dict]:
    """Return the Talos upgrade, in which a volume loses a replica and gets it back."""

    def redundancy(index: int, healthy: int) -> dict:
        return {**JOURNAL[index], "machine": "", "event": "redundancy", "healthy": healthy, "replicas": 3}

    changes = [redundancy(TALOS - 1, 3), redundancy((TALOS + KUBERNETES) // 2, 2), redundancy(KUBERNETES - 1, 3)]
    return sorted([*JOURNAL[:KUBERNETES], *changes], key=lambda entry: entry["n"])


def upgrade_page(folder: Path) -> str:
    image = "factory.talos.dev/metal-installer/376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"
    versions = {"old": f"{image}:v1.13.9", "new": f"{image}:v1.13.10"}
    changes = [{"path": "machine.install.image", "kind": "changed", "secret": False, "cause": None, **versions}]
    outcome = change(TALOS, warnings=parse(engine_events("failure")).warnings)
    return report_page(folder, JOURNAL[:KUBERNETES], outcome, changes)


def pages(folder: Path) -> dict[str, str]:
    failure, refused = (parse(engine_events(name)).errors[0] for name in ("failure", "refused"))
    many, start = with_ten_workers()
    long_names = renamed(JOURNAL[:KUBERNETES], "lab-", "productioneuropewestfrankfurtdatacenter2rack0017")
    return {
        "creation": report_page(folder, JOURNAL[:TALOS], Outcome(Kind.CREATION, reason="HEAD has no stack lab")),
        "talos": upgrade_page(folder),
        "kubernetes": report_page(folder, JOURNAL[:FAILURE], change(KUBERNETES)),
        "failure": report_page(folder, JOURNAL, change(FAILURE, failure)),
        "refused": report_page(folder, JOURNAL[:TALOS], change(TALOS, refused)),
        "storage": report_page(folder, with_storage(), change(TALOS)),
        "hung": report_page(folder, hung_node(), change(TALOS, "lab-worker-01 did not come back from its reboot")),
        "names": report_page(folder, long_names, change(TALOS), [PROXY]),
        "many": report_page(folder, many, change(start)),
    }


def test_timeline_shows_only_the_change_in_its_order() -> None:
    etcd, api, *machines = build_lanes(JOURNAL[:KUBERNETES], TALOS)
    assert [span.says for span in etcd.spans] == [*["3/3", "2/3"] * 3, "3/3"]
    assert [span.state for span in api.spans] == ["running", "lost", "running"]
    assert [note.says for note in api.notes] == ["16 s"]
    assert [lane.name for lane in machines[:2]] == ["lab-controlplane-02", "lab-controlplane-03"]
    upgrade = ["cordoned", "installing", "cordoned", "booting", "joining", "cordoned"]
    assert [span.state for span in machines[0].spans] == ["running", *upgrade, "running"]
    assert [mark.says for mark in machines[0].marks] == ["kubelet registered", "configured"]


def test_timeline_omits_a_machine_that_never_became_a_node() -> None:
    spare = [JOURNAL[0] | {"machine": "spare", "event": event} for event in ("power-on", "maintenance")]
    entries = [entry | {"n": n} for n, entry in enumerate([*spare, *JOURNAL[:KUBERNETES]])]
    assert build_lanes(entries, TALOS + len(spare)) == build_lanes(JOURNAL[:KUBERNETES], TALOS)


def test_added_nodes_are_named_without_an_empty_section() -> None:
    changes = grouped([{"node": "w1", "only": "new", "changes": []}])
    page = html(Page(about="", is_well=True, verdict="", cluster={"name": "a"}, compared="Changes", changes=changes))
    assert "w1 (added)" in page and "<details" not in page


def test_timeline_shows_the_storage_that_the_rollout_waits_for() -> None:
    spans = build_lanes(with_storage(), TALOS)[2].spans
    assert [(span.state, span.says) for span in spans] == [("running", "3/3"), ("thin", "2/3"), ("running", "3/3")]


def test_timeline_of_a_creation_starts_with_the_installation() -> None:
    worker = next(lane for lane in build_lanes(JOURNAL[:TALOS]) if lane.name == "lab-worker-01")
    assert [span.state for span in worker.spans][-5:] == ["maintenance", "installing", "booting", "joining", "running"]


def test_timeline_shows_quorum_loss_and_api_outage() -> None:
    events = ["registered", "etcd-bootstrap", "etcd-up", "apiserver-up", "etcd-down", "etcd-up", "apiserver-up"]
    entries = [{"at": 10.0 * number, "machine": "one", "event": event} for number, event in enumerate(events)]
    etcd, api = build_lanes(entries)
    assert [(span.start, span.state) for span in etcd.spans] == [(20, "running"), (40, "lost"), (50, "running")]
    assert [(span.start, span.state) for span in api.spans] == [(30, "running"), (40, "lost"), (60, "running")]


def test_axis_is_linear_with_round_ticks() -> None:
    axis = Axis([1000, 1010, 1250, 1500, 1600])
    assert not axis.breaks
    assert axis.ticks(4) == [(0, "0:00"), (50, "5:00"), (100, "10:00")]


def test_axis_keeps_its_scale_across_a_break() -> None:
    axis = Axis([0, 200, 8000, 8200])
    assert axis.breaks == [(245, 7955)]
    assert [axis.at(moment) for moment in (0, 100, 245, 7955, 8100, 8200)] == [0, 20, 49, 51, 80, 100]
    assert [text for _, text in axis.ticks(5)] == ["0:00", "2:00", "4:00", "2:14:00", "2:16:00"]


def test_nodes_with_identical_changes_are_grouped() -> None:
    nodes = [{"node": name, "only": None, "changes": [PROXY]} for name in "ab"]
    nodes += [{"node": "c", "only": None, "changes": []}, {"node": "d", "only": "new", "changes": []}]
    assert [(group.machines, group.only) for group in grouped(nodes)] == [(("a", "b"), None), (("d",), "new")]


def test_creation_is_not_shown_as_a_green_change(tmp_path: Path) -> None:
    page = report_page(tmp_path, JOURNAL[:TALOS], Outcome(Kind.CREATION))
    assert '<p class="verdict caution">no change rehearsed</p>' in page
    assert "only created a cluster of 5 nodes" in page and "<dl" not in page


def test_lost_quorum_is_not_shown_as_green(tmp_path: Path) -> None:
    events = [
        (1, f"controlplane-0{number}", event) for event in ("etcd-down", "reboot", "etcd-up") for number in (2, 3)
    ]
    assert '<p class="summary caution">' in report_page(tmp_path, continued(*events), change(TALOS))


def test_failure_without_a_lab_still_gets_a_page(tmp_path: Path) -> None:
    page = report_page(tmp_path, [], change(0, "no disk; add one"))
    assert '<p class="summary bad">The change from main (1a2b3c4) failed: no disk.</p>' in page
    assert "<pre>no disk; add one</pre>" in page and "<pre>To retry: talos-stacks rehearse --stack lab</pre>" in page


def test_commands_in_findings_are_shown_as_code(tmp_path):
    text = report_page(tmp_path, JOURNAL, change(TALOS, warnings=("run `a <b>` or `c`; a lone ` stays",)))
    assert "<li>run <code>a &lt;b&gt;</code> or <code>c</code>; a lone ` stays</li>" in text


def test_page_escapes_input_and_loads_nothing_external(tmp_path: Path) -> None:
    bad = '"><script>alert(1)</script>'
    entries = renamed([entry | {"fault": bad} for entry in JOURNAL], "lab", bad)
    changes = [{**PROXY, "path": bad, "new": bad, "cause": bad}, TOKEN]
    text = report_page(tmp_path, entries, change(TALOS, bad, warnings=(bad,)), changes)
    assert "<script" not in text and text.count("&lt;script&gt;") >= 20
    assert not re.search(r"(?:src|href)=|url\(|@import", text)
    assert "secret, changed" in text


@pytest.fixture
def browser() -> str:
    executable = shutil.which("chromium") or shutil.which("google-chrome")
    if not executable and not IS_CI:
        pytest.skip("chromium is not on PATH")
    assert executable, "CI installs chromium"
    return executable


def run_browser(browser: str, folder: Path, *arguments: str) -> str:
    quiet = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"]
    as_root = ["--no-sandbox"] if os.geteuid() == 0 else []
    start = [browser, "--headless", "--disable-gpu", "--no-first-run", f"--user-data-dir={folder / 'profile'}"]
    command = [*start, *quiet, *as_root, "--hide-scrollbars", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=600, check=True).stdout


@pytest.mark.needs("chromium")
def test_browser_shows_no_label_cut_or_covered(browser: str, tmp_path: Path) -> None:
    widths = (320, 390, 720, 960, 1280)  # the least width of each layout, a phone and a desktop
    frames = "".join(
        f'<iframe title="{name}" style="border:0" srcdoc="{escape(page)}"></iframe>'
        for name, page in pages(tmp_path).items()
    )
    script = f"const WIDTHS = {list(widths)};" + (Path(__file__).parent / "measure.js").read_text()
    (tmp_path / "frames.html").write_text(f"<!doctype html><output></output>{frames}<script>{script}</script>")
    output = re.search(
        r"<output>(.+?)</output>", run_browser(browser, tmp_path, "--dump-dom", f"file://{tmp_path}/frames.html")
    )
    assert output
    measured = json.loads(unescape(output[1]))
    assert {title: result["problems"] for title, result in measured.items() if result["problems"]} == {}
    for width in widths:
        assert measured[f"talos {width}"]["notes"] == ["16 s"]
        assert len(measured[f"kubernetes {width}"]["notes"]) == 9
        assert measured[f"hung {width}"]["notes"] == ["3.3 h skipped"]
        assert len(measured[f"talos {width}"]["ticks"]) >= 2 and "available" in measured[f"talos {width}"]["labels"]


@pytest.mark.needs("chromium")
def test_browser_renders_picture_and_pdf(browser: str, tmp_path: Path) -> None:
    (tmp_path / "page.html").write_text(upgrade_page(tmp_path))
    picture = ROOT / PICTURE if PICTURE else tmp_path / "page.png"
    url = f"file://{tmp_path}/page.html"
    run_browser(browser, tmp_path, "--window-size=1100,1020", f"--screenshot={picture}", url)
    assert struct.unpack(">II", picture.read_bytes()[16:24]) == (1100, 1020)
    run_browser(browser, tmp_path, f"--print-to-pdf={tmp_path}/page.pdf", "--no-pdf-header-footer", url)
    assert (tmp_path / "page.pdf").read_bytes().count(b"/Type /Page\n") in (1, 2)
