# SPDX-License-Identifier: Apache-2.0
drover_plugin(NAME drover-device-nvidia ROOM devices DEPS base cdi plugin-sdk LIBS ${CMAKE_DL_LIBS}
  SRCS
    fault_listener.cpp
    fault_store.cpp
    gpu_health.cpp
    gpu_nodes.cpp
    gpu_watch.cpp
    main.cpp
    mps.cpp
    nvidia_device.cpp
    nvml.cpp
    start_probe.cpp
)

# NVIDIA's library with the GPUs that a file tells of, under its real name; the plugin loads it as it would the real one.
add_library(drover_fake_nvml SHARED fake_nvml.cpp)
drover_for_tests(drover_fake_nvml)
target_link_libraries(drover_fake_nvml PRIVATE drover_flags)
set_target_properties(drover_fake_nvml PROPERTIES OUTPUT_NAME nvidia-ml SOVERSION 1
  LIBRARY_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/lib/drover/fake-nvml)

drover_test(NAME device_nvidia DEPS base cdi plugin-sdk LIBS ${CMAKE_DL_LIBS}
  SRCS
    fault_listener.cpp
    fault_store.cpp
    gpu_health.cpp
    gpu_nodes.cpp
    gpu_watch.cpp
    mps.cpp
    nvidia_device.cpp
    nvidia_device_test.cpp
    nvml.cpp
    start_probe.cpp
)
add_dependencies(device_nvidia_test drover_fake_nvml)
