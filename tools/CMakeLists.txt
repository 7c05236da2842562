# SPDX-License-Identifier: Apache-2.0
add_subdirectory(reference)

# The plugin of lint.py. Without the headers of Debian's clang-tidy, lint.py finds the same but takes longer.
set(llvm /usr/lib/llvm-16/include)
if(BUILD_TESTING AND EXISTS ${llvm}/clang/AST AND EXISTS ${llvm}/llvm/ADT)
  add_library(lint_scope MODULE lint_scope.cpp)
  target_include_directories(lint_scope SYSTEM PRIVATE ${llvm})
  target_compile_options(lint_scope PRIVATE ${DROVER_WARNINGS})
  set_target_properties(lint_scope PROPERTIES CXX_STANDARD 17)
endif()
