"""The deployed lab stack, and the configs that an update sets out to give one of its workers."""

from talos_stacks.clients.talos import Credentials
from talos_stacks.machinery import client_certificate, generate_secrets
from tests.components.changes.support import deployed_resources, lab_plan, read_state
from tests.versions import CONTRACT

PLAN = lab_plan()
STATE = read_state(deployed_resources(PLAN))
WORKER, OTHER, OLD, NEW = "lab-worker-01", "lab-worker-02", "127.0.10.21", "127.0.10.121"
APPLIED = STATE.nodes[WORKER].text
MOVED = APPLIED.replace(f"{OLD}/", f"{NEW}/")
AUTHORITY = generate_secrets(CONTRACT).os
ADMIN = client_certificate(AUTHORITY)
CREDENTIALS = Credentials(AUTHORITY.crt.encode(), ADMIN.crt.encode(), ADMIN.key.encode())


def with_setting(config, setting):
    return config.replace("machine:\n", f"machine:\n    {setting}\n", 1)


TARGET = with_setting(APPLIED, "env: {A: b}")
