// SPDX-License-Identifier: Apache-2.0
// Builds a usage report from the accounts. Pure.
#pragma once
#include <functional>

#include "proto/cluster/accounting.pb.h"
#include "server-lite/state/state.h"

namespace drover::server {

inline constexpr int kUsageReportRowsMax = 200'000;

// Reports on the namespaces that `includes` accepts. Fails if the request is invalid, starts before the
// retained history, or needs too many rows.
Status report_usage(const State& state, const cluster::UsageReportRequest& request, int64_t now_ns,
                    const std::function<bool(std::string_view)>& includes, cluster::UsageReport& out);

}  // namespace drover::server
