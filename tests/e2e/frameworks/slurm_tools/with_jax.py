# SPDX-License-Identifier: Apache-2.0
"""Gathers a number from each JAX process, which finds the others through Slurm's variables."""
import socket

import jax  # type: ignore[import-not-found]
from jax.experimental import multihost_utils  # type: ignore[import-not-found]

jax.distributed.initialize()
print(f"{socket.gethostname()} gathered {multihost_utils.process_allgather(jax.process_index() + 1)}")
