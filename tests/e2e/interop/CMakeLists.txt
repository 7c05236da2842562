# SPDX-License-Identifier: Apache-2.0
drover_python_test(NAME interop SLOW LABEL e2e SCRIPT interop_test.py TIMEOUT 600)
add_executable(template_probe template_probe.cpp)
drover_for_tests(template_probe)
target_link_libraries(template_probe PRIVATE drover_flags drover_template)
drover_use_pch(template_probe STD PRIVATE)
drover_python_test(NAME interop_template LABEL e2e SCRIPT template_test.py TIMEOUT 600)
