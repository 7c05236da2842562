# SPDX-License-Identifier: Apache-2.0
# DROVER_WARNINGS: the warning flags of all handwritten code. By default, warnings are errors only with the compiler that CI
# uses, so that another compiler does not break a user's build.
set(same_as_ci OFF)
if(PROJECT_IS_TOP_LEVEL AND
   "${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION} ${CMAKE_SYSTEM_PROCESSOR}" STREQUAL "Clang 16.0.6 x86_64")
  set(same_as_ci ON)
endif()
option(DROVER_WERROR "Treat compiler warnings as errors" ${same_as_ci})
set(DROVER_WARNINGS -Wall -Wextra -Wconversion -Wno-sign-conversion)
if(DROVER_WERROR)
  list(APPEND DROVER_WARNINGS -Werror)
endif()

# Designated initializers omit members on purpose. Clang warns about that from version 18, and has a separate flag for it
# from version 19.
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang" AND CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 19)
  list(APPEND DROVER_WARNINGS -Wno-missing-designated-field-initializers)
elseif(NOT CMAKE_CXX_COMPILER_ID MATCHES "Clang" OR CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 18)
  list(APPEND DROVER_WARNINGS -Wno-missing-field-initializers)
endif()
