# SPDX-License-Identifier: Apache-2.0
"""Trains until Lightning requeues the job, and stops once it has resumed from its checkpoint."""
import os
import time
from pathlib import Path
from typing import Any

import lightning  # type: ignore[import-not-found]
import torch  # type: ignore[import-not-found]


class Model(lightning.LightningModule):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__()
        self.layer = torch.nn.Linear(1, 1)

    def configure_optimizers(self) -> Any:
        return torch.optim.SGD(self.parameters(), lr=0.01)

    def on_train_start(self) -> None:
        if restarts := os.environ.get("SLURM_RESTART_COUNT"):
            print(f"restart {restarts} {'resumed' if self.global_step else 'began again'}")
            self.trainer.should_stop = True

    def training_step(self, batch: Any) -> Any:
        if self.global_step == 3:
            Path("training").touch()
        time.sleep(0.2)
        return self.layer(batch).square().sum()


trainer = lightning.Trainer(accelerator="cpu", max_epochs=-1, logger=False, enable_progress_bar=False)
trainer.fit(Model(), torch.utils.data.DataLoader(torch.ones(10, 1)))
