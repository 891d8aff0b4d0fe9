import json
import subprocess
from pathlib import Path

import pytest

from talos_stacks.clients.talos import Credentials
from talos_stacks.core.errors import CliError
from talos_stacks.engine.cluster import running_configs
from talos_stacks.engine.cluster.running_configs import RunningConfig
from talos_stacks.machinery import Bundle, KeyPair, generate_secrets, talosconfig
from tests.cli.fake_nodes import FakeNodes
from tests.cli.states import with_configs
from tests.cli.support import Run
from tests.machineconfig.queries import document

pytestmark = pytest.mark.slow

PATCH = "machine:\n  sysctls:\n    vm.max_map_count: '262144'\n"
SECRET = 'machine:\n  sysctls:\n    vm.own: {{ secret("own") | flow }}\n'
DELETE = document("ResolverConfig", "hostDNS: {$patch: delete}")


def git(folder: Path, *arguments: str) -> None:
    identity = ["-c", "user.name=a", "-c", "user.email=a@example.com", "-c", "commit.gpgsign=false"]
    subprocess.run(["git", *identity, *arguments], cwd=folder, check=True, capture_output=True)


class TestFolders:
    def test_identical_renderings_have_no_difference(self, run: Run, checkout: Path) -> None:
        for name in ("a", "b"):
            assert run("render", "--stack", "lab", "--out", name)[0] == 0
        assert run("diff", "--from", "a", "--to", "b") == (0, "no difference (5 nodes)\n", "")

    def test_changed_secret_is_listed_without_its_content(self, run: Run, checkout: Path) -> None:
        with (checkout / "Pulumi.lab.yaml").open("a") as file:
            file.write("    manifests: { folders: [own] }\n")
        (checkout / "patches/manifests/own").mkdir(parents=True)
        for name in ("a", "b"):
            secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "key"}, "stringData": {"a": name}}
            (checkout / "patches/manifests/own/key.yaml").write_text(json.dumps(secret))
            assert run("render", "--stack", "lab", "--out", name)[0] == 0
        expected = "lab: Secret default/key: changed\n0 of 5 nodes differ\n"
        assert run("diff", "--from", "a", "--to", "b") == (2, expected, "")

    def test_changes_name_their_file_and_removals_come_first(self, run: Run, checkout: Path) -> None:
        own = checkout / "patches/worker/70-own.yaml"
        own.write_text(PATCH)
        assert run("render", "--stack", "lab", "--out", "a", "--origins")[0] == 0
        own.write_text(DELETE)
        (checkout / "patches/node/lab-worker-01").mkdir(parents=True)
        wipe = "provisioning: {wipe: true, diskSelector: {match: {{ facts.install_expression | flow }} }}"
        disk = document("UnattendedInstallConfig", wipe)
        (checkout / "patches/node/lab-worker-01/70-d.yaml.j2").write_text(disk)
        assert run("render", "--stack", "lab", "--out", "b", "--origins")[0] == 0
        code, out, err = run("diff", "--from", "a", "--to", "b", "--node", "lab-worker-01")
        assert (code, err) == (2, "")
        assert out.splitlines() == [
            "lab-worker-01: 4 differences",
            '  - machine.sysctls["vm.max_map_count"]: "262144"  was set by patches/worker/70-own.yaml:3',
            "  - ResolverConfig:hostDNS.enabled: true  patches/worker/70-own.yaml:4 (deletes it)",
            "  - ResolverConfig:hostDNS.forwardKubeDNSToHost: true  patches/worker/70-own.yaml:4 (deletes it)",
            "  ~ UnattendedInstallConfig:provisioning.wipe: false -> true  patches/node/lab-worker-01/70-d.yaml.j2:4",
            "  ! UnattendedInstallConfig:provisioning.wipe has changed:"
            " only an installation reads it, so nothing changes on this node",
            "1 of 1 nodes differ",
        ]

    def test_no_file_is_named_if_one_side_lacks_origins(self, run: Run, checkout: Path) -> None:
        own = checkout / "patches/worker/70-own.yaml"
        own.write_text(PATCH)
        assert run("render", "--stack", "lab", "--out", "a", "--no-origins")[0] == 0
        own.unlink()
        assert run("render", "--stack", "lab", "--out", "b", "--origins")[0] == 0
        for old, new, sign, values in (("a", "b", "-", '"262144"'), ("b", "a", "+", '"262144"')):
            code, out, _ = run("diff", "--from", old, "--to", new, "--node", "lab-worker-01")
            assert code == 2 and f'  {sign} machine.sysctls["vm.max_map_count"]: {values}\n' in out
            assert "patches/" not in out and "no file sets it" not in out

    def test_nodes_on_one_side_only_are_reported(self, run: Run, checkout: Path) -> None:
        assert run("render", "--stack", "lab", "--out", "a")[0] == 0
        assert run("render", "--stack", "lab", "--out", "b", "--node", "lab-worker-01")[0] == 0
        code, out, _ = run("diff", "--from", "b", "--to", "a", "--output", "json")
        assert code == 2
        assert [item["node"] for item in json.loads(out)["nodes"] if item["only"] == "new"] == [
            "lab-controlplane-01",
            "lab-controlplane-02",
            "lab-controlplane-03",
            "lab-worker-02",
        ]

    @pytest.mark.parametrize(
        ("arguments", "message"),
        [
            (("--from", "a"), "must be used together"),
            (("--from", "a", "--to", "b", "--from-rev", "main"), "cannot be combined"),
            (("--from", "patches", "--to", "patches"), "contains no rendering"),
            (("--to-rev", "main"), "--to-rev needs --from-rev"),
        ],
    )
    def test_invalid_option_combinations_are_rejected(
        self, arguments: tuple[str, ...], message: str, run: Run, checkout: Path
    ) -> None:
        code, out, err = run("diff", *arguments)
        assert (code, out) == (1, "") and message in err and err.count("\n") == 1

    def test_corrupt_rendering_is_rejected(self, run: Run, checkout: Path) -> None:
        assert run("render", "--stack", "lab", "--out", "a", "--origins")[0] == 0
        (checkout / "a/lab-worker-01/origins.json").write_text("{")
        code, _, err = run("diff", "--from", "a", "--to", "a")
        assert code == 1 and "render it again" in err


class TestRevisions:
    @pytest.fixture
    def repository(self, checkout: Path) -> Path:
        git(checkout, "init", "-q", "-b", "main")
        git(checkout, "add", ".")
        git(checkout, "commit", "-q", "-m", "one")
        return checkout

    def test_revision_is_compared_with_the_working_tree(self, run: Run, repository: Path) -> None:
        assert run("diff", "--from-rev", "main") == (0, "no difference (5 nodes)\n", "")
        (repository / "patches/controlplane/70-own.yaml").write_text(PATCH)
        code, out, err = run("diff", "--from-rev", "HEAD", "--node", "lab-controlplane-02")
        assert (code, err) == (2, "")
        assert out.splitlines() == [
            "lab-controlplane-02: 1 difference",
            '  + machine.sysctls["vm.max_map_count"]: "262144"  patches/controlplane/70-own.yaml:3',
            "1 of 1 nodes differ",
        ]

    def test_comparing_two_revisions_leaves_the_working_tree_alone(self, run: Run, repository: Path) -> None:
        own = repository / "patches/worker/70-own.yaml"
        own.write_text(PATCH)
        git(repository, "add", ".")
        git(repository, "commit", "-q", "-m", "two")
        own.write_text("machine: [\n")
        code, out, _ = run("diff", "--stack", "lab", "--from-rev", "HEAD~1", "--to-rev", "HEAD", "--output", "json")
        changes = {item["node"]: item["changes"] for item in json.loads(out)["nodes"]}
        assert code == 2 and changes["lab-controlplane-01"] == []
        assert changes["lab-worker-02"] == [
            {
                "path": 'machine.sysctls["vm.max_map_count"]',
                "kind": "added",
                "secret": False,
                "new": "262144",
                "cause": "patches/worker/70-own.yaml:3",
            }
        ]
        assert own.read_text() == "machine: [\n"

    def test_new_stack_shows_whole_nodes_as_added(self, run: Run, repository: Path) -> None:
        text = (repository / "Pulumi.lab.yaml").read_text()
        (repository / "Pulumi.other.yaml").write_text(text)
        code, out, _ = run("diff", "--from-rev", "main", "--stack", "other")
        assert code == 2 and "lab-worker-01: + the whole node" in out

    def test_nodes_are_prefixed_with_their_stack_if_there_are_several(self, run: Run, repository: Path) -> None:
        (repository / "Pulumi.other.yaml").write_text((repository / "Pulumi.lab.yaml").read_text())
        git(repository, "add", ".")
        git(repository, "commit", "-q", "-m", "two")
        (repository / "patches/worker/70-own.yaml").write_text(PATCH)
        code, out, _ = run("diff", "--from-rev", "HEAD")
        assert code == 2
        assert [line for line in out.splitlines() if line[0] != " "] == [
            "lab/lab-worker-01: 1 difference",
            "lab/lab-worker-02: 1 difference",
            "other/lab-worker-01: 1 difference",
            "other/lab-worker-02: 1 difference",
            "4 of 10 nodes differ",
        ]

    def test_symlinks_are_followed_only_inside_the_repository(self, run: Run, repository: Path) -> None:
        (repository / "shared").mkdir()
        (repository / "shared/own.yaml").write_text(PATCH)
        (repository / "patches/worker/70-own.yaml").symlink_to("../../shared/own.yaml")
        (repository / "elsewhere").symlink_to("/etc/hostname")
        git(repository, "add", ".")
        git(repository, "commit", "-q", "-m", "links")
        assert run("diff", "--from-rev", "HEAD") == (0, "no difference (5 nodes)\n", "")
        (repository / "patches/worker/71-own.yaml").symlink_to("/etc/hostname")
        git(repository, "add", ".")
        git(repository, "commit", "-q", "-m", "a link out")
        code, out, err = run("diff", "--from-rev", "HEAD")
        assert (code, out) == (
            1,
            "",
        ) and "HEAD: patches/worker/71-own.yaml is a link that points outside the repository" in err

    @pytest.mark.parametrize("revision", ["nothing", "--output=/tmp/x", "main:Pulumi.yaml"])
    def test_invalid_revision_is_rejected(self, revision: str, run: Run, repository: Path) -> None:
        code, out, err = run("diff", f"--from-rev={revision}")
        assert (code, out) == (1, "") and "is not a revision" in err
        assert err.endswith("; use a commit, branch or tag of the project's Git repository\n")

    def test_stack_errors_name_their_revision(self, run: Run, repository: Path) -> None:
        (repository / "patches/all/70-own.yaml.j2").write_text("a: {{ node.ip6 }}\n")
        code, _, err = run("diff", "--from-rev", "main")
        assert code == 1 and "error: working tree: Pulumi.lab.yaml: " in err


class TestRunningNodes:
    """Compare with fake nodes."""

    @pytest.fixture
    def machines(self, checkout: Path, fake_nodes: FakeNodes) -> dict[str, str]:
        """The running machine configs, which match the files and contain a secret."""
        (checkout / "patches/worker/71-secret.yaml.j2").write_text(SECRET)
        fake_nodes.secrets["own"] = "old-hunter2"
        fake_nodes.apply()
        return fake_nodes.texts

    def test_applied_config_has_no_difference(self, run: Run, machines: dict[str, str]) -> None:
        assert run("diff") == (0, "no difference (5 nodes)\n", "")

    def test_new_patch_is_shown_with_its_file(self, run: Run, checkout: Path, machines: dict[str, str]) -> None:
        (checkout / "patches/worker/70-own.yaml").write_text(PATCH)
        code, out, err = run("diff", "--stack", "lab")
        line = '  + machine.sysctls["vm.max_map_count"]: "262144"  patches/worker/70-own.yaml:3'
        assert (code, err) == (2, "")
        assert out.splitlines() == [
            "lab-worker-01: 1 difference",
            line,
            "lab-worker-02: 1 difference",
            line,
            "2 of 5 nodes differ",
        ]

    def test_changed_secret_is_reported_but_not_shown(
        self, run: Run, machines: dict[str, str], fake_nodes: FakeNodes
    ) -> None:
        fake_nodes.secrets["own"] = "new-hunter2"
        for output in ("text", "json"):
            code, out, err = run("diff", "--node", "lab-worker-01", "--output", output)
            assert code == 2 and "hunter2" not in out + err
            assert "vm.own" in out and "secret" in out and "patches/worker/71-secret.yaml.j2:3" in out

    def test_changed_machine_secret_is_reported_but_not_shown(
        self, run: Run, machines: dict[str, str], bundle: Bundle
    ) -> None:
        name = "lab-controlplane-01"
        other = generate_secrets("v1.6")
        machines[name] = machines[name].replace(bundle.trustd_token, other.trustd_token)
        code, out, err = run("diff", "--node", name)
        assert code == 2
        assert out.splitlines()[1].startswith("  ~ machine.token (secret): changed  Talos defaults for controlplane")
        assert bundle.trustd_token not in out + err and other.trustd_token not in out + err

    def test_value_set_by_no_file_is_reported_as_removed(self, run: Run, machines: dict[str, str]) -> None:
        machines["lab-worker-01"] = machines["lab-worker-01"].replace(
            "    sysctls:\n", "    sysctls:\n        vm.x: '17'\n"
        )
        code, out, _ = run("diff", "--node", "lab-worker-01")
        assert code == 2 and '  - machine.sysctls["vm.x"] (not shown)  no file sets it\n' in out

    def test_change_to_a_read_once_field_is_flagged(self, run: Run, machines: dict[str, str], checkout: Path) -> None:
        text = document("VolumeConfig", "name: EPHEMERAL\nprovisioning: {minSize: 3GiB}")
        (checkout / "patches/worker/70-own.yaml").write_text(text)
        field = "VolumeConfig/EPHEMERAL:provisioning"
        consequence = (
            "the existing volume stays as it is, with its data; the change applies only if the volume is created again"
        )
        code, out, err = run("diff", "--node", "lab-worker-01")
        assert (code, err) == (2, "")
        assert out.splitlines()[-2] == f"  ! {field} has changed: {consequence}"
        code, out, _ = run("diff", "--node", "lab-worker-01", "--output", "json")
        (node,) = json.loads(out)["nodes"]
        assert node["readOnce"] == [{"path": field, "consequence": consequence}]

    def test_uncompared_secret_is_not_flagged_as_read_once(
        self, run: Run, machines: dict[str, str], bundle: Bundle, checkout: Path
    ) -> None:
        name = "lab-controlplane-01"
        for options in ((), ("--talosconfig", "talosconfig")):
            machines[name] = machines[name].replace("clusterName: lab", "clusterName: old")
            machines[name] = machines[name].replace(bundle.cluster_id, "b3RoZXI=")
            _, out, _ = run("diff", "--node", name, "--output", "json", *options)
            paths = [item["path"] for item in json.loads(out)["nodes"][0]["readOnce"]]
            assert paths == [
                "KubeClusterConfig:clusterName",
                *(() if options else ("DiscoveryIdentityConfig:clusterID",)),
            ]

    def test_unreachable_node_is_an_error_but_others_are_shown(
        self, run: Run, checkout: Path, machines: dict[str, str]
    ) -> None:
        (checkout / "patches/worker/70-own.yaml").write_text(PATCH)
        del machines["lab-worker-01"]
        code, out, err = run("diff")
        assert (code, err) == (1, "error: lab-worker-01: it is off\n")
        assert "lab-worker-02: 1 difference" in out and "1 of 4 nodes differ" in out

    @pytest.mark.parametrize(
        ("applied", "hint"),
        [
            ({}, "talos-stacks up --stack lab"),
            (
                {"lab-worker-01": "urn:x$y"},
                "TALOS_STACKS_RECONFIGURE=lab-worker-01 talos-stacks up --refresh --stack lab",
            ),
        ],
        ids=["never had one", "was reset"],
    )
    def test_unconfigured_node_error_names_the_command_to_run(
        self,
        applied: dict[str, str],
        hint: str,
        run: Run,
        machines: dict[str, str],
        fake_nodes: FakeNodes,
        monkeypatch: pytest.MonkeyPatch,
    ) -> None:
        monkeypatch.setattr(
            "talos_stacks.engine.stack_state.read", lambda stack: with_configs(fake_nodes.state(stack), applied)
        )
        monkeypatch.setattr(
            "talos_stacks.engine.cluster.running_configs.fetch_configs",
            lambda nodes, _: [RunningConfig(nodes[0], error="it is in maintenance mode", in_maintenance=True)],
        )
        _, _, err = run("diff", "--node", "lab-worker-01")
        assert err.startswith("error: lab-worker-01: it is in maintenance mode; ")
        assert f"run `{hint}` to configure it (docs/how-to/" in err

    def test_no_summary_is_printed_if_all_nodes_are_unreachable(self, run: Run, machines: dict[str, str]) -> None:
        del machines["lab-worker-01"]
        assert run("diff", "--node", "lab-worker-01") == (1, "", "error: lab-worker-01: it is off\n")

    def test_value_from_the_stack_file_shows_its_line(self, run: Run, machines: dict[str, str], checkout: Path) -> None:
        name = "lab-worker-01"
        machines[name] = machines[name].replace("clusterName: lab", "clusterName: before")
        code, out, _ = run("diff", "--node", name)
        assert code == 2 and "  ~ KubeClusterConfig:clusterName: before -> lab  Pulumi.lab.yaml:6\n" in out

    def test_reordered_authorizers_are_a_difference(self, run, machines):
        name = "lab-controlplane-01"
        documents = machines[name].split("---\n")
        first, second = (index for index, text in enumerate(documents) if "kind: KubeAuthorizerConfig" in text)
        documents[first], documents[second] = documents[second], documents[first]
        machines[name] = "---\n".join(documents)
        for options in ((), ("--talosconfig", "talosconfig")):
            code, out, _ = run("diff", "--node", name, *options)
            assert code == 2 and "  ~ KubeAuthorizerConfig/node: reordered, rbac, node -> node, rbac" in out

    def test_secrets_are_not_compared_with_a_talosconfig(
        self, run: Run, machines: dict[str, str], monkeypatch: pytest.MonkeyPatch
    ) -> None:
        monkeypatch.setattr("talos_stacks.engine.stack_state.read", None)
        code, out, err = run("diff", "--talosconfig", "talosconfig")
        assert (code, out) == (0, "no difference (5 nodes)\n")
        assert err.startswith("warning: secrets are not compared")

    @pytest.mark.parametrize(
        "text", ["", "a: [", "context: x\ncontexts: {}\n", "context: x\ncontexts: {x: {ca: '%'}}\n"]
    )
    def test_invalid_talosconfig_is_rejected(self, text: str, tmp_path: Path) -> None:
        path = tmp_path / "talosconfig"
        path.write_text(text)
        with pytest.raises(CliError, match="is not a talosconfig"):
            running_configs.read_talosconfig(path)


def test_talosconfig_provides_credentials(tmp_path: Path) -> None:
    path = tmp_path / "talosconfig"
    path.write_text(talosconfig("lab", "the ca", KeyPair("the crt", "the key")))
    assert running_configs.read_talosconfig(path) == Credentials(b"the ca", b"the crt", b"the key")
    with pytest.raises(CliError, match="No such file"):
        running_configs.read_talosconfig(tmp_path / "none")
