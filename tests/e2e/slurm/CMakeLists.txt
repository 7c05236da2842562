# SPDX-License-Identifier: Apache-2.0
# `./run-tests slurm` runs the comparison with the real Slurm.
drover_python_test(NAME slurm_jobs SLOW LABEL e2e SCRIPT jobs_test.py TIMEOUT 600)
