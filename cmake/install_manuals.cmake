# SPDX-License-Identifier: Apache-2.0
# Run while a package is made: the program just built writes its man pages and its completions, so that they
# cannot differ from its help. DROVER_PROGRAM, DROVER_SOURCE and DROVER_DATE come from DroverPackage.cmake.
set(share "$ENV{DESTDIR}${CMAKE_INSTALL_PREFIX}/share")

# drover_put(<path below share> <command>...): what the command prints, readable by all whatever the umask.
function(drover_put path)
  cmake_path(GET path PARENT_PATH folder)
  file(INSTALL DESTINATION "${CMAKE_INSTALL_PREFIX}/share/${folder}" TYPE DIRECTORY FILES "")
  execute_process(COMMAND ${ARGN} OUTPUT_FILE "${share}/${path}" COMMAND_ERROR_IS_FATAL ANY)
  file(CHMOD "${share}/${path}" PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
endfunction()

drover_put(bash-completion/completions/drover ${DROVER_PROGRAM} completion bash)
drover_put(zsh/vendor-completions/_drover ${DROVER_PROGRAM} completion zsh)
drover_put(fish/vendor_completions.d/drover.fish ${DROVER_PROGRAM} completion fish)
drover_put(doc/drover/changelog.gz gzip -9nc ${DROVER_SOURCE}/tools/packaging/doc/changelog)

execute_process(COMMAND ${DROVER_PROGRAM} __man ${share}/man/man1 ${DROVER_DATE} COMMAND_ERROR_IS_FATAL ANY)
file(GLOB pages ${share}/man/man1/drover*.1)
file(CHMOD ${pages} PERMISSIONS OWNER_READ OWNER_WRITE GROUP_READ WORLD_READ)
execute_process(COMMAND gzip -9nf ${pages} COMMAND_ERROR_IS_FATAL ANY)
