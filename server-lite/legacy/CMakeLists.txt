# SPDX-License-Identifier: Apache-2.0
# These files define functions that fsm/ and runs/ declare, so they are part of those libraries.
target_sources(drover_server_fsm PRIVATE
  level3_rules.cpp
  run_commands.cpp
)
target_sources(drover_server_runs PRIVATE derived_results.cpp)
