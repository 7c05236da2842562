# SPDX-License-Identifier: Apache-2.0
add_subdirectory(reference)

drover_python_test(NAME changed_code SCRIPT translation_units_test.py)
drover_python_test(NAME moved_code SCRIPT changes_test.py)
drover_python_test(NAME build_steps SCRIPT steps_test.py)
