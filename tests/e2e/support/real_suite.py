"""Run the suite for real machines (tests/real) in a lab."""

import os
import re
import signal
import subprocess
import sys

from talos_stacks.simulator.lab.exec import wrap_command
from talos_stacks.simulator.run import CA_BUNDLE_VARIABLES, EXCLUDED_PREFIXES
from tests.e2e.support.rehearsal import CHECKOUT


def start_suite(lab, variables):
    """Start the suite in the lab's network, as a shell starts a job. Of the lab's variables, it gets only the CA."""
    environment = {
        name: value for name, value in os.environ.items() if not name.lower().startswith(("real_", *EXCLUDED_PREFIXES))
    }
    environment |= dict.fromkeys(CA_BUNDLE_VARIABLES, str(lab.run.bundle))
    environment |= {"REAL_PLUGIN": "fake", "REAL_FOLDER": str(work_folder(lab))}
    return subprocess.Popen(
        wrap_command(lab.run, [sys.executable, "-m", "tests.real"]),
        cwd=CHECKOUT,
        env=environment | variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        process_group=0,
    )


def wait_for_suite(process):
    with process:
        try:
            stdout, stderr = process.communicate()
        except BaseException:  # The test has timed out, or was interrupted.
            os.killpg(process.pid, signal.SIGKILL)
            raise
    return subprocess.CompletedProcess(process.args, process.returncode, stdout, stderr)


def work_folder(lab):
    return lab.project.parent / "work"


def passed_steps(result):
    assert result.returncode == 0, result.stdout + result.stderr
    return re.findall(r"^passed +(\S+) +\d+ s  ", result.stdout, re.MULTILINE)
