# SPDX-License-Identifier: Apache-2.0
# The rooms in dependency order, nothing else (cmake/ holds the how, CMakePresets.json the presets).
cmake_minimum_required(VERSION 4.4)
project(drover VERSION 0.5.0 LANGUAGES C CXX)
list(APPEND CMAKE_MODULE_PATH ${PROJECT_SOURCE_DIR}/cmake)
include(DroverToolchain)
include(DroverLinking)
include(DroverRooms)
include(DroverTests)
include(DroverUnity)

add_subdirectory(lib/base)
add_subdirectory(proto)
add_subdirectory(lib/cgroup)
if(NOT PROJECT_IS_TOP_LEVEL)  # fetched by a plugin's project
  add_subdirectory(plugin-sdk/shim)
  add_subdirectory(plugin-sdk)
  drover_assign_unity_groups(${PROJECT_SOURCE_DIR})
  return()
endif()
add_subdirectory(lib/cdi)
add_subdirectory(lib/crypto)
add_subdirectory(lib/template)
add_subdirectory(lib/model)
add_subdirectory(lib/hcl)
add_subdirectory(lib/jobspec)
add_subdirectory(lib/tls)
add_subdirectory(lib/jwt)
add_subdirectory(lib/net)
add_subdirectory(lib/oneshot)
add_subdirectory(lib/acl)
add_subdirectory(lib/http)
add_subdirectory(lib/cloud)
add_subdirectory(lib/ports)
add_subdirectory(lib/rpc)
add_subdirectory(lib/sqlite)
add_subdirectory(plugin-sdk/shim)
add_subdirectory(agent/init)
add_subdirectory(agent/logd)
add_subdirectory(plugin-sdk)
add_subdirectory(lib/adopt)
add_subdirectory(drivers)
add_subdirectory(devices)
add_subdirectory(fingerprint)
add_subdirectory(agent)
add_subdirectory(app/api)
add_subdirectory(app/api/discovery)
add_subdirectory(server-lite)
add_subdirectory(app/simulator)
add_subdirectory(app/migrate)
add_subdirectory(app/ui ui)  # the previous release's tests look for the packages there
add_subdirectory(app/daemon)
add_subdirectory(app/cli)
add_subdirectory(tests)
add_subdirectory(tests/bench bench)
add_subdirectory(tools)
drover_assign_unity_groups(${PROJECT_SOURCE_DIR})

if(BUILD_TESTING)
  add_custom_target(drover_dependencies ALL COMMAND ${PROJECT_SOURCE_DIR}/tools/dependencies.py
    COMMENT "Checking includes against cmake/modules.txt" VERBATIM)
endif()

# All tests and what they need, also where a plain build leaves them out (preset release).
get_property(tests GLOBAL PROPERTY DROVER_TESTS)
add_custom_target(drover_tests DEPENDS drover_product ${tests})

# What `run-tests` builds with sanitizers: the unit and golden tests of every room.
get_property(sanitized_tests GLOBAL PROPERTY DROVER_SANITIZED_TESTS)
add_custom_target(drover_sanitized_tests DEPENDS ${sanitized_tests})

# All fuzz targets; none but with the fuzz preset.
get_property(fuzz_targets GLOBAL PROPERTY DROVER_FUZZ_TARGETS)
add_custom_target(drover_fuzz_targets DEPENDS ${fuzz_targets})

# What is installed, without the tests: what `drover-up` builds.
get_property(plugins GLOBAL PROPERTY DROVER_PLUGINS)
add_custom_target(drover_product DEPENDS drover drover-shim drover-logd drover-confined drover-adopt drover-probe drover-purge
  drover-init ${plugins})
if(TARGET drover_sdk_bundle)  # installed as well, so `cmake --install` needs it
  add_dependencies(drover_product drover_sdk_bundle)
endif()

include(DroverPackage)
