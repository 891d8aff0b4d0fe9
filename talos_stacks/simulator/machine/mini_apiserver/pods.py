"""Serve the pods and PodDisruptionBudgets of the simulated workloads: get, list and evict."""

import json
import re

from talos_stacks.simulator.machine.http import Request, Response
from talos_stacks.simulator.machine.mini_apiserver import selectors
from talos_stacks.simulator.machine.mini_apiserver.objects import Kind
from talos_stacks.simulator.machine.mini_apiserver.operators import Operators
from talos_stacks.simulator.machine.mini_apiserver.status import failure

POD, BUDGET = Kind("v1", "Pod"), Kind("policy/v1", "PodDisruptionBudget")
PATH = re.compile(
    r"(?:/api|/apis/policy)/v1(?:/namespaces/([^/]+))?/(pods|poddisruptionbudgets)(?:/([^/]+)(/eviction)?)?"
)


def serve(operators: Operators, request: Request, path: re.Match[str]) -> Response:
    """Answer a request for a match of ``PATH``."""
    namespace, plural, name, eviction = path.groups("")
    if request.method != ("POST" if eviction else "GET") or {"dryRun", "watch"} & request.query.keys():
        return failure(405, f"this {request.method} request is not simulated")
    if eviction:
        preconditions = json.loads(request.body).get("deleteOptions", {}).get("preconditions", {})
        return operators.evict(namespace, name, preconditions.get("uid", ""))
    kind, objects = (POD, operators.pods()) if plural == POD.plural else (BUDGET, operators.budgets())
    items = [item for item in objects if namespace in ("", item["metadata"]["namespace"])]
    if name:
        found = next((item for item in items if item["metadata"]["name"] == name), None)
        head = {"apiVersion": kind.api_version, "kind": kind.name}
        return Response.of(head | found) if found else failure(404, f'{plural} "{name}" not found')
    query = dict(request.query)
    if on_node := re.fullmatch(r"spec\.nodeName=([\w.-]*)", query.get("fieldSelector", "")):
        items = [item for item in items if item["spec"].get("nodeName", "") == on_node[1]]
        del query["fieldSelector"]
    if error := selectors.unsupported_query_error(query):
        return failure(400, error)
    items = [item for item in items if selectors.matches(item, query.get("labelSelector", ""))]
    return Response.of({"kind": f"{kind.name}List", "apiVersion": kind.api_version, "metadata": {}, "items": items})
