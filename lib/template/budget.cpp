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
// Reading the clock is a system call. It is due after this many bytes, or 256 small operations.
constexpr uint64_t kBytesPerClockRead = 256 << 10;
constexpr uint64_t kBytesPerTick = kBytesPerClockRead / 256;

struct Budget {
    int64_t processor_ns, started_ns;
    uint64_t bytes_left = kBudgetBytes;
    uint64_t bytes_since_clock = 0;
    bool exhausted = false;
};

thread_local std::optional<Budget> thread_budget;

void require_room(uint64_t count, uint64_t bytes_each) {
    if (!thread_budget) return;
    Budget& budget = *thread_budget;
    budget.exhausted |= count > budget.bytes_left / bytes_each;
    if (budget.exhausted)
        throw Failure{fmt::format("the template does too much: the limit is {} steps or {} MB of data",
                                  kStepsMax, kBudgetBytes / 1'000'000)};
    budget.bytes_since_clock += std::max(count, kBytesPerTick);
    if (budget.bytes_since_clock >= kBytesPerClockRead) check_time();
}

void take_room(uint64_t count, uint64_t bytes_each) {
    require_room(count, bytes_each);
    if (thread_budget) thread_budget->bytes_left -= count * bytes_each;
}

}  // namespace

BudgetScope::BudgetScope(int64_t processor_ns) : outermost_(!thread_budget) {
    if (outermost_) thread_budget = Budget{processor_ns, thread_cpu_now()};
}

BudgetScope::~BudgetScope() {
    if (outermost_) thread_budget.reset();
}

void spend(uint64_t steps) {
    take_room(steps, kBytesPerStep);
}

void spend_bytes(size_t bytes) {
    take_room(bytes, 1);
}

void require_items(uint64_t count) {
    require_room(count, kStepsPerEntry * kBytesPerStep);
}

void require_text(size_t bytes) {
    require_room(bytes, kTextGrowthMax);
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
    if (thread_cpu_now() - thread_budget->started_ns > thread_budget->processor_ns)
        throw Failure{fmt::format("the template takes too long: it was given up after {} seconds",
                                  thread_budget->processor_ns / kSecond)};
    thread_budget->bytes_since_clock = 0;
}

void tick() {
    require_room(0, 1);
}

}  // namespace drover::templates
