# SPDX-License-Identifier: Apache-2.0
# DROVER_WARNINGS: the warning flags of all handwritten code. By default, warnings are errors only with the compiler that CI
# uses, so that another compiler does not break a user's build.
set(same_as_ci OFF)
if(PROJECT_IS_TOP_LEVEL AND
   "${CMAKE_CXX_COMPILER_ID} ${CMAKE_CXX_COMPILER_VERSION} ${CMAKE_SYSTEM_PROCESSOR}" STREQUAL "Clang 22.1.8 x86_64")
  set(same_as_ci ON)
endif()
option(DROVER_WERROR "Treat compiler warnings as errors" ${same_as_ci})
set(DROVER_WARNINGS -Wall -Wextra -Wconversion -Wno-sign-conversion)
list(APPEND DROVER_WARNINGS -Wno-cpp)  # Debian 12's Abseil includes <ciso646>, which has a #warning
if(DROVER_WERROR)
  list(APPEND DROVER_WARNINGS -Werror)
endif()

# Designated initializers omit members on purpose.
if(CMAKE_CXX_COMPILER_ID MATCHES "Clang")
  list(APPEND DROVER_WARNINGS -Wno-missing-designated-field-initializers)
else()
  list(APPEND DROVER_WARNINGS -Wno-missing-field-initializers)
endif()
