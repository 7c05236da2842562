# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME discovery_clients LABEL e2e SCRIPT clients_test.py TIMEOUT 600)
drover_python_test(NAME traefik SLOW LABEL e2e SCRIPT traefik_test.py TIMEOUT 300)
