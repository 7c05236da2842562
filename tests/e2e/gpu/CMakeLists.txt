# SPDX-License-Identifier: Apache-2.0
# End-to-end tests of GPUs and reserved cores.
drover_python_test(NAME gpus SLOW LABEL e2e SCRIPT gpu_test.py TIMEOUT 600)
drover_python_test(NAME gpu_health SLOW LABEL e2e SCRIPT gpu_health_test.py TIMEOUT 600)
drover_python_test(NAME gpu_containers LABEL e2e SCRIPT gpu_containers_test.py TIMEOUT 300)
drover_python_test(NAME reserved_cores LABEL e2e SCRIPT cores_test.py TIMEOUT 600)
