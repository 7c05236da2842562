# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME arm64 LABEL rebuilds SCRIPT arm64_test.py PROCESSORS 2)
drover_python_test(NAME build_requirements LABEL e2e SCRIPT build_requirements_test.py)
drover_python_test(NAME glibc_version LABEL e2e SCRIPT glibc_test.py)
