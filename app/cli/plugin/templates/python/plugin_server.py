# SPDX-License-Identifier: Apache-2.0
"""The handshake, logging, and the services that every plugin has. See "Plugin protocol" in drover's manual."""
import asyncio
import datetime
import json
import logging
import os
import signal
import sys
import tempfile
import urllib.parse
from typing import Any

import grpc  # type: ignore[import-untyped]
from google.protobuf import descriptor_pb2  # type: ignore[import-untyped]
from proto.plugin import base_pb2, driver_pb2, goplugin_pb2, health_pb2

COOKIE = "e4327c2e01eabfd75a8a67adb114fb34a757d57eee7728d857a8cec6e91a7255"
PROTOCOL_VERSION = "2"
MESSAGE_BYTES_MAX = 64 << 20
SHUTDOWN_GRACE_SECONDS = 0.2


class JsonLines(logging.Formatter):
    """Formats log records so that the agent shows them in its own log, at their level."""

    def format(self, record: logging.LogRecord) -> str:
        time = datetime.datetime.fromtimestamp(record.created, datetime.UTC).isoformat(timespec="microseconds")
        level = {"WARNING": "warn", "CRITICAL": "error"}.get(record.levelname, record.levelname.lower())
        return json.dumps({"@level": level, "@message": super().format(record), "@module": record.name,
                           "@timestamp": time})


class CommonServices:
    """Implements BasePlugin, GRPCController and Health."""

    def __init__(self, name: str, version: str) -> None:
        self.name, self.version = name, version
        self.shutdown_requested = asyncio.Event()

    async def PluginInfo(self, request: Any, context: Any) -> Any:
        return base_pb2.PluginInfoResponse(type=base_pb2.DRIVER, plugin_api_versions=["v0.1.0"], name=self.name,
                                           plugin_version=self.version)

    async def ConfigSchema(self, request: Any, context: Any) -> Any:
        # Add keys here to accept a plugin config. SetConfig receives their values in request.msgpack_config.
        return base_pb2.ConfigSchemaResponse(spec={"object": {"attributes": {}}})

    async def SetConfig(self, request: Any, context: Any) -> Any:
        return base_pb2.SetConfigResponse()

    async def Check(self, request: Any, context: Any) -> Any:
        return health_pb2.HealthCheckResponse(status=health_pb2.HealthCheckResponse.SERVING)

    async def Shutdown(self, request: Any, context: Any) -> Any:
        self.shutdown_requested.set()
        return goplugin_pb2.Empty()


def handlers(module: Any, service_name: str, implementation: object) -> Any:
    """Routes each RPC of a service to the method of the same name. Other RPCs return UNIMPLEMENTED."""
    service = module.DESCRIPTOR.services_by_name[service_name]
    definition = descriptor_pb2.ServiceDescriptorProto()
    service.CopyToProto(definition)
    routes = {}
    for rpc in definition.method:
        if method := getattr(implementation, rpc.name, None):
            kind = "_".join("stream" if side else "unary" for side in (rpc.client_streaming, rpc.server_streaming))
            request, response = (getattr(module, name.rpartition(".")[2]) for name in (rpc.input_type, rpc.output_type))
            routes[rpc.name] = getattr(grpc, f"{kind}_rpc_method_handler")(
                method, request.FromString, response.SerializeToString)
    return grpc.method_handlers_generic_handler(service.full_name, routes)


async def listen(socket_path: str, common: CommonServices, driver: object) -> None:
    # Ctrl-C at the agent's terminal must not end the plugin. Unlike SIG_IGN, a handler is not inherited by tasks.
    asyncio.get_running_loop().add_signal_handler(signal.SIGINT, lambda: None)
    server = grpc.aio.server(options=[("grpc.max_receive_message_length", MESSAGE_BYTES_MAX)], handlers=[
        handlers(base_pb2, "BasePlugin", common), handlers(goplugin_pb2, "GRPCController", common),
        handlers(health_pb2, "Health", common), handlers(driver_pb2, "Driver", driver)])
    server.add_insecure_port("unix:" + urllib.parse.quote(socket_path))
    await server.start()
    print(f"1|{PROTOCOL_VERSION}|unix|{socket_path}|grpc|", flush=True)  # nothing else may go to stdout
    await common.shutdown_requested.wait()
    await server.stop(SHUTDOWN_GRACE_SECONDS)


def serve(name: str, version: str, driver: object) -> None:
    """Serves the driver until the agent shuts the plugin down. Tasks keep running."""
    if os.environ.get("NOMAD_PLUGIN_MAGIC_COOKIE") != COOKIE:
        sys.exit(f'This is the driver plugin "{name}". An agent starts it from its plugin_dir.')
    offered = os.environ.get("PLUGIN_PROTOCOL_VERSIONS") or PROTOCOL_VERSION
    if PROTOCOL_VERSION not in offered.split(","):
        sys.exit(f"PLUGIN_PROTOCOL_VERSIONS: found {offered}, expected {PROTOCOL_VERSION} among them")
    log = logging.StreamHandler()
    log.setFormatter(JsonLines())
    logging.basicConfig(level=logging.INFO, handlers=[log])
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # the kernel reaps child processes
    with tempfile.TemporaryDirectory(dir=os.environ.get("PLUGIN_UNIX_SOCKET_DIR") or None) as private:
        asyncio.run(listen(f"{private}/socket", CommonServices(name, version), driver))
