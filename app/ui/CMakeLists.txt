# SPDX-License-Identifier: Apache-2.0
# Embeds the web UI in a library. npm packages are installed into the build directory, and only when
# `drover` itself is built.
option(DROVER_PAGE "Build the page at /ui into drover (needs npm)" ON)
find_program(DROVER_NPM npm)
find_program(DROVER_NODE node)
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(page_source no_page.cpp)
file(GLOB no_registry CONFIGURE_DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/no-registry)  # see probe_npm in tools/steps.sh
if(DROVER_SANITIZE OR NOT DROVER_PAGE OR no_registry)
  message(STATUS "drover is built without the page at /ui")
elseif(NOT DROVER_NPM OR NOT DROVER_NODE)
  message(WARNING "There is no npm: drover is built without the page at /ui. Run tools/setup and cmake again to have it.")
else()
  set(page_source ${CMAKE_CURRENT_BINARY_DIR}/page_files.cpp)
  add_custom_command(OUTPUT installed
    COMMAND ${CMAKE_COMMAND} -E copy ${here}/package.json ${here}/package-lock.json .
    COMMAND ${DROVER_NPM} ci --include=dev --ignore-scripts --no-audit --no-fund --no-update-notifier --prefer-offline --loglevel=error
    COMMAND ${CMAKE_COMMAND} -E touch installed
    DEPENDS package.json package-lock.json
    COMMENT "Installing the page's packages (-DDROVER_PAGE=OFF builds without them)" VERBATIM)
  file(GLOB_RECURSE page_sources CONFIGURE_DEPENDS ${here}/src/*)
  add_custom_command(OUTPUT ${page_source} BYPRODUCTS licences.txt
    COMMAND ${DROVER_NODE} ${here}/build.mjs
    DEPENDS ${CMAKE_CURRENT_BINARY_DIR}/installed build.mjs bundle.mjs ${page_sources}
    COMMENT "Bundling the page" VERBATIM)
  install(FILES ${CMAKE_CURRENT_BINARY_DIR}/licences.txt DESTINATION share/doc/drover/notices RENAME web-ui.txt)
endif()
add_library(drover_ui STATIC EXCLUDE_FROM_ALL ${page_source})
target_link_libraries(drover_ui PRIVATE drover_flags)
set_target_properties(drover_ui PROPERTIES UNITY_BUILD OFF)
