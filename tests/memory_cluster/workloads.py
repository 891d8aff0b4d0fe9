"""Controllers, a scheduler and the kubelets' pods. They catch up before each request, and start no timers.

The fields and messages are those of Kubernetes 1.34.
"""

import hashlib
import itertools
import time
from collections import Counter
from datetime import UTC, datetime
from functools import cache

from talos_stacks.clients.kubernetes.pods import is_ready, ready_seconds
from tests.memory_cluster.budgets import Budgets
from tests.memory_cluster.rolling_updates import RollingUpdate

OPERATOR = "example.net/v1"
"""The API version of every kind that Kubernetes does not have."""
_VERSIONS = {"Deployment": "apps/v1", "StatefulSet": "apps/v1", "DaemonSet": "apps/v1", "Job": "batch/v1"}
_CONTROL_PLANE_TAINT = {"key": "node-role.kubernetes.io/control-plane", "effect": "NoSchedule"}
_NO_MATCH = "didn't match Pod's node affinity/selector"


class Workloads:
    """``cluster.workloads``. A test changes the objects that `add` returns, or these attributes.

    Attributes:
        capacity: How many pods fit on a Node, apart from those of DaemonSets.
        start_seconds: How long a pod takes to get ready.
        slow_starts: Replaces that time for the controllers with these names.
        broken: The Nodes on which no container runs, each with the kubelet's reason.
        crashes: ``crashes(pod, started)`` says whether a container that has started at that time is in a crash loop.
        cut: The sets of two Nodes between which the pod network drops all packets.
        dial_error: What a connection between those Nodes ends with.
        silent: The Nodes whose kubelets do not report the status of their pods.
        is_manager_running: Whether the controllers create pods and update their status.
    """

    def __init__(self, cluster):
        self._cluster = cluster
        self._kubernetes = cluster.kubernetes
        self._controllers = []
        self._bare_pods = []
        self._updates = {}  # by the name of the controller
        self._started = {}  # the boot and the time of each pod's container, by UID
        self._numbers = itertools.count(1)
        self.budgets = Budgets(cluster.kubernetes)
        self.capacity = 110
        self.start_seconds = 0.0
        self.slow_starts = {}
        self.broken = {}
        self.crashes = lambda _pod, _started: False
        self.cut = []
        self.dial_error = "i/o timeout"
        self.silent = set()
        self.is_manager_running = True
        self.uses_control_planes = False

    def add(self, name, kind="Deployment", replicas=2, *, namespace="default", one_per_node=True, **pod_spec):
        """Create a controller, and start its pods at once."""
        spec = {"selector": {"matchLabels": {"app": name}}, "template": {"metadata": {}, "spec": pod_spec}}
        if kind != "DaemonSet":
            spec["replicas"] = replicas
        if one_per_node:
            pod_spec.setdefault("affinity", {})["podAntiAffinity"] = {}
        version = _VERSIONS.get(kind, OPERATOR)
        metadata = {"name": name, "namespace": namespace, "uid": f"uid-{name}", "generation": 1}
        controller = {"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec, "status": {}}
        self._kubernetes.add(_resource(controller), controller)
        self._controllers.append(controller)
        if version == OPERATOR:
            self._serve_discovery()
        seconds, self.start_seconds = self.start_seconds, 0.0
        self.reconcile()
        self.start_seconds = seconds
        return controller

    def update(self, controller, **spec):
        """Change a controller's spec. A new template of a Deployment is a new revision."""
        controller["spec"].update(spec)
        controller["metadata"]["generation"] += 1

    def roll(self, controller, limits=None, **pod_spec):
        """Begin a rolling update with these ``rollingUpdate`` fields. Without a new pod spec, it is a restart."""
        update = RollingUpdate(self._kubernetes, controller, lambda: self.pods_of(controller), limits or {})
        update.add_revision(_digest(controller["spec"]["template"])[:10])
        restart = {"annotations": {"kubectl.kubernetes.io/restartedAt": str(self._cluster.clock.now)}}
        self.update(
            controller, template={"metadata": restart, "spec": controller["spec"]["template"]["spec"] | pod_spec}
        )
        update.add_revision(_digest(controller["spec"]["template"])[:10])
        self._updates[controller["metadata"]["name"]] = update

    def delete(self, controller):
        self._controllers.remove(controller)
        del self._kubernetes.objects[_resource(controller)][controller["metadata"]["name"]]
        for pod in self.pods_of(controller):
            self._remove(pod)

    def admit(self, pod):
        """Accept a pod without a controller, whose container never starts."""
        pod["metadata"]["uid"] = f"uid-{next(self._numbers)}"
        pod["status"] = {"phase": "Pending"}
        self._bare_pods.append(pod)

    def label(self, node, **labels):
        """Replace the labels of a Node."""
        self._kubernetes.nodes[node]["metadata"]["labels"] = {"kubernetes.io/hostname": node, **labels}

    def pods_of(self, controller):
        name = controller["metadata"]["name"]
        return [pod for pod in self._kubernetes.pods.values() if pod["metadata"].get("labels", {}).get("app") == name]

    def ready_on(self, controller):
        """Return the Node of each ready pod."""
        self.reconcile()
        return sorted(pod["spec"]["nodeName"] for pod in self.pods_of(controller) if is_ready(pod))

    def containers(self, machine):
        """Return what Talos lists as running on a machine."""
        self.reconcile()
        infos = []
        for pod in self._kubernetes.pods.values():
            metadata = pod["metadata"]
            boot, _ = self._started.get(metadata["uid"], ("", 0))
            if boot == machine.boot_id and machine.name not in self.broken:
                name = f"{metadata['namespace']}/{metadata['name']}"
                container = f"{name}:app:{_container_id(pod, boot)[:12]}"
                infos.append({"id": container, "pod_id": name, "name": "app", "status": "CONTAINER_RUNNING"})
        return infos

    def reconcile(self):
        for pod in self._bare_pods:
            self._create_sandbox(pod)
        if self._controllers:
            self._taint_control_planes()
        for controller in self._controllers:
            if self.is_manager_running:
                self._control(controller)
            for pod in self.pods_of(controller):
                if not pod["spec"].get("nodeName"):
                    self._schedule(pod, controller)
                self._run(pod)
            if self.is_manager_running and controller["kind"] != "DaemonSet":
                pods = self.pods_of(controller)
                counts = {"replicas": len(pods), "readyReplicas": sum(map(is_ready, pods))}
                if seconds := controller["spec"].get("minReadySeconds"):
                    counts["availableReplicas"] = sum(is_ready(pod) and ready_seconds(pod) >= seconds for pod in pods)
                controller["status"] = {key: count for key, count in counts.items() if count}
            if self.is_manager_running and (update := self._updates.get(controller["metadata"]["name"])):
                update.report()
        self.budgets.reconcile()

    def _taint_control_planes(self):
        """Let the Nodes show why the scheduler passes over them."""
        for name, node in self._kubernetes.nodes.items():
            if name in self._cluster.machines and self._cluster[name].is_control_plane:
                others = [taint for taint in node["spec"].get("taints", ()) if taint != _CONTROL_PLANE_TAINT]
                node["spec"]["taints"] = others if self.uses_control_planes else [*others, _CONTROL_PLANE_TAINT]

    def _control(self, controller):
        owner, update = _owner(controller), self._updates.get(controller["metadata"]["name"])
        replaced = self._outdated(controller, update) if update else ()
        for pod in self.pods_of(controller):
            is_orphan = pod["spec"].get("nodeName") not in (None, *self._kubernetes.nodes)
            if is_orphan or pod in replaced or (pod["metadata"]["ownerReferences"] != [owner] and not update):
                self._remove(pod)
        pods = self.pods_of(controller)
        if controller["kind"] == "DaemonSet":
            selected = [name for name in self._nodes() if self._is_selected(controller["spec"]["template"], name)]
            for pod in pods:
                if pod["spec"]["nodeName"] not in selected:
                    self._remove(pod)
            for name in selected:
                if all(pod["spec"]["nodeName"] != name for pod in pods):
                    self._create(controller, nodeName=name)
            return
        wanted = controller["spec"].get("replicas", controller["spec"].get("size"))
        for pod in sorted(pods, key=is_ready, reverse=True)[wanted:]:
            self._remove(pod)
        for _ in range(wanted - len(pods)):
            self._create(controller)

    def _outdated(self, controller, update):
        """The next pod goes as soon as the last one is ready, so no poll finds them all ready in between."""
        for pod in self.pods_of(controller):
            self._run(pod)
        return update.outdated()

    def _create(self, controller, **spec):
        name, owner = controller["metadata"]["name"], _owner(controller)
        labels = {"app": name}
        if controller["kind"] == "Deployment":
            labels["pod-template-hash"] = owner["name"].rpartition("-")[2]
        pod = self._kubernetes.add_pod(
            f"{owner['name']}-{next(self._numbers)}",
            None,
            namespace=controller["metadata"]["namespace"],
            labels=labels,
            ownerReferences=[owner],
        )
        pod["spec"] = controller["spec"]["template"]["spec"] | spec
        pod["status"] = {"phase": "Pending"}
        pod["metadata"].setdefault("creationTimestamp", _timestamp(int(time.time())))
        if update := self._updates.get(name):
            update.label(pod)

    def _remove(self, pod):
        del self._kubernetes.pods[pod["metadata"]["name"]]

    def _nodes(self):
        machines = self._cluster.machines
        return [
            name for name in self._kubernetes.nodes if self.uses_control_planes or not machines[name].is_control_plane
        ]

    def _is_selected(self, pod, node):
        labels = self._kubernetes.nodes[node]["metadata"].get("labels", {}) | {"kubernetes.io/hostname": node}
        return pod["spec"].get("nodeSelector", {}).items() <= labels.items()

    def _schedule(self, pod, controller):
        movable = [other for other in self._controllers if other["kind"] != "DaemonSet"]
        load = Counter(other["spec"].get("nodeName") for each in movable for other in self.pods_of(each))
        siblings = {other["spec"].get("nodeName") for other in self.pods_of(controller)}
        obstacles = Counter()
        for name in sorted(self._nodes(), key=lambda name: load[name]):
            checks = {
                "were unschedulable": name in self._kubernetes.cordoned and not pod["spec"].get("tolerations"),
                "had untolerated taint {node.kubernetes.io/unreachable: }": not self._cluster[name].runs_kubelet,
                _NO_MATCH: not self._is_selected(pod, name),
                "had volume node affinity conflict": not self._has_volumes(pod, name),
                "Too many pods": load[name] >= self.capacity,
                "didn't match pod anti-affinity rules": "podAntiAffinity" in pod["spec"].get("affinity", {})
                and name in siblings,
            }
            if not any(checks.values()):
                pod["spec"]["nodeName"] = name
                return
            obstacles[next(reason for reason, applies in checks.items() if applies)] += 1
        reasons = ", ".join(f"{count} node(s) {reason}" for reason, count in sorted(obstacles.items()))
        message = f"0/{len(self._nodes())} nodes are available: {reasons}. preemption: it is not helpful."
        condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
        pod["status"] = {"phase": "Pending", "conditions": [condition]}

    def _has_volumes(self, pod, node):
        """A claim is named after the Node that has its data, which an erasure does not bring back."""
        volumes = pod["spec"].get("volumes", ())
        claims = [volume["persistentVolumeClaim"]["claimName"] for volume in volumes if "hostPath" not in volume]
        return all(claim == f"data-{node}" for claim in claims)

    def add_local_volume(self, node):
        """Return the volume of a pod whose data is on a Node."""
        name = f"data-{node}"
        term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]}
        spec = {"local": {"path": "/var/mnt/data"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}
        self._kubernetes.add("persistentvolumes", {"metadata": {"name": name}, "spec": spec})
        claim = {"metadata": {"name": name, "namespace": "default"}, "spec": {"volumeName": name}}
        self._kubernetes.add("persistentvolumeclaims", claim)
        return {"name": "data", "persistentVolumeClaim": {"claimName": name}}

    def _run(self, pod):
        name, uid = pod["spec"].get("nodeName"), pod["metadata"]["uid"]
        machine, now = self._cluster.machines.get(name), self._cluster.clock.now
        if machine is None or name not in self._kubernetes.nodes:
            return
        if self._kubernetes.nodes[name]["status"]["conditions"][0]["status"] == "Unknown":
            pod["status"]["conditions"] = [{"type": "Ready", "status": "False"}]  # by the node controller
        if not machine.runs_kubelet or name in self.silent:
            return
        if name in self.broken:
            self._started.pop(uid, None)
            container = {"name": "app", "state": {"waiting": {"reason": "ContainerCreating"}}}
            pod["status"] = {"phase": "Pending", "containerStatuses": [container]}
            self._report_failed_sandbox(pod)
            return
        if self._started.get(uid, ("", 0))[0] != machine.boot_id:
            seconds = self.slow_starts.get(pod["metadata"]["labels"]["app"], self.start_seconds)
            self._started[uid] = (machine.boot_id, now + seconds)
        container = {"name": "app", "containerID": f"containerd://{_container_id(pod, machine.boot_id)}"}
        started = self._started[uid][1]
        ready = {"type": "Ready", "status": str(now >= started)}
        if self.crashes(pod, started):
            container["state"] = {"waiting": {"reason": "CrashLoopBackOff"}}
            ready["status"] = "False"
        elif now >= started:
            ready["lastTransitionTime"] = _timestamp(round(time.time() - now + started, 3))
        pod["status"] = {"phase": "Running", "conditions": [ready], "containerStatuses": [container]}

    def _create_sandbox(self, pod):
        name = pod["spec"]["nodeName"]
        if not self._cluster[name].runs_kubelet or name in self.silent:
            return
        if not self.capacity:
            pod["status"] = {"phase": "Failed", "reason": "OutOfpods"}
        elif name in self.broken:
            self._report_failed_sandbox(pod)
        else:
            pod["status"]["podIP"] = f"10.244.{list(self._cluster.machines).index(name)}.2"

    def _report_failed_sandbox(self, pod):
        """The message begins as with containerd 2.1.9."""
        uid, reason = pod["metadata"]["uid"], self.broken[pod["spec"]["nodeName"]]
        start = "Failed to create pod sandbox: rpc error: code = Unknown desc = failed to setup network for sandbox"
        message = f'{start} "{_digest(uid)}": {reason}'
        event = {"reason": "FailedCreatePodSandBox", "message": message, "type": "Warning"}
        metadata = {"name": uid, "namespace": pod["metadata"]["namespace"]}
        self._kubernetes.add("events", event | {"metadata": metadata, "involvedObject": {"uid": uid}})

    def _serve_discovery(self):
        group, version = OPERATOR.split("/")
        kinds = {controller["kind"] for controller in self._controllers if controller["apiVersion"] == OPERATOR}
        resources = [{"name": f"{kind.lower()}s", "kind": kind, "namespaced": True} for kind in kinds]
        self._cluster.handlers[f"GET /apis/{group}"] = lambda *_: {"versions": [{"version": version}]}
        self._cluster.handlers[f"GET /apis/{OPERATOR}"] = lambda *_: {"resources": resources}


def _resource(controller):
    plural = f"{controller['kind'].lower()}s"
    return f"{plural}.{OPERATOR.partition('/')[0]}" if controller["apiVersion"] == OPERATOR else plural


def _owner(controller):
    """Return the reference that a controller's pods have. A Deployment has a ReplicaSet for each template."""
    kind, name = controller["kind"], controller["metadata"]["name"]
    if kind == "Deployment":
        kind, name = "ReplicaSet", f"{name}-{_digest(controller['spec']['template'])[:10]}"
    return {"apiVersion": controller["apiVersion"], "kind": kind, "name": name, "controller": True}


@cache
def _timestamp(seconds):
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def _container_id(pod, boot):
    return _digest((pod["metadata"]["uid"], boot))


def _digest(value):
    return hashlib.sha256(repr(value).encode()).hexdigest()
