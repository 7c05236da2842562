# SPDX-License-Identifier: Apache-2.0
"""The application of spark_test.py. Runs the steps that are appended to a file, and prints their results as JSON."""
import json
import operator
import os
import socket
import sys
import time
from typing import Any, Iterator

from pyspark import BarrierTaskContext, SparkContext, TaskContext  # type: ignore[import-not-found]


def describe_task(_: object) -> Iterator[dict[str, object]]:
    gpus = TaskContext.get().resources().get("gpu")
    yield {"host": socket.gethostname(), "gpus": gpus and gpus.addresses, "note": os.environ.get("NOTE")}


def keyed(number: int) -> tuple[int, int]:
    return number % 3, number


def wait_for_release(_: object) -> Iterator[str]:
    """Blocks until the test creates a file in the task's directory."""
    open("task-started", "w").close()
    while not os.path.exists("release"):
        time.sleep(0.1)
    yield os.environ["NOMAD_JOB_ID"]


def meet(rows: object) -> Iterator[dict[str, object]]:
    BarrierTaskContext.get().barrier()
    return describe_task(rows)


def run_step(context: Any, step: str) -> object:
    if step == "shuffle":
        return sorted(context.parallelize(range(1000), 6).map(keyed).reduceByKey(operator.add, 4).collect())
    if step.startswith("save "):
        path = step.removeprefix("save ")
        context.parallelize(range(10), 2).saveAsTextFile(path)
        return sorted(context.textFile(path).map(int).collect())
    if step == "everywhere":
        return context.parallelize(range(2), 2).barrier().mapPartitions(meet).collect()
    return context.parallelize(range(int(step)), int(step)).mapPartitions(wait_for_release).collect()


if __name__ == "__main__":
    spark = SparkContext()
    with open(sys.argv[1]) as steps:
        while (line := steps.readline()) != "stop\n":
            if line:
                print("RESULT", json.dumps(run_step(spark, line.strip())), flush=True)
            time.sleep(0.1)
    spark.stop()
