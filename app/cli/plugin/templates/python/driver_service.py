# SPDX-License-Identifier: Apache-2.0
"""The service Driver of proto/plugin/driver.proto. Each method handles the RPC of the same name.

All methods run on one event loop, so they need no locks, but must not block. An exception fails only its call.
"""
import asyncio
import os
import signal
import urllib.parse
from pathlib import Path
from typing import Any, AsyncIterator

import msgpack  # type: ignore[import-not-found]
from grpc import StatusCode  # type: ignore[import-untyped]
from proto.plugin import driver_pb2 as pb, hclspec_pb2 as hcl, structs_pb2

from task_monitor import Spec, Status
from task_state import Task, launch_monitor

NAME = "@NAME@"
VERSION = "0.1.0"
HANDLE_VERSION = 1

# The keys of a task's config block.
TASK_SCHEMA = hcl.Spec(object=hcl.Object(attributes={
    "command": hcl.Spec(Attr=hcl.Attr(type="string", required=True)),
    "args": hcl.Spec(Attr=hcl.Attr(type="list(string)")),
}))


def prepare(task: Any) -> Spec:
    """Turns a TaskConfig into the process to start. Raises ValueError if the config is invalid."""
    config = msgpack.unpackb(task.msgpack_driver_config)  # has every key of the schema; None if it is not set
    return Spec(argv=[config["command"], *(config["args"] or [])], env=dict(task.env),
                work_dir=f"{task.alloc_dir}/{task.name}", user=task.user, stdout_path=task.stdout_path,
                stderr_path=task.stderr_path)


def exit_result(status: Status) -> Any:
    if status.return_code < 0:
        return pb.ExitResult(exit_code=128 - status.return_code, signal=-status.return_code)
    return pb.ExitResult(exit_code=status.return_code)


def parse_signal(name: str) -> signal.Signals | None:
    return signal.Signals.__members__.get("SIG" + name.upper().removeprefix("SIG"))


class Driver:
    def __init__(self) -> None:
        # All of an agent's drivers share its directory, and a driver's own entries there begin with a dot.
        shared = os.environ.get("DROVER_TASK_STATE_DIR")
        self.state_dir = Path(shared, f".{NAME}") if shared else Path("/var/lib/drover-plugins", NAME)
        self.tasks: dict[str, Task] = {}

    def directory(self, task_id: str) -> Path:
        return self.state_dir / f"task-{urllib.parse.quote(task_id, safe='')}"

    def find(self, task_id: str) -> Task | None:
        """Returns a task, even one that an earlier process of this plugin started."""
        if task_id not in self.tasks and self.directory(task_id).exists():
            self.tasks[task_id] = Task(self.directory(task_id))
        return self.tasks.get(task_id)

    async def require(self, task_id: str, context: Any) -> Task:
        if not self.find(task_id):
            await context.abort(StatusCode.NOT_FOUND, f"task not found for given id: {task_id}")
        return self.tasks[task_id]

    async def remove(self, task_id: str, task: Task) -> None:
        await task.destroy()
        self.tasks.pop(task_id, None)

    async def TaskConfigSchema(self, request: Any, context: Any) -> Any:
        return pb.TaskConfigSchemaResponse(spec=TASK_SCHEMA)

    async def Capabilities(self, request: Any, context: Any) -> Any:
        return pb.CapabilitiesResponse(capabilities=pb.DriverCapabilities(
            send_signals=True, mount_configs=pb.DriverCapabilities.NO_MOUNTS, self_contained=True))

    async def Fingerprint(self, request: Any, context: Any) -> AsyncIterator[Any]:
        yield pb.FingerprintResponse(attributes={f"driver.{NAME}": structs_pb2.Attribute(bool_val=True)},
                                     health=pb.FingerprintResponse.HEALTHY, health_description="Healthy")
        await asyncio.Event().wait()  # the stream must stay open; yield again whenever the health changes

    async def TaskEvents(self, request: Any, context: Any) -> None:
        await asyncio.Event().wait()  # the stream must stay open; send events with context.write()

    async def StartTask(self, request: Any, context: Any) -> Any:
        task_id = request.task.id
        if task_id in self.tasks:
            await context.abort(StatusCode.ALREADY_EXISTS, f"task {task_id} already exists")
        # The agent repeats a start during which the plugin crashed. That must not run a second copy.
        task = self.find(task_id)
        if task and not (await task.wait_started()).pid:
            await self.remove(task_id, task)
            task = None
        if not task:
            try:
                spec = prepare(request.task)
            except ValueError as error:
                await context.abort(StatusCode.INVALID_ARGUMENT, f"invalid task config: {error!r}")
            self.state_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
            launch_monitor(self.directory(task_id), spec)
            task = await self.require(task_id, context)
        status = await task.wait_started()
        if not status.pid:
            await self.remove(task_id, task)
            await context.abort(StatusCode.UNKNOWN, f"cannot start the task: {status.start_error or 'no monitor'}")
        return pb.StartTaskResponse(handle=pb.TaskHandle(version=HANDLE_VERSION, config=request.task, state=pb.RUNNING))

    async def RecoverTask(self, request: Any, context: Any) -> Any:
        task_id = request.handle.config.id
        task = await self.require(task_id, context)
        status = await task.wait_started()
        if not task.running and not status.completed_ns:  # it never started, or the machine has rebooted
            await self.remove(task_id, task)
            await context.abort(StatusCode.NOT_FOUND, f"task {task_id} is no longer running")
        return pb.RecoverTaskResponse()

    async def WaitTask(self, request: Any, context: Any) -> Any:
        status = await (await self.require(request.task_id, context)).wait()
        error = "" if status.completed_ns else "the exit status is unknown, because the task's monitor has ended"
        return pb.WaitTaskResponse(result=exit_result(status), err=error)

    async def StopTask(self, request: Any, context: Any) -> Any:
        if task := self.find(request.task_id):
            await task.stop(parse_signal(request.signal) or signal.SIGINT, request.timeout.ToNanoseconds() / 1e9)
        return pb.StopTaskResponse()

    async def DestroyTask(self, request: Any, context: Any) -> Any:
        if task := self.find(request.task_id):
            if task.running and not request.force:
                await context.abort(StatusCode.FAILED_PRECONDITION, f"task {request.task_id} is still running")
            await self.remove(request.task_id, task)
        return pb.DestroyTaskResponse()

    async def InspectTask(self, request: Any, context: Any) -> Any:
        task = await self.require(request.task_id, context)
        status = task.status()
        response = pb.InspectTaskResponse(
            task=pb.TaskStatus(id=request.task_id, state=pb.RUNNING if task.running else pb.EXITED),
            driver=pb.TaskDriverStatus(attributes={"pid": str(status.pid)}))
        response.task.started_at.FromNanoseconds(status.started_ns)
        if status.completed_ns:
            response.task.completed_at.FromNanoseconds(status.completed_ns)
            response.task.result.CopyFrom(exit_result(status))
        return response

    async def SignalTask(self, request: Any, context: Any) -> Any:
        task = await self.require(request.task_id, context)
        if not task.running:
            await context.abort(StatusCode.FAILED_PRECONDITION, f"task {request.task_id} has exited")
        if number := parse_signal(request.signal):
            task.send(number)
            return pb.SignalTaskResponse()
        await context.abort(StatusCode.INVALID_ARGUMENT, f"unknown signal {request.signal!r}")

    async def ListTasks(self, request: Any, context: Any) -> Any:
        names = (path.name.removeprefix("task-") for path in self.state_dir.glob("task-*"))
        return pb.ListTasksResponse(task_ids=map(urllib.parse.unquote, names))
