// SPDX-License-Identifier: Apache-2.0
// `doctor -gpus`: runs a task on each free GPU, and describes the host for a bug report.
#pragma once
#include "agent/host/plugin_host.h"
#include "cli/doctor/checks.h"

namespace drover::cli::doctor {

// `plugins` are private instances, which were started with `options`.
void try_gpus(const Host& host, agent::PluginHost& plugins, const agent::PluginHostOptions& options,
              Report& report);

}  // namespace drover::cli::doctor
