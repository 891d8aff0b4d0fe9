"""A job loses its files, so everything that sets up or runs one asks for a bucket."""

import io
from pathlib import Path

import pytest
import yaml

from tests.cli.new_answers import arguments
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.usefixtures("default_snapshots")

REQUEST = "backup.to: names no bucket"
BACKUPS = {
    "default": {},
    "relative": {"backup": {"to": "kept"}},
    "bucket": {"backup": {"to": "s3://backups/demo"}},
    "absolute": {"backup": {"to": "/srv/backups"}},
    "off": {"backup": False},
}


def write_stack(name):
    cluster = small_cluster("bare-metal") | {"name": name} | BACKUPS[name]
    Path(f"Pulumi.{name}.yaml").write_text(yaml.safe_dump({"config": {"talos-stacks:cluster": cluster}}))


@pytest.mark.parametrize("name", BACKUPS)
def test_check_in_a_job_reports_a_cluster_without_a_bucket(checkout, run, monkeypatch, name):
    write_stack(name)
    assert REQUEST not in run("check", "--stack", name)[2]
    monkeypatch.setenv("JENKINS_URL", "https://ci.example.net")
    code, _, err = run("check", "--stack", name)
    assert (code, REQUEST in err) == (0, name in ("default", "relative"))


def test_lab_example_needs_no_bucket(checkout, run, monkeypatch):
    monkeypatch.setenv("CI", "true")
    assert REQUEST not in run("check", "--stack", "lab")[2]


def test_snapshot_job_skips_only_what_opts_out(checkout, run):
    for name in BACKUPS:
        write_stack(name)
    Path("__main__.py").write_text("import talos_stacks\n")
    Path("Pulumi.own.yaml").write_text("config: {}\n")
    assert run("stacks", "--with-backup")[1].split() == ["absolute", "bucket", "default", "own", "relative"]


@pytest.mark.slow
def test_adding_pipelines_asks_for_the_bucket(run, tmp_path, monkeypatch):
    monkeypatch.setattr("sys.stdin", io.StringIO())
    monkeypatch.chdir(tmp_path)
    assert f"Pulumi.mine.yaml: {REQUEST}" in run("new", "mine", *arguments("bare-metal"), "--ci=operator")[2]
    assert f"Pulumi.mine.yaml: {REQUEST}" in run("update", "--project", "mine", "--ci=gitlab", "--yes")[2]
