"""Drive a lab's stack through Pulumi's Automation API. Run these functions with ``Rehearsal.call``."""

import os

import psutil
import pulumi
from pulumi import automation

import talos_stacks


async def run_local(work_dir):
    """Update the stack with the program in ``work_dir``, and return the number of steps by operation."""
    return automation.select_stack("lab", work_dir=work_dir).up().summary.resource_changes


async def run_inline(work_dir, cwd, folder):
    """Run an inline program from ``cwd``: first without its ``folder``, then in an update and in a refresh."""
    os.chdir(cwd)

    def select(**arguments):
        def program():
            cluster = talos_stacks.Cluster("lab", talos_stacks.load_stack(**arguments).cluster)
            for name, value in cluster.outputs.items():
                pulumi.export(name, value)

        return automation.Stack.select("lab", automation.LocalWorkspace(work_dir=work_dir, program=program))

    stack = select(folder=folder)
    return {
        "without folder": _error_of(select().up),
        "changes": stack.up().summary.resource_changes,
        "refresh": _error_of(lambda: stack.refresh(run_program=True)),
        "ports": [it.laddr.port for it in psutil.Process().net_connections() if it.status == psutil.CONN_LISTEN],
    }


def _error_of(operation):
    try:
        operation()
    except automation.CommandError as error:
        return str(error)
    return ""
