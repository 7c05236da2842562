// SPDX-License-Identifier: Apache-2.0
#include "model/next_launch.h"

#include "base/clock.h"
#include "model/cron.h"
#include "model/time_zone.h"
#include "proto/model/job.pb.h"

namespace drover::model {

Result<int64_t> next_launch(const PeriodicConfig& periodic, int64_t after) {
    DROVER_TRY(const auto zone, find_time_zone(periodic.time_zone()));
    std::vector<std::string> specs(periodic.specs().begin(), periodic.specs().end());
    if (!periodic.spec().empty()) specs.push_back(periodic.spec());
    int64_t first = 0;
    for (const auto& spec : specs) {
        DROVER_TRY(const auto cron, Cron::parse(spec));
        const auto next = cron.next(after / kSecond, zone);
        if (next && (first == 0 || *next * kSecond < first)) first = *next * kSecond;
    }
    return first;
}

std::string format_launch_time(const PeriodicConfig& periodic, int64_t at) {
    const auto zone = find_time_zone(periodic.time_zone());
    return clock_text(at, zone ? *zone : absl::UTCTimeZone());
}

}  // namespace drover::model
