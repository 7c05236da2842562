// SPDX-License-Identifier: Apache-2.0
// The memory and work budget of one rendering. It is thread-local, so that Value can charge every string,
// list and map that any function creates.
//
// Before each call, the evaluator checks that enough is left for the function to copy or escape its
// arguments. Code that can produce more calls require_*() before it allocates, and code that can take more
// than linear time calls tick().
//
// All functions throw Failure when the budget is exhausted, and keep doing so if that is caught. Outside a
// rendering they do nothing.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>

namespace drover::templates {

// Starts a budget on this thread. A nested rendering shares the outer one.
class BudgetScope {
 public:
    explicit BudgetScope(int64_t cpu_ns_max);
    ~BudgetScope();
    BudgetScope(const BudgetScope&) = delete;
    BudgetScope& operator=(const BudgetScope&) = delete;

 private:
    const bool outermost_;
};

void spend(uint64_t steps);
void spend_bytes(size_t bytes);

// These check that enough budget is left for a collection or string of this size, without charging it.
// Value's constructor charges it later.
void require_items(uint64_t count);
void require_text(size_t bytes);  // includes headroom for escaping

// `out += text`, after require_text().
void append_text(std::string& out, std::string_view text);

// Throws Failure if `bytes` exceeds kOutputBytesMax, even when no template is being rendered. The error
// message starts with `problem`.
void check_output_size(size_t bytes, const char* problem);

void check_time();
void tick();  // check_time() for inner loops: reads the clock only now and then

}  // namespace drover::templates
