"""Neither successful nor failed updates show a secret or leave one behind. The tests run in order on one cluster."""

import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from secrets import token_hex

import pytest

from talos_stacks.machinery import parse_configuration
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.simulator.lab.exec import uses_real_plugins
from tests.e2e.support.leaks import ProcessWatcher, leftover_files, secrets_of
from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import CHECKOUT, UP, Rehearsal
from tests.leak_search import UNKNOWN_KEY, fragments, leaks
from tests.migration.kubeadm.fake_pki import packed, pki
from tests.versions import CONTRACT_1_13
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.usefixtures("lab_imports")]

REGISTRY = """apiVersion: v1alpha1
kind: RegistryAuthConfig
name: registry.example
username: lab
password: {{{{ secret("registryPassword") | tojson }}}}
---
machine:
  env:
    CHANGE: "{change}"
"""
KEY_FILES = ("ca.key", "etcd/ca.key", "front-proxy-ca.key", "sa.key")
VERBOSE = ("--logtostderr", "-v=9", *(() if uses_real_plugins() else ("--logflow",)))
"""The most verbose logging of Pulumi and this project's plugins. The real Talos plugin would log its inputs."""


class WatchedStack:
    """A rehearsal that records everything that could expose a secret."""

    def __init__(self, folder: Path, processes: ProcessWatcher) -> None:
        self.rehearsal = Rehearsal(folder)
        self.temporary = folder / "tmp"
        self._processes = processes
        self._outputs: list[tuple[str, bytes]] = []
        self.pki = pki()
        self.token = f"{token_hex(3)}.{token_hex(8)}"
        self.change(0)

    def import_kubeadm_secrets(self, token: Path) -> None:
        """Import the secrets of a kubeadm cluster, as an archive on standard input."""
        token.write_text(self.token)
        arguments = [sys.executable, "-m", "talos_stacks.cli", "kubeadm", "import", "-", "--token", str(token)]
        command = self.rehearsal.inside(*arguments, "--project", str(self.rehearsal.project), "--stack", "lab")
        result = subprocess.run(
            command, cwd=CHECKOUT, input=packed(self.pki), capture_output=True, timeout=120, check=False
        )
        assert result.returncode == 0, result.stderr
        self._outputs.append(("the output of the import", result.stdout + result.stderr))
        self.rehearsal.topology["secrets"] = {"importFrom": "machineSecrets"}
        self.rehearsal.save()

    def change(self, number: int) -> None:
        """Write the patch with the secret. A different number changes every node."""
        self.rehearsal.patch("all/60-registry.yaml.j2", REGISTRY.format(change=number))

    def pulumi(self, *arguments: str, fails: bool = False) -> str:
        """Run Pulumi and record its output."""
        output = self.rehearsal.pulumi(*arguments, fails=fails)
        self._outputs.append((f"the output of `pulumi {' '.join(arguments)}`", output.encode()))
        return output

    def leaks(self) -> list[str]:
        """Return every secret in an output, in a file, or in the arguments or environment of a process."""
        folders = (self.rehearsal.run.folder, self.rehearsal.project, self.temporary)
        exposed = [*self._outputs, *leftover_files(*folders), *self._processes.exposed()]
        return leaks(secrets_of(self.rehearsal), exposed)


@pytest.fixture(scope="module")
def watched(tmp_path_factory: pytest.TempPathFactory) -> Iterator[WatchedStack]:
    folder = tmp_path_factory.mktemp("secrets")
    (folder / "tmp").mkdir()
    with pytest.MonkeyPatch.context() as patched, ProcessWatcher() as processes:
        patched.setenv("TMPDIR", str(folder / "tmp"))
        stack = WatchedStack(folder, processes)
        stack.rehearsal.start()
        try:
            stack.import_kubeadm_secrets(tmp_path_factory.mktemp("token") / "token")
            with stack.rehearsal.confirming():
                stack.pulumi(*UP, "--diff", *VERBOSE)
            yield stack
        finally:
            stack.rehearsal.down()


def test_successful_updates_expose_no_secret(watched: WatchedStack) -> None:
    watched.change(1)
    output = watched.pulumi("preview", "--diff", "--non-interactive")
    assert re.search(r"ConfigurationApply: \(update\)[^~]*~ endpoint[^~]*machineConfigurationInput: \[secret\]", output)
    watched.pulumi("preview", "--json", "--non-interactive")
    watched.pulumi(*UP, *VERBOSE)
    watched.pulumi("refresh", "--yes", "--skip-preview", "--diff", "--non-interactive", *VERBOSE)
    for command in (["stack"], ["stack", "output"], ["stack", "output", "--json"], ["stack", "export"], ["config"]):
        watched.pulumi(*command)
    assert watched.leaks() == []


def test_nodes_have_imported_secrets_and_workers_no_ca_key(watched: WatchedStack) -> None:
    keys = [watched.pki[name] for name in KEY_FILES]
    for node, text in watched.rehearsal.configurations().items():
        config = parse_configuration(text)
        assert config.find("cluster", "ca", "crt") == encode_pem(watched.pki["ca.crt"])
        assert config.find("cluster", "token") == watched.token
        found = [bool(leaks(dict.fromkeys(fragments(key), "a key"), [(node, text.encode())])) for key in keys]
        assert found == ["controlplane" in node] * len(keys)


def test_leak_search_finds_secrets_in_show_secrets_output(watched: WatchedStack) -> None:
    secrets = secrets_of(watched.rehearsal)
    for command in (["stack", "export"], ["stack", "output", "--json"], ["config"]):
        output = watched.rehearsal.pulumi(*command, "--show-secrets")
        assert leaks(secrets, [("here", output.encode())])
    exported = watched.rehearsal.pulumi("stack", "export", "--show-secrets").encode()
    # The stack's configuration also has secrets that only the patches of other stacks use.
    unused = {name for name in secrets.values() if re.fullmatch(r"talos-stacks:\w+", name)} - {
        "talos-stacks:registryPassword"
    }
    names = set(secrets.values()) - {UNKNOWN_KEY, "the passphrase of the state"} - unused
    assert {leak.removesuffix(" in here") for leak in leaks(secrets, [("here", exported)])} >= names
    assert {name.rpartition(": ")[2] for name in names} >= {"key", "secret", "token"}
    assert [name for name in KEY_FILES if not fragments(watched.pki[name]) <= secrets.keys()] == []
    config = parse_configuration(watched.rehearsal.configurations()["lab-controlplane-01"])
    for field in ("secret", "secretboxEncryptionSecret"):
        is_searched = config.find("cluster", field).encode() in secrets
        assert is_searched, field


def test_process_watcher_sees_arguments_and_environment() -> None:
    marks = {b"in-the-arguments": "arguments", b"in-the-environment": "environment"}
    with ProcessWatcher() as processes:
        command = [sys.executable, "-c", "input()", "in-the-arguments"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, env={"MARK": "in-the-environment"}) as process:
            eventually(lambda: len(leaks(marks, list(processes.exposed()))) == 2, what="both marks to be seen")
            process.communicate(b"\n")


def test_node_cannot_store_a_config_that_holds_a_secret(watched: WatchedStack) -> None:
    watched.rehearsal.topology["rollout"] = {"timeout": 8}
    watched.rehearsal.save()
    watched.rehearsal.fault("lab-worker-01", "full-disk")
    watched.rehearsal.patch("node/lab-worker-01/61-label.yaml", node_label("stored", "never"))
    output = watched.pulumi(*UP, "--diff", *VERBOSE, fails=True)
    (watched.rehearsal.project / "patches/node/lab-worker-01/61-label.yaml").unlink()
    watched.rehearsal.clear("lab-worker-01", "full-disk")
    assert "no space left on device" in output
    assert watched.leaks() == []


def test_secret_of_the_wrong_type_is_reported_by_name(watched: WatchedStack) -> None:
    patch = 'apiVersion: v1alpha1\nkind: TimeSyncConfig\nbootTimeout: {{ secret("registryPassword") }}\n'
    watched.rehearsal.patch("all/61-faulty.yaml.j2", patch)
    output = watched.pulumi(*UP, "--diff", *VERBOSE, fails=True)
    (watched.rehearsal.project / "patches/all/61-faulty.yaml.j2").unlink()
    message = r"patches/all/61-faulty.yaml.j2:3 \(lab-.*-0\d\): fails with the lab's own value for registryPassword"
    assert re.search(message, output)
    assert "config set --secret registryPassword" in output and "Traceback" not in output
    assert watched.leaks() == []


def test_templates_that_inspect_or_misquote_a_secret_are_rejected(watched: WatchedStack) -> None:
    lookup = "{{ {'x': 'fine'}[secret('registryPassword')] }}"
    faulty = {
        "worker/61-faulty.yaml.j2": f"machine:\n  sysctls:\n    vm.swappiness: {lookup}\n",
        "controlplane/62-broken.yaml.j2": 'machine:\n  sysctls:\n    a: "{{ secret("registryPassword") }}: "b\n',
    }
    for path, text in faulty.items():
        watched.rehearsal.patch(path, text)
    output = watched.pulumi(*UP, "--diff", *VERBOSE, fails=True)
    for path in faulty:
        (watched.rehearsal.project / "patches" / path).unlink()
    assert re.search(r"patches/worker/61-faulty.yaml.j2:3 \(lab-.*inspects or modifies the value of a secret", output)
    assert "62-broken" in output and "Traceback" not in output
    assert watched.leaks() == []


def test_update_fails_on_an_unreachable_node(watched: WatchedStack) -> None:
    watched.rehearsal.topology["rollout"] = {"timeout": 8}
    watched.rehearsal.save()
    watched.rehearsal.power("lab-controlplane-02", "off")
    watched.rehearsal.patch("node/lab-controlplane-01/60-registry.yaml.j2", REGISTRY.format(change=3))
    output = watched.pulumi(*UP, "--diff", *VERBOSE, fails=True)
    watched.rehearsal.power("lab-controlplane-02", "on")
    (error,) = {line.strip() for line in output.splitlines() if line.lstrip().startswith("error: before hook")}
    assert re.search(r"waited \d+ s for ", error) and "127.0.10.12" in error
    assert watched.leaks() == []


def test_rejected_destroy_exposes_no_secret(watched: WatchedStack) -> None:
    watched.pulumi("destroy", "--yes", "--skip-preview", "--non-interactive", "--diff", *VERBOSE, fails=True)
    assert watched.leaks() == []


def test_imported_secrets_can_be_removed_from_the_stack_config(watched: WatchedStack) -> None:
    watched.pulumi("config", "rm", "machineSecrets")
    assert not [name for name in watched.rehearsal.steps() if name.startswith("Secrets ")]
    assert watched.leaks() == []


def test_no_temporary_file_remains(watched: WatchedStack) -> None:
    leftovers = [path.name for path in watched.temporary.iterdir()]
    shutil.rmtree(watched.temporary, ignore_errors=True)
    watched.temporary.mkdir()
    assert leftovers == []


def test_rejection_by_talos_1_13_exposes_no_secret(tmp_path: Path) -> None:
    """Talos quotes the difference when it rejects a change that needs a reboot. From 1.14 on, it rejects none."""
    with ProcessWatcher() as processes:
        watched = WatchedStack(tmp_path, processes)
        topology = watched.rehearsal.topology
        topology |= {"versions": dict(CONTRACT_1_13), "nodes": topology["nodes"][:1]}
        watched.rehearsal.save()
        with watched.rehearsal.deployed():
            topology["rollout"] = {"applyMode": "no_reboot", "timeout": 8}
            watched.rehearsal.save()
            watched.change(1)
            assert "can't be applied in immediate mode" in watched.pulumi(*UP, "--diff", *VERBOSE, fails=True)
            assert watched.leaks() == []
