# SPDX-License-Identifier: Apache-2.0
# The pause program is carried inside the plugin (.incbin), as the shim is in plugin-sdk.
include(${CMAKE_CURRENT_SOURCE_DIR}/pause.cmake)
set(pause_file ${CMAKE_CURRENT_BINARY_DIR}/drover-pause)
set_source_files_properties(pause_image.cpp PROPERTIES
  OBJECT_DEPENDS ${pause_file} COMPILE_DEFINITIONS DROVER_PAUSE_FILE="${pause_file}")

drover_room(NAME drivers_docker ROOM drivers DEPS base cdi cgroup http plugin-sdk LIBS drover_drivers_common
  drover_drivers_container drover_drivers_registry drover_adopt
  SRCS
    docker_adopted.cpp
    docker_driver.cpp
    docker_exec.cpp
    docker_network.cpp
    docker_probe.cpp
    docker_request.cpp
    docker_start.cpp
    docker_task.cpp
    docker_upkeep.cpp
    docker_user.cpp
    docker_watch.cpp
    engine.cpp
    image_store.cpp
    log_collector.cpp
    log_parser.cpp
    log_spool.cpp
    pause_image.cpp
    read_only_copies.cpp
    single_tar.cpp
)
add_dependencies(drover_drivers_docker drover-pause)
drover_plugin(NAME drover-driver-docker ROOM drivers SRCS main.cpp DEPS base cgroup plugin-sdk
  LIBS drover_drivers_docker)
drover_test(NAME docker_driver LIBS drover_drivers_docker
  SRCS
    docker_test.cpp
    log_test.cpp
    trouble_test.cpp
)
# The parser alone: nothing else of the driver sees these bytes first.
drover_fuzz(NAME docker_log DEPS base
  SRCS
    log_fuzz.cpp
    log_parser.cpp
    single_tar.cpp
)
