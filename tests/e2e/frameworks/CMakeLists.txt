# SPDX-License-Identifier: Apache-2.0
# The real Spark, Ray, Open MPI, torchrun and tools that call Slurm. `./run-tests frameworks` installs them first.
drover_python_test(NAME frameworks_gangs LABEL long SCRIPT gang_frameworks_test.py TIMEOUT 900 PROCESSORS 4)
drover_python_test(NAME frameworks_spark3 LABEL long SCRIPT spark_test.py ARGS Spark3 TIMEOUT 1800 PROCESSORS 4)
drover_python_test(NAME frameworks_spark4 LABEL long SCRIPT spark_test.py ARGS Spark4 TIMEOUT 1800 PROCESSORS 4)
drover_python_test(NAME frameworks_slurm_tools LABEL long SCRIPT slurm_tools_test.py TIMEOUT 1800 PROCESSORS 4)
