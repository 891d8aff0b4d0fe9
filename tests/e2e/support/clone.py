"""A fresh clone, and a user who has nothing but Pulumi. Only the machines and the providers' plugins are simulated.

With REAL_INSTALL=yes, `pulumi install` creates the environment. That needs a package index. Otherwise, the
environment has links to the same packages.
"""

import os
import shlex
import subprocess
import sys
from contextlib import contextmanager

import yaml

from talos_stacks.engine.tools import ensure_tool
from talos_stacks.engine.tools.plugins import PLUGINS
from talos_stacks.engine.tools.shims import write_language_host, write_script
from talos_stacks.simulator import control
from talos_stacks.simulator.lab.exec import wrap_command
from talos_stacks.simulator.tools import VERSITYGW
from tests.e2e.support.installation import copy_repository
from tests.e2e.support.rehearsal import LONGEST_RUN, Rehearsal
from tests.engine.environments import without_the_checkout
from tests.waiting import eventually

_FOR_FAKE_PLUGINS = ("LAB_HOME", "LAB_STACK", "LAB_SPEED", control.SOCKET_VARIABLE)
_S3_SERVER, _REGION, _ACCESS_KEY, _SECRET_KEY = "127.0.0.1:7070", "us-east-1", "somebody", "made-up-for-this-test"
_BUCKET = f"s3://state?endpoint={_S3_SERVER}&s3ForcePathStyle=true&disableSSL=true&region={_REGION}"


class Clone:
    """The repository's files in a new folder, after `pulumi install` and `pulumi login`."""

    def __init__(self, folder, engine):
        self.folder = folder / "talos-stacks"
        self._home = folder / "home"
        self._lab = None
        programs = self._home / "bin"
        write_language_host(programs, engine)
        (programs / "pulumi").symlink_to(engine)
        self._environment = {
            "HOME": str(self._home),
            "PULUMI_HOME": str(self._home / ".pulumi"),  # Pulumi takes the home folder from the user database
            "PATH": f"{programs}{os.pathsep}{os.defpath}",
            "PULUMI_CONFIG_PASSPHRASE": "the user's own",
            "PULUMI_SKIP_UPDATE_CHECK": "true",
            "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION": "true",
            "TALOS_STACKS_DOWNLOADS": "off",  # or the real plugins would replace the lab's
            "GOGC": os.environ["GOGC"],  # It only makes Pulumi faster.
            "AWS_ACCESS_KEY_ID": _ACCESS_KEY,
            "AWS_SECRET_ACCESS_KEY": _SECRET_KEY,
            "AWS_EC2_METADATA_DISABLED": "true",
        }
        copy_repository(self.folder)
        self._install(engine)
        self.pulumi("login", self._home.as_uri())

    def _install(self, engine):
        if os.environ.get("REAL_INSTALL") != "yes":
            without_the_checkout(self.folder / ".venv")
            return
        environment = os.environ | {name: value for name, value in self._environment.items() if "PULUMI" in name}
        environment["PATH"] = os.pathsep.join([str(self._home / "bin"), *os.get_exec_path()])
        subprocess.run([engine, "install", "--no-plugins"], cwd=self.folder, env=environment, check=True)

    @contextmanager
    def on_machines_of(self, lab):
        """Start a lab, and run commands in its network during the block. They get nothing else from it."""
        try:
            lab.start()
            self._install_plugins(lab.run)
            self._lab = lab
            yield
        finally:
            self._lab = None
            lab.down()

    def _install_plugins(self, run):
        """Put the fake plugins where Pulumi keeps the real ones. They alone know about the lab."""
        variables = [f"{name}={run.environment()[name]}" for name in _FOR_FAKE_PLUGINS]
        for real in PLUGINS:
            folder = self._home / ".pulumi/plugins" / real.folder.name
            plugin = [sys.executable, "-P", "-m", "talos_stacks.simulator.fake_providers", real.name]
            write_script(folder / f"pulumi-resource-{real.name}", ["env", *variables, *plugin])

    def pulumi(self, *arguments, fails=False, stdin=""):
        """Run Pulumi and return its output, which must have no traceback."""
        return self.command("pulumi", *arguments, fails=fails, stdin=stdin)

    def command(self, *command, fails=False, stdin=""):
        words = self.as_user(command)
        words = wrap_command(self._lab.run, words) if self._lab else words
        result = subprocess.run(words, input=stdin, capture_output=True, text=True, timeout=LONGEST_RUN)
        output = _checked_output(result)
        assert bool(result.returncode) is fails, f"{' '.join(command)} exited with {result.returncode}:\n{output}"
        return output

    def as_user(self, command):
        """Return the words that run a command in the clone, with only the user's variables."""
        environment = dict(self._environment)
        if self._lab:
            environment["SSL_CERT_FILE"] = str(self._lab.run.bundle)  # the simulated services have no public CA
        return ["env", "-i", f"--chdir={self.folder}", *map("=".join, environment.items()), *command]

    @contextmanager
    def before_update(self, *command):
        """During the block, run a command whenever `pulumi up` starts."""
        link = self._home / "bin/pulumi"
        engine = link.readlink()
        link.unlink()
        write_script(link, [str(engine)], before=f'[ "$1" = up ] && {shlex.join(command)}')
        try:
            yield
        finally:
            link.unlink()
            link.symlink_to(engine)


def _checked_output(result):
    output = result.stdout + result.stderr
    assert "Traceback" not in output and "Warning:" not in output, output
    return output


class ClonedStack(Rehearsal):
    """A new stack in a clone, whose user runs every command. ``program`` is that user's `talos-stacks`."""

    def __init__(self, folder, clone, topology, program):
        stack_file = clone.folder / f"Pulumi.{topology['name']}.yaml"
        stack_file.write_text(yaml.safe_dump({"config": {"talos-stacks:cluster": topology}}, sort_keys=False))
        super().__init__(folder, topology["name"], clone.folder)
        self.project, self.program, self._clone = clone.folder, program, clone

    def write(self):
        """Keep what Pulumi has added to the stack file."""
        file = self.project / f"Pulumi.{self.stack}.yaml"
        content = yaml.safe_load(file.read_text()) if file.exists() else {"config": {}}
        content["config"]["talos-stacks:cluster"] = self.topology
        file.write_text(yaml.safe_dump(content, sort_keys=False))

    def execute(self, *command, stdin=""):
        result = super().execute(*self._clone.as_user(command), stdin=stdin)
        _checked_output(result)
        return result

    def spawn(self, *command, **options):
        return super().spawn(*self._clone.as_user(command), **options)

    def _cli_command(self, arguments, stack):
        return [str(self.program), *arguments, "--stack", stack]

    @contextmanager
    def in_bucket(self):
        """Log in to an S3 server in the lab. Its bucket takes the place of the lab's own state folder."""
        root, scratch = self.run.folder, self.run.home
        (root / "state").rename(scratch / "state-of-the-lab")
        for folder in (root / "state", scratch / "sidecar"):
            folder.mkdir()
        keys = (f"ROOT_ACCESS_KEY={_ACCESS_KEY}", f"ROOT_SECRET_KEY={_SECRET_KEY}")
        command = (str(ensure_tool(VERSITYGW)), "posix", "--sidecar", str(scratch / "sidecar"), str(root))
        with (root / "logs/bucket.log").open("wb") as log:
            settings = (*keys, f"VGW_PORT={_S3_SERVER}", f"VGW_REGION={_REGION}")
            server = self.spawn("env", *settings, *command, stdout=log, stderr=log)
        try:
            eventually(lambda: self.execute("pulumi", "login", _BUCKET).returncode == 0, what="the S3 server")
            yield
        finally:
            server.terminate()
            server.wait()

    def log_in(self):
        """Return to the bucket."""
        self.pulumi("login", _BUCKET)
