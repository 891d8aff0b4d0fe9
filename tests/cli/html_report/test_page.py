"""The page that a rehearsal leaves, read as text and in a real browser."""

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
from talos_stacks.cli.html_report.timeline import Axis, clock
from talos_stacks.simulator.timeline import lanes
from tests.checkout import ROOT

JOURNAL = [json.loads(line) for line in (Path(__file__).parent / "journal.jsonl").read_text().splitlines()]
"""A cluster comes up, one control plane is power-cycled, and then all machines get a change that needs a reboot."""
PROXY = {
    "path": "machine.env.HTTP_PROXY",
    "kind": "added",
    "secret": False,
    "new": "http://proxy.example.internal:3128",
    "cause": "patches/all/90-proxy.yaml:3",
}
TOKEN = {"path": "machine.registries.config.x.auth.password", "kind": "changed", "secret": True, "cause": None}
PICTURE = os.environ.get("SCREENSHOT")
"""Where the picture of the docs goes: `make screenshot` sets it."""


def cluster() -> dict[str, Any]:
    planes = [("controlplane", f"lab-controlplane-0{number}", f"127.0.10.1{number}") for number in (1, 2, 3)]
    workers = [("worker", f"lab-worker-0{number}", f"127.0.10.2{number}") for number in (1, 2)]
    nodes = [{"name": name, "role": role, "address": at, "image": "default"} for role, name, at in (*planes, *workers)]
    return {
        "name": "lab",
        "platform": "bare-metal",
        "versions": {"talos": "v1.13.9", "kubernetes": "v1.36.2"},
        "endpoint": {"url": "https://127.0.10.5:6443", "by": "VIP", "addresses": ["127.0.10.5"]},
        "zones": [{"name": None, "networks": ["127.0.10.0/24"], "losses": {}, "nodes": nodes}],
    }


def page(**more: Any) -> str:
    names = [node["name"] for node in cluster()["zones"][0]["nodes"]]
    said: dict[str, Any] = {
        "about": "A rehearsal on simulated machines, 2026-12-23 23:47 UTC",
        "is_well": True,
        "verdict": "up after 30 s",
        "cluster": cluster(),
        "states": dict.fromkeys(names, "running"),
        "findings": ["lab-worker-02: the fault delay is switched on"],
        "changes": grouped({"node": name, "only": None, "changes": [PROXY]} for name in names),
        "compared": "Machine configurations, compared with those of main",
        "lanes": lanes(JOURNAL),
        "unit": "Simulated time, 20 times as fast as real time",
    }
    return html(Page(**{**said, **more}))


def test_the_timeline_says_what_the_machines_saw() -> None:
    found = {lane.name: lane for lane in lanes(JOURNAL)}
    assert list(found)[:2] == ["etcd", "Kubernetes API"] and len(found) == 7
    told = [span.says for span in found["etcd"].spans]
    assert told == ["1 of 1 vote", "2 of 2 vote", *["3 of 3 vote", "2 of 3 vote"] * 4, "3 of 3 vote"]
    assert "lost" not in {span.state for span in found["etcd"].spans}
    worker = found["lab-worker-01"]
    first = ["booting", "maintenance", "installing", "booting", "running"]
    assert [span.state for span in worker.spans] == [*first, "booting", "running"]
    assert [mark.says for mark in worker.marks][:2] == ["configured", "ready in Kubernetes"]
    assert Mark(worker.marks[0].at, "configured", "configured") == worker.marks[0]
    assert [mark.says for mark in found["lab-worker-02"].marks if mark.state == "fault"] == ["delay on"]


def test_a_lost_majority_and_an_api_that_does_not_answer_are_seen() -> None:
    events = ["etcd-bootstrap", "etcd-up", "apiserver-up", "etcd-down", "etcd-up", "apiserver-up"]
    entries = [{"at": 10.0 * number, "machine": "one", "event": event} for number, event in enumerate(events)]
    etcd, api = lanes(entries)
    assert [(span.start, span.state) for span in etcd.spans] == [(10, "running"), (30, "lost"), (40, "running")]
    assert [(span.start, span.state) for span in api.spans] == [(20, "running"), (30, "lost"), (50, "running")]


def test_hours_in_which_nothing_happens_take_little_room() -> None:
    axis = Axis([Lane("one", (Span(0, 100, "running", ""), Span(8000, 8070, "running", "")))])
    assert (axis.at(0), axis.at(100), axis.at(8000), axis.at(8070)) == (0, 50, 65, 100)
    assert clock(8070) == "2:14:30"


def test_machines_with_the_same_changes_are_one_group() -> None:
    nodes = [{"node": name, "only": None, "changes": [PROXY]} for name in "ab"]
    nodes += [{"node": "c", "only": None, "changes": []}, {"node": "d", "only": "new", "changes": []}]
    assert [(group.machines, group.only) for group in grouped(nodes)] == [(("a", "b"), None), (("d",), "new")]


def test_nothing_on_the_page_is_markup_of_somebody_else_or_comes_from_elsewhere() -> None:
    bad = "<script>alert(1)</script>"
    changes = grouped([{"node": bad, "only": None, "changes": [{**PROXY, "new": bad, "cause": bad}, TOKEN]}])
    text = page(verdict=bad, about=bad, findings=[bad], changes=changes)
    assert "<script" not in text and text.count("&lt;script&gt;") >= 5
    assert not re.search(r"(?:src|href)=|url\(|@import", text)
    assert "secret, changed" in text


@pytest.fixture
def browser() -> str:
    found = shutil.which("chromium") or shutil.which("google-chrome")
    if not found and not os.environ.get("CI"):
        pytest.skip("chromium is not on PATH")
    assert found, "CI installs chromium"
    return found


def opened(browser: str, folder: Path, *arguments: str) -> str:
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
def test_a_phone_and_a_screen_show_all_of_it_without_scrolling_sideways(
    width: int, bar: int, browser: str, tmp_path: Path
) -> None:
    inner = page().replace("&", "&amp;").replace('"', "&quot;")
    (tmp_path / "page.html").write_text(MEASURE.format(width=width, page=inner))
    shown = re.search(
        r"<p>seen (\d+) (\d+) (\d+) (\d+)</p>", opened(browser, tmp_path, "--dump-dom", f"file://{tmp_path}/page.html")
    )
    assert shown
    wide, loaded, spans, lane = map(int, shown.groups())
    assert (wide, loaded) == (width, 0)
    assert spans > 30 and lane >= bar


def test_a_browser_makes_a_picture_and_a_print_of_it(browser: str, tmp_path: Path) -> None:
    (tmp_path / "page.html").write_text(page())
    picture = ROOT / PICTURE if PICTURE else tmp_path / "page.png"
    where = f"file://{tmp_path}/page.html"
    opened(browser, tmp_path, "--window-size=1100,1080", f"--screenshot={picture}", where)
    assert struct.unpack(">II", picture.read_bytes()[16:24]) == (1100, 1080)
    opened(browser, tmp_path, f"--print-to-pdf={tmp_path}/page.pdf", "--no-pdf-header-footer", where)
    assert (tmp_path / "page.pdf").read_bytes().count(b"/Type /Page\n") in (1, 2)
