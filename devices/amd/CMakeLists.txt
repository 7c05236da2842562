# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-device-amd ROOM devices DEPS base plugin-sdk LIBS ${CMAKE_DL_LIBS}
  SRCS
    amd_device.cpp
    amd_smi.cpp
    main.cpp
)

# Stands in for AMD's library in tests.
add_library(drover_fake_amd_smi SHARED fake_amd_smi.cpp)
drover_for_tests(drover_fake_amd_smi)
target_link_libraries(drover_fake_amd_smi PRIVATE drover_flags)
set_target_properties(drover_fake_amd_smi PROPERTIES OUTPUT_NAME amd_smi
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib/drover/fake-amd-smi)

drover_test(NAME device_amd DEPS base plugin-sdk LIBS ${CMAKE_DL_LIBS}
  SRCS
    amd_device.cpp
    amd_device_test.cpp
    amd_smi.cpp
)
add_dependencies(device_amd_test drover_fake_amd_smi)
