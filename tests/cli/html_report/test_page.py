"""The HTML report, checked as text and in a real browser."""

import json
import os
import re
import shutil
import struct
import subprocess
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.html_report import Lane, Mark, Page, Span, grouped, html
from talos_stacks.cli.html_report.timeline import Axis, format_duration
from talos_stacks.simulator.timeline import build_lanes
from tests.checkout import ROOT

JOURNAL = [json.loads(line) for line in (Path(__file__).parent / "journal.jsonl").read_text().splitlines()]
"""A cluster is created, one control plane is power-cycled, and then all nodes get a change that needs a reboot."""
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


def cluster() -> dict[str, Any]:
    control_planes = [("controlplane", f"lab-controlplane-0{number}", f"127.0.10.1{number}") for number in (1, 2, 3)]
    workers = [("worker", f"lab-worker-0{number}", f"127.0.10.2{number}") for number in (1, 2)]
    nodes = [
        {"name": name, "role": role, "address": at, "image": "default"}
        for role, name, at in (*control_planes, *workers)
    ]
    return {
        "name": "lab",
        "platform": "bare-metal",
        "versions": {"talos": "v1.13.9", "kubernetes": "v1.36.2"},
        "endpoint": {"url": "https://127.0.10.5:6443", "by": "VIP", "addresses": ["127.0.10.5"]},
        "zones": [{"name": None, "networks": ["127.0.10.0/24"], "losses": {}, "nodes": nodes}],
    }


def page(**overrides: Any) -> str:
    names = [node["name"] for node in cluster()["zones"][0]["nodes"]]
    defaults: dict[str, Any] = {
        "about": "A rehearsal on simulated machines, 2026-12-23 23:47 UTC",
        "is_well": True,
        "verdict": "up after 30 s",
        "cluster": cluster(),
        "states": dict.fromkeys(names, "running"),
        "findings": ["lab-worker-02: the fault delay is switched on"],
        "changes": grouped({"node": name, "only": None, "changes": [PROXY]} for name in names),
        "compared": "Machine configurations, compared with those of main",
        "lanes": build_lanes(JOURNAL),
        "unit": "Simulated time, 20 times as fast as real time",
    }
    return html(Page(**{**defaults, **overrides}))


def test_timeline_reflects_the_journal() -> None:
    by_name = {lane.name: lane for lane in build_lanes(JOURNAL)}
    assert list(by_name)[:2] == ["etcd", "Kubernetes API"] and len(by_name) == 7
    labels = [span.says for span in by_name["etcd"].spans]
    assert labels == ["1 of 1 voters", "2 of 2 voters", *["3 of 3 voters", "2 of 3 voters"] * 4, "3 of 3 voters"]
    assert "lost" not in {span.state for span in by_name["etcd"].spans}
    worker = by_name["lab-worker-01"]
    first = ["booting", "maintenance", "installing", "booting", "running"]
    assert [span.state for span in worker.spans] == [*first, "booting", "running"]
    assert [mark.says for mark in worker.marks][:2] == ["configured", "ready in Kubernetes"]
    assert Mark(worker.marks[0].at, "configured", "configured") == worker.marks[0]
    assert [mark.says for mark in by_name["lab-worker-02"].marks if mark.state == "fault"] == ["delay on"]


def test_timeline_shows_quorum_loss_and_api_outage() -> None:
    events = ["etcd-bootstrap", "etcd-up", "apiserver-up", "etcd-down", "etcd-up", "apiserver-up"]
    entries = [{"at": 10.0 * number, "machine": "one", "event": event} for number, event in enumerate(events)]
    etcd, api = build_lanes(entries)
    assert [(span.start, span.state) for span in etcd.spans] == [(10, "running"), (30, "lost"), (40, "running")]
    assert [(span.start, span.state) for span in api.spans] == [(20, "running"), (30, "lost"), (50, "running")]


def test_axis_collapses_long_gaps() -> None:
    axis = Axis([Lane("one", (Span(0, 100, "running", ""), Span(8000, 8070, "running", "")))])
    assert (axis.at(0), axis.at(100), axis.at(8000), axis.at(8070)) == (0, 50, 65, 100)
    assert format_duration(8070) == "2:14:30"


def test_nodes_with_identical_changes_are_grouped() -> None:
    nodes = [{"node": name, "only": None, "changes": [PROXY]} for name in "ab"]
    nodes += [{"node": "c", "only": None, "changes": []}, {"node": "d", "only": "new", "changes": []}]
    assert [(group.machines, group.only) for group in grouped(nodes)] == [(("a", "b"), None), (("d",), "new")]


def test_page_escapes_input_and_loads_nothing_external() -> None:
    bad = "<script>alert(1)</script>"
    changes = grouped([{"node": bad, "only": None, "changes": [{**PROXY, "new": bad, "cause": bad}, TOKEN]}])
    text = page(verdict=bad, about=bad, findings=[bad], changes=changes)
    assert "<script" not in text and text.count("&lt;script&gt;") >= 5
    assert not re.search(r"(?:src|href)=|url\(|@import", text)
    assert "secret, changed" in text


@pytest.fixture
def browser() -> str:
    executable = shutil.which("chromium") or shutil.which("google-chrome")
    if not executable and not os.environ.get("CI"):
        pytest.skip("chromium is not on PATH")
    assert executable, "CI installs chromium"
    return executable


def run_browser(browser: str, folder: Path, *arguments: str) -> str:
    quiet = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"]
    as_root = ["--no-sandbox"] if os.geteuid() == 0 else []
    start = [browser, "--headless", "--disable-gpu", "--no-first-run", f"--user-data-dir={folder / 'profile'}"]
    command = [*start, *quiet, *as_root, "--hide-scrollbars", *arguments]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=True).stdout


MEASURE = """<!doctype html>
<iframe style="width:{width}px;height:900px;border:0" srcdoc="{page}"></iframe><p></p><script>
addEventListener("load", () => {{
  const inside = document.querySelector("iframe").contentWindow;
  const lane = inside.document.querySelector(".lane .bar").getBoundingClientRect();
  const seen = [inside.document.documentElement.scrollWidth, inside.performance.getEntriesByType("resource").length,
    inside.document.querySelectorAll(".bar i").length, Math.round(lane.width)];
  document.querySelector("p").textContent = "seen " + seen.join(" ");
}});
</script>"""


@pytest.mark.parametrize(("width", "bar"), [(360, 300), (1100, 800)])
def test_browser_shows_page_without_horizontal_scrolling(width: int, bar: int, browser: str, tmp_path: Path) -> None:
    inner = page().replace("&", "&amp;").replace('"', "&quot;")
    (tmp_path / "page.html").write_text(MEASURE.format(width=width, page=inner))
    measured = re.search(
        r"<p>seen (\d+) (\d+) (\d+) (\d+)</p>",
        run_browser(browser, tmp_path, "--dump-dom", f"file://{tmp_path}/page.html"),
    )
    assert measured
    wide, loaded, spans, lane = map(int, measured.groups())
    assert (wide, loaded) == (width, 0)
    assert spans > 30 and lane >= bar


def test_browser_renders_picture_and_pdf(browser: str, tmp_path: Path) -> None:
    (tmp_path / "page.html").write_text(page())
    picture = ROOT / PICTURE if PICTURE else tmp_path / "page.png"
    url = f"file://{tmp_path}/page.html"
    run_browser(browser, tmp_path, "--window-size=1100,1080", f"--screenshot={picture}", url)
    assert struct.unpack(">II", picture.read_bytes()[16:24]) == (1100, 1080)
    run_browser(browser, tmp_path, f"--print-to-pdf={tmp_path}/page.pdf", "--no-pdf-header-footer", url)
    assert (tmp_path / "page.pdf").read_bytes().count(b"/Type /Page\n") in (1, 2)
