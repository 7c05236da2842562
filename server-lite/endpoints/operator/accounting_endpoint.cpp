// SPDX-License-Identifier: Apache-2.0
// The Accounting service.
#include "server-lite/endpoints/common.h"
#include "server-lite/state/usage_report.h"

namespace drover::server {

void register_accounting_endpoints(Endpoints& e) {
    e.list<cluster::UsageReportRequest, cluster::UsageReport>(
        "Accounting.Report", {TableId::UsageAccounts},
        [&replica = e.replica()](const auto& request, const State& state, const ListFilter& scope,
                                 auto& out) -> Status {
            const auto includes = [&scope](std::string_view ns) { return scope.includes(ns); };
            return report_usage(state, request, replica.runtime.unix_now(), includes, out);
        });
}

}  // namespace drover::server
