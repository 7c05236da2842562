// SPDX-License-Identifier: Apache-2.0
#include "model/interruption.h"

#include "base/strings.h"
#include "model/endings.h"
#include "model/status.h"
#include "proto/model/model.pb.h"

namespace drover::model {
namespace {

constexpr int64_t kFaultRequeuesMax = 5;

}  // namespace

bool allows_requeue(const TaskGroup& group) {
    return !group.has_requeue() || group.requeue();
}

bool ended_by_interruption(const Allocation& alloc) {
    const auto cause = end_cause(alloc);
    return cause == END_INTERRUPTED || cause == END_DISCONNECTED;
}

bool is_requeued_after_fault(const Allocation& alloc, const TaskGroup& group) {
    return allows_requeue(group) && ended_by_interruption(alloc) &&
           (alloc.end_cause() == END_DISCONNECTED ||
            fault_requeues(alloc.reschedule_tracker()) < kFaultRequeuesMax);
}

}  // namespace drover::model
