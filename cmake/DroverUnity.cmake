# SPDX-License-Identifier: Apache-2.0
# Unity groups. A file's group depends on its path alone, so every preset and clang-tidy see the same translation units,
# and adding a file moves no other one. A target is one group, except for the files that match a row below.

# NAME=REGEX, matched against the start of the path; the first match wins. Add a row when a group passes about 40 files.
set(DROVER_UNITY_GROUPS
  "forecast=server-lite/scheduler/(drain_plan|forecast|node_outlook|oversize|placement_obstacles)"
  "hardware=server-lite/scheduler/hardware/"
  "place=server-lite/scheduler/place/"
  "quota=server-lite/scheduler/quota/"
  "reconcile=server-lite/scheduler/reconcile/"
  "jobs=server-lite/endpoints/job/"
  "operator=server-lite/endpoints/(acl|operator|variable)/"
  "hooks=agent/task/hooks/"
  "agent_flags=app/cli/agent/(agent_flags|config_validate)"
  "plugin_run=app/cli/plugin/run/"
  "routes=app/api/routes/"
  "workloads=app/cli/(alloc|job)/"
  "commands=app/cli/(acl|namespace|operator|service|var|volume)/")

function(drover_unity_group_of path out)
  foreach(row IN LISTS DROVER_UNITY_GROUPS)
    string(REPLACE "=" ";" row "${row}")
    list(POP_FRONT row name pattern)
    if(path MATCHES "^${pattern}")
      set(${out} ${name} PARENT_SCOPE)
      return()
    endif()
  endforeach()
  set(${out} main PARENT_SCOPE)
endfunction()

# Assigns the sources of all targets in and below `directory` to their groups. Call it after the last target is defined.
function(drover_assign_unity_groups directory)
  get_directory_property(targets DIRECTORY ${directory} BUILDSYSTEM_TARGETS)
  foreach(target IN LISTS targets)
    get_target_property(sources ${target} SOURCES)
    list(FILTER sources INCLUDE REGEX "\\.(c|cc|cpp)$")
    set_target_properties(${target} PROPERTIES UNITY_BUILD_MODE GROUP)
    foreach(source IN LISTS sources)
      cmake_path(ABSOLUTE_PATH source BASE_DIRECTORY ${directory} NORMALIZE)
      cmake_path(RELATIVE_PATH source BASE_DIRECTORY ${PROJECT_SOURCE_DIR} OUTPUT_VARIABLE path)
      drover_unity_group_of(${path} group)
      set_source_files_properties(${source} TARGET_DIRECTORY ${target} PROPERTIES UNITY_GROUP ${group})
    endforeach()
  endforeach()
  get_directory_property(children DIRECTORY ${directory} SUBDIRECTORIES)
  foreach(child IN LISTS children)
    drover_assign_unity_groups(${child})
  endforeach()
endfunction()
