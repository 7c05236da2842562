// SPDX-License-Identifier: Apache-2.0
// Limits the memory and work that rendering one template may use. The budget is thread-local, so that Value's
// constructors can charge it for every string, list and map.
//
// Before calling a template function, the evaluator checks that the budget has room to copy or escape the
// arguments. A function whose result can be larger than that must call require_items() or require_text()
// before it allocates. A function that can take more than linear time must call tick().
//
// Once the budget is exhausted, the functions in this file throw Failure on every call. They do nothing while
// no template is being rendered.
#pragma once
#include <cstdint>
#include <string>
#include <string_view>

namespace drover::templates {

// Activates a rendering budget on this thread for the object's lifetime. A nested scope shares the outer
// scope's budget.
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

// Appends `text` to `out`, after checking the budget with require_text().
void append_text(std::string& out, std::string_view text);

// Throws Failure if `bytes` exceeds kOutputBytesMax, even when no template is being rendered. The error
// message starts with `problem`.
void check_output_size(size_t bytes, const char* problem);

void check_time();
void tick();  // a cheaper check_time() for inner loops, which reads the clock only occasionally

}  // namespace drover::templates
