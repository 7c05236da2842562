# SPDX-License-Identifier: Apache-2.0
add_library(growing_mutator OBJECT growing_mutator.cpp)
drover_for_tests(growing_mutator)
target_compile_options(growing_mutator PRIVATE ${DROVER_WARNINGS} -O2)
