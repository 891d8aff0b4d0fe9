"""Follow the guide to an existing PKI, with the files of the real kubeadm."""

import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from talos_stacks.engine.tools import PULUMI, find_tool
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.migration.secrets_source import pki_files
from tests.docs.outputs import assert_documented
from tests.docs.pages import blocks
from tests.e2e.support.killing import kill_and_recover, state_file
from tests.e2e.support.rehearsal import LONGEST_RUN, Rehearsal
from tests.migration.kubeadm.real import SHARED, certificates, kubeadm

pytestmark = [
    pytest.mark.stack,
    pytest.mark.exhaustive,
    pytest.mark.usefixtures("lab_imports"),
    pytest.mark.xdist_group("kubernetes"),
]

PAGE = "docs/how-to/existing-pki.md"
UP, GET_NODES, CREATE_ACCOUNT = (block.text for block in blocks(PAGE, "console"))
OWN_PROGRAM, EXPORT, TEAM_PROGRAM = (block.text for block in blocks(PAGE, "python"))


@pytest.fixture
def company(tmp_path: Path) -> Iterator[Rehearsal]:
    """The guide's project, with `pki` and `admin.conf`. Its lab is not started."""
    (tmp_path / "patches").mkdir()
    (tmp_path / "Pulumi.company.yaml").write_text(blocks(PAGE, "yaml")[0].text)
    lab = Rehearsal(tmp_path, "company", examples=tmp_path)
    certificates(SHARED, lab.project)
    options = ("--config", str(lab.project / "kubeadm-certificates.yaml"), "--kubeconfig-dir", str(lab.project))
    kubeadm(SHARED, "init", "phase", "kubeconfig", "admin", *options)
    try:
        yield lab
    finally:
        lab.down()


def shell(lab: Rehearsal, script: str, *, fails: bool = False) -> str:
    return lab.command("sh", "-ec", f'cd "$0"; exec 2>&1\n{script}', str(lab.project), fails=fails)


def deploy_team(lab: Rehearsal, folder: Path, token: str) -> dict[str, object]:
    """Run the other team's program under another passphrase, and return its outputs."""
    folder.mkdir()
    runtime = {"name": "python", "options": {"virtualenv": sys.prefix}}
    (folder / "Pulumi.yaml").write_text(yaml.safe_dump({"name": "shop", "runtime": runtime}))
    exports = 'pulumi.export("own", kubeconfig)\npulumi.export("admin", platform.require_output("kubeconfig"))\n'
    (folder / "__main__.py").write_text(TEAM_PROGRAM + exports)
    environment = lab.run.environment() | {"PULUMI_CONFIG_PASSPHRASE": "of the team", "PULUMI_STACK": "shop"}
    del environment["PULUMI_CONFIG_PASSPHRASE_FILE"]

    def pulumi(*arguments: str) -> str:
        # The lab's own `pulumi` always runs the cluster's project.
        command = [str(find_tool(PULUMI)), *arguments]
        options = {"cwd": folder, "env": environment, "input": token, "timeout": LONGEST_RUN}
        result = subprocess.run(command, capture_output=True, text=True, check=False, **options)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    pulumi("stack", "init", "shop")
    pulumi("config", "set", "--secret", "token")
    pulumi("up", "--yes", "--skip-preview")
    return json.loads(pulumi("stack", "output", "--json", "--show-secrets"))


def test_guide_works_with_the_real_api_server(company: Rehearsal, tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    with (company.project / "__main__.py").open("a") as program:
        program.write(EXPORT)
    company.start()
    output = shell(company, f"{UP.strip()} --yes")
    assert_documented("existing-pki-plan", output)
    assert "warning" not in output
    assert_documented("existing-pki-nodes", shell(company, GET_NODES))

    shell(company, "rm -r pki; talos-stacks kubeconfig --stack company")
    assert company.steps() == {}

    outputs = deploy_team(company, tmp_path / "shop", shell(company, CREATE_ACCOUNT).splitlines()[-1])
    assert outputs["admin"] == {}
    (tmp_path / "shop.conf").write_text(outputs["own"])
    as_team = f"kubectl --kubeconfig {tmp_path / 'shop.conf'}"
    shell(company, f"{as_team} --namespace shop create configmap settings")
    assert "Forbidden" in shell(company, f"{as_team} --namespace kube-system get secrets", fails=True)

    shell(company, "kubectl delete clusterrolebinding kubeadm:cluster-admins")
    company.up()
    assert "Forbidden" in shell(company, GET_NODES, fails=True)


def test_program_with_secret_outputs_resumes_a_killed_first_update(company: Rehearsal):
    files = pki_files(company.project / "pki")
    (company.project / "__main__.py").write_text(OWN_PROGRAM)
    del company.topology["secrets"]
    company.save()
    company.start()
    stored = company.execute("pulumi", "config", "set", "--secret", "pki", stdin=json.dumps(files))
    assert stored.returncode == 0, stored.stderr
    kill_and_recover(company, "configuration")

    company.pulumi("config", "rm", "pki")
    assert "warning" not in company.up()
    assert "cp-1" in shell(company, GET_NODES)
    assert company.steps() == {}
    written = [state_file(company).read_text(), *(text for _, text in company.text_files())]
    for name in ("ca.key", "sa.key"):
        assert not any(
            part in text for part in (files[name].splitlines()[1], encode_pem(files[name])) for text in written
        )
    company.cli("destroy", "--yes")
    assert company.machines_with("reset") == ["cp-1"]
