// SPDX-License-Identifier: Apache-2.0
// The conformance suite: a table of named checks that any plugin of Nomad's protocol must pass, in any
// language, driver or device. `drover plugin check` prints its results, tests/conformance runs it over the
// bundled drivers. Checks trust nothing: each call has a deadline, and what a plugin started is destroyed or
// killed whatever it does.
//
// One run at a time in a process, on one thread: while it lasts the process is a child subreaper, so that
// tasks whose plugin was killed are found again.
#pragma once
#include "base/clock.h"
#include "drover/testing.h"

namespace drover::sdk::testing {

// For plugins of drover's own whose tasks need nothing but this machine's programs; nullopt for others.
// run_suite() takes from it what its configuration does not set.
std::optional<SuiteConfig> bundled_config(const std::string& plugin, bool has_cgroups = true);

std::vector<CheckInfo> suite_checks();

}  // namespace drover::sdk::testing
