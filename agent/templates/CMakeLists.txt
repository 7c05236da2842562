# SPDX-License-Identifier: Apache-2.0
drover_room(NAME agent_template_watcher ROOM agent DEPS base template
  SRCS
    env_file.cpp
    template_watcher.cpp
)
drover_test(NAME agent_template_watcher SRCS template_watcher_test.cpp DEPS agent_template_watcher)
drover_room(NAME agent_templates ROOM agent PCH FULL DEPS base http template model ports SUBS agent_allocdir
  agent_consul agent_common agent_vault agent_template_watcher
  SRCS
    consul_source.cpp
    dependency_watcher.cpp
    render.cpp
    script.cpp
    secret_values.cpp
    update.cpp
    vault_source.cpp
)
drover_test(NAME agent_consul_source PCH FULL DEPS agent_templates http_testing
  SRCS
    consul_source_test.cpp
    secret_values_test.cpp
    vault_source_test.cpp
)
