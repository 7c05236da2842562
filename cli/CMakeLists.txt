# SPDX-License-Identifier: Apache-2.0
# drover_cli is every verb that speaks HTTP or reads files; the binary adds the agent, which wires the rooms together.
drover_room(NAME cli PCH FULL
  SRCS address_template.cpp agent_address.cpp agent_protection.cpp alloc_exec.cpp alloc_files.cpp alloc_pick.cpp alloc_status.cpp alloc_verbs.cpp
       autopilot_verbs.cpp command.cpp config_validate.cpp deployment_verbs.cpp diff_text.cpp eval_verbs.cpp exec_terminal.cpp
       flags.cpp follow.cpp format.cpp frames.cpp go_template.cpp gossip_verbs.cpp job_dispatch.cpp job_file.cpp job_init.cpp job_run.cpp job_run_wait.cpp job_scale.cpp job_status.cpp job_verbs.cpp keyring_verbs.cpp
       misc_verbs.cpp monitor.cpp namespace_verbs.cpp node_shutdown.cpp node_status.cpp node_verbs.cpp plugin_check.cpp plugin_check_config.cpp
       acl_login_verbs.cpp acl_verbs.cpp login.cpp login_callback.cpp plugin_new.cpp plugin_verbs.cpp quota_text.cpp quota_verbs.cpp raft_verbs.cpp service_verbs.cpp show.cpp snapshot_verbs.cpp spec_file.cpp support.cpp var_answer.cpp var_lock.cpp var_spec.cpp var_verbs.cpp verbs.cpp verbs_acl.cpp verbs_alloc.cpp verbs_catalogue.cpp verbs_deployment.cpp verbs_job.cpp verbs_login.cpp verbs_namespace.cpp verbs_operator.cpp verbs_server.cpp verbs_var.cpp first_failure.cpp tls_verbs.cpp
       job_restart.cpp job_versions.cpp verbs_volume.cpp volume_verbs.cpp simulate.cpp hardware_text.cpp
       csi_verbs.cpp debug_redact.cpp debug_verb.cpp node_access_verbs.cpp
       alloc_copy.cpp alloc_download.cpp alloc_port_forward.cpp complete.cpp completion_scripts.cpp fmt_files.cpp man_pages.cpp top.cpp verbs_comfort.cpp
  DEPS base proto template model hcl jobspec ports api fingerprint server-lite tls LIBS re2 drover_simulation drover_agent_host drover_sdk_testing)

drover_room(NAME cli_agent ROOM cli PCH FULL
  SRCS agent_flags.cpp agent_leave.cpp agent_main.cpp agent_nomad_state.cpp agent_process.cpp agent_self.cpp
  DEPS base proto model jobspec ports api discovery fingerprint)

if(TARGET drover_agent AND TARGET drover_server-lite)
  add_executable(drover main.cpp)
  set(revision_header ${CMAKE_CURRENT_BINARY_DIR}/revision/revision.h)
  add_custom_target(drover_revision BYPRODUCTS ${revision_header} VERBATIM
    COMMAND ${CMAKE_COMMAND} -DSOURCE=${PROJECT_SOURCE_DIR} -DOUTPUT=${revision_header} -P ${PROJECT_SOURCE_DIR}/cmake/write_revision.cmake)
  add_dependencies(drover drover_revision)
  target_include_directories(drover PRIVATE ${CMAKE_CURRENT_BINARY_DIR}/revision)
  target_link_libraries(drover PRIVATE drover_flags drover_cli_agent drover_cli drover_agent drover_server-lite drover_ui)
  # Of what the agent does for a short task, a quarter was malloc(3): protobuf messages are made of many small strings.
  if(NOT DROVER_SANITIZE)
    target_link_libraries(drover PRIVATE PkgConfig::JEMALLOC)
  endif()
  drover_use_pch(drover FULL PRIVATE)
  set_target_properties(drover PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin)
  install(TARGETS drover RUNTIME DESTINATION bin)
endif()

drover_test(NAME cli_address_template SRCS address_template_test.cpp address_template.cpp DEPS base template)
drover_test(NAME cli_exec_terminal PCH FULL SRCS exec_terminal_test.cpp testing/main.cpp DEPS cli)
drover_test(NAME cli_flags PCH FULL SRCS flags_test.cpp testing/main.cpp DEPS cli)
drover_test(NAME cli_status PCH FULL SRCS follow_test.cpp status_test.cpp testing/main.cpp DEPS cli api)
drover_test(NAME cli_golden PCH FULL LABEL golden SRCS golden_test.cpp output_golden_test.cpp testing/main.cpp DEPS cli api)
drover_test(NAME cli_var PCH FULL SRCS var_test.cpp testing/main.cpp DEPS cli api server-lite)
drover_test(NAME cli_access PCH FULL LABEL golden SRCS access_test.cpp testing/main.cpp ${CMAKE_SOURCE_DIR}/tests/support/golden.cpp DEPS cli api acl server-lite jobspec)
