"""A fake of pulumi-kubernetes: the SDK classes that the library guide uses and, as a script, the plugin.

The plugin has the replacement rule of ``DiffConfig`` in provider/pkg/provider/provider.go (4.32), and calls no cluster.
"""

import uuid
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import grpc
import pulumi
import yaml
from google.protobuf.empty_pb2 import Empty
from pulumi.runtime.proto import plugin_pb2, provider_pb2, provider_pb2_grpc
from pulumi.runtime.rpc import UNKNOWN


class Provider(pulumi.ProviderResource):
    def __init__(self, name, kubeconfig, cluster_identifier=None):
        super().__init__("kubernetes", name, {"kubeconfig": kubeconfig, "clusterIdentifier": cluster_identifier})


class Namespace(pulumi.CustomResource):
    def __init__(self, name, opts):
        super().__init__("kubernetes:core/v1:Namespace", name, {}, opts)


core = SimpleNamespace(v1=SimpleNamespace(Namespace=Namespace))


def diff_config(request):
    old, new = (
        {key: value for key, value in values.items() if key in ("kubeconfig", "clusterIdentifier")}
        for values in (request.olds, request.news)
    )
    if old == new:
        return provider_pb2.DiffResponse(changes="DIFF_NONE")
    if "clusterIdentifier" in old and "clusterIdentifier" in new:
        is_other = old["clusterIdentifier"] != new["clusterIdentifier"]
    else:
        is_other = new["kubeconfig"] == UNKNOWN or cluster_of(old) != cluster_of(new)
    return provider_pb2.DiffResponse(changes="DIFF_SOME", replaces=["kubeconfig"] if is_other else [])


def cluster_of(config):
    return yaml.safe_load(config["kubeconfig"])["clusters"][0]["cluster"]


def serve():
    methods = {
        "GetPluginInfo": lambda _: plugin_pb2.PluginInfo(version="4.32.0"),
        "DiffConfig": diff_config,
        "Configure": lambda _: provider_pb2.ConfigureResponse(),
        "CheckConfig": lambda request: provider_pb2.CheckResponse(inputs=request.news),
        "Check": lambda request: provider_pb2.CheckResponse(inputs=request.news),
        "Diff": lambda _: provider_pb2.DiffResponse(changes="DIFF_NONE"),
        "Create": lambda _: provider_pb2.CreateResponse(id=uuid.uuid4().hex),
        "Read": lambda request: provider_pb2.ReadResponse(id=request.id),
        "Delete": lambda _: Empty(),
        "Cancel": lambda _: Empty(),
    }
    plugin = provider_pb2_grpc.ResourceProviderServicer()
    for name, method in methods.items():
        setattr(plugin, name, lambda request, _, method=method: method(request))
    server = grpc.server(ThreadPoolExecutor(4))
    provider_pb2_grpc.add_ResourceProviderServicer_to_server(plugin, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    print(port, flush=True)  # noqa: T201 - Pulumi reads the port here
    server.wait_for_termination()


if __name__ == "__main__":
    serve()
