# SPDX-License-Identifier: Apache-2.0
add_subdirectory(reference)

# The plugin that lint.py builds and loads if the headers of Debian's clang-tidy are installed.
add_library(lint_scope MODULE EXCLUDE_FROM_ALL lint_scope.cpp)
target_include_directories(lint_scope SYSTEM PRIVATE /usr/lib/llvm-22/include)
target_compile_options(lint_scope PRIVATE ${DROVER_WARNINGS} -O0)

drover_python_test(NAME changed_code SCRIPT translation_units_test.py)
drover_python_test(NAME moved_code SCRIPT changes_test.py)
drover_python_test(NAME build_steps SCRIPT steps_test.py)
