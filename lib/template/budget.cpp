// SPDX-License-Identifier: Apache-2.0
#include "template/budget.h"

#include <algorithm>
#include <optional>

#include <fmt/format.h>

#include "base/clock.h"
#include "template/limits.h"
#include "template/value.h"

namespace drover::templates {
namespace {

constexpr uint64_t kBudgetBytes = kStepsMax * kBytesPerStep;
// Reading the CPU clock is a system call, so the time limit is checked only after `kBytesPerClockRead` bytes
// have been charged to the budget, or after 256 calls of tick().
constexpr uint64_t kBytesPerClockRead = 256 << 10;
constexpr uint64_t kBytesPerTick = kBytesPerClockRead / 256;

struct Budget {
    int64_t cpu_ns_max, started_ns;
    uint64_t bytes_left = kBudgetBytes;
    uint64_t bytes_since_clock = 0;
    bool exhausted = false;
};

thread_local std::optional<Budget> thread_budget;

void require_budget(uint64_t count, uint64_t bytes_each) {
    if (!thread_budget) return;
    Budget& budget = *thread_budget;
    budget.exhausted |= count > budget.bytes_left / bytes_each;
    if (budget.exhausted)
        throw Failure{fmt::format("the template is too expensive: the limit is {} steps or {} MB of data",
                                  kStepsMax, kBudgetBytes / 1'000'000)};
    budget.bytes_since_clock += std::max(count, kBytesPerTick);
    if (budget.bytes_since_clock >= kBytesPerClockRead) check_time();
}

void charge_budget(uint64_t count, uint64_t bytes_each) {
    require_budget(count, bytes_each);
    if (thread_budget) thread_budget->bytes_left -= count * bytes_each;
}

}  // namespace

BudgetScope::BudgetScope(int64_t cpu_ns_max) : outermost_(!thread_budget) {
    if (outermost_) thread_budget = Budget{cpu_ns_max, thread_cpu_now()};
}

BudgetScope::~BudgetScope() {
    if (outermost_) thread_budget.reset();
}

void spend(uint64_t steps) {
    charge_budget(steps, kBytesPerStep);
}

void spend_bytes(size_t bytes) {
    charge_budget(bytes, 1);
}

void require_items(uint64_t count) {
    require_budget(count, kStepsPerEntry * kBytesPerStep);
}

void require_text(size_t bytes) {
    require_budget(bytes, kTextGrowthMax);
}

void append_text(std::string& out, std::string_view text) {
    require_text(out.size() + text.size());
    out += text;
}

void check_output_size(size_t bytes, const char* problem) {
    if (bytes > kOutputBytesMax)
        throw Failure{fmt::format("{}: the limit is {} MiB", problem, kOutputBytesMax >> 20)};
}

void check_time() {
    if (!thread_budget) return;
    if (thread_cpu_now() - thread_budget->started_ns > thread_budget->cpu_ns_max)
        throw Failure{fmt::format("the template takes too long: it was aborted after {} seconds",
                                  thread_budget->cpu_ns_max / kSecond)};
    thread_budget->bytes_since_clock = 0;
}

void tick() {
    require_budget(0, 1);
}

}  // namespace drover::templates
