// SPDX-License-Identifier: Apache-2.0
// Tests the client's bridges with real connections, and names the firewall chain that blocks them.
#pragma once
#include "cli/doctor/checks.h"

namespace drover::cli::doctor {

// Tests the bridge of network mode `bridge` and, if `oci_too`, that of the oci driver.
void check_bridges(const Host& host, bool oci_too, Report& report);

}  // namespace drover::cli::doctor
