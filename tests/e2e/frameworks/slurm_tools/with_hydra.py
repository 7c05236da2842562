# SPDX-License-Identifier: Apache-2.0
"""A Hydra application that records the array index of each trial."""
import os
from pathlib import Path
from typing import Any

import hydra  # type: ignore[import-not-found]


def trial(config: Any) -> None:
    Path(f"trial-{config.size}").write_text(f"{config.size}:{os.environ['SLURM_ARRAY_TASK_ID']} ")


if __name__ == "__main__":
    hydra.main(version_base=None)(trial)()
