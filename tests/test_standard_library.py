"""The package runs in other people's programs, so it leaves their standard library alone."""

import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow

PROGRAM = """
import argparse, asyncio.sslproto, dataclasses, inspect, json, socket, ssl, subprocess, sys, threading
import grpclib.client, httpx, jinja2, pulumi, pydantic, yaml  # What these libraries change is not ours.

def attributes():
    for name, module in list(sys.modules.items()):
        if name.partition(".")[0] in sys.stdlib_module_names:
            for key, value in list(vars(module).items()):
                if callable(value):
                    yield (name, key), value
                if inspect.isclass(value) and value.__module__ == name:
                    yield from (((name, key, member), item) for member, item in vars(value).items())

before = dict(attributes())
import talos_stacks
import talos_stacks.components.program, talos_stacks.components.stack
import talos_stacks.cli.main, talos_stacks.clients.talos.client, talos_stacks.engine.plugin.server
after = dict(attributes())
print([path for path, value in before.items() if after.get(path) is not value])
"""


def test_importing_the_package_replaces_nothing_in_the_standard_library():
    assert subprocess.check_output([sys.executable, "-c", PROGRAM], text=True).strip() == "[]"
