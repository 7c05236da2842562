# SPDX-License-Identifier: Apache-2.0
# The same scenarios against drover and against Nomad.
drover_python_test(NAME compat SLOW LABEL e2e SCRIPT run.py TIMEOUT 1200)
drover_python_test(NAME compat_nomad LABEL long SCRIPT run.py TIMEOUT 1200 ENV DROVER_COMPAT=nomad)
