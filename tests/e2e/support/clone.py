"""A fresh clone, and a user who has nothing but Pulumi. Only the machines and the providers' plugins are simulated.

With REAL_INSTALL=yes, `pulumi install` creates the environment. That needs a package index. Otherwise, the
environment has links to the same packages.
"""

import os
import subprocess
import sys
from contextlib import contextmanager

from talos_stacks.engine.tools.plugins import PLUGINS
from talos_stacks.engine.tools.shims import write_language_host, write_script
from talos_stacks.simulator import control
from talos_stacks.simulator.lab.exec import wrap_command
from tests.e2e.support.installation import copy_repository
from tests.e2e.support.rehearsal import LONGEST_RUN
from tests.engine.environments import without_the_checkout

_FOR_FAKE_PLUGINS = ("LAB_HOME", "LAB_STACK", "LAB_SPEED", control.SOCKET_VARIABLE)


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
        environment = dict(self._environment)
        words = list(command)
        if self._lab:
            words = wrap_command(self._lab.run, words)
            environment["SSL_CERT_FILE"] = str(self._lab.run.bundle)  # the simulated services have no public CA
        result = subprocess.run(
            words, cwd=self.folder, env=environment, input=stdin, capture_output=True, text=True, timeout=LONGEST_RUN
        )
        output = result.stdout + result.stderr
        assert bool(result.returncode) is fails, f"{' '.join(command)} exited with {result.returncode}:\n{output}"
        assert "Traceback" not in output and "Warning:" not in output, output
        return output
