// SPDX-License-Identifier: Apache-2.0
// Cron expressions come from anyone who may submit a job: neither reading one nor what is due by it may crash
// or hang.
#include <cstddef>
#include <cstdint>

#include "base/clock.h"
#include "model/next_launch.h"
#include "model/run_schedule.h"
#include "proto/model/model.pb.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    drover::model::PeriodicConfig periodic;
    periodic.set_time_zone("Europe/Berlin");
    periodic.add_specs(reinterpret_cast<const char*>(data), size);
    constexpr int64_t kNow = 1'800'000'000 * drover::kSecond;
    const auto next = drover::model::next_launch(periodic, kNow);
    if (next && *next != 0 && *next <= kNow) __builtin_trap();

    // The same text as a task's schedule: its start, and on a second line its end.
    const auto& text = periodic.specs(0);
    const size_t line = text.find('\n');
    drover::model::Task task;
    auto& cron = *task.mutable_schedule()->mutable_cron();
    cron.set_start(text.substr(0, line));
    cron.set_end(line == std::string::npos ? "30 2" : text.substr(line + 1));
    cron.set_timezone("Europe/Berlin");
    if (const auto hours = drover::model::RunSchedule::of(task))
        if (const auto span = hours->at(kNow); span.until != 0 && span.until <= kNow) __builtin_trap();
    return 0;
}
