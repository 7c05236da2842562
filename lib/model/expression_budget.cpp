// SPDX-License-Identifier: Apache-2.0
#include "model/expression_budget.h"

#include "base/regex.h"
#include "proto/model/host_volume.pb.h"
#include "proto/model/job.pb.h"

namespace drover::model {
namespace {

constexpr size_t kCronsMax = 1000;
constexpr size_t kCronBytesMax = 256u << 10;  // total of all expressions
constexpr uint64_t kSearchStepsPerInstruction = 100;

class ExpressionList {
 public:
    explicit ExpressionList(const HostVolume& volume) { add_rules(volume.constraints()); }

    explicit ExpressionList(const Job& job) {
        if (!job.periodic().spec().empty()) add_cron(job.periodic().spec().size());
        for (const auto& spec : job.periodic().specs()) add_cron(spec.size());
        add_placement(job);
        for (const auto& group : job.task_groups()) {
            add_placement(group);
            for (const auto& task : group.tasks()) add_task(task);
        }
    }

    bool empty() const { return crons_ == 0 && patterns_.empty(); }

    Status check() const {
        if (crons_ > kCronsMax || cron_bytes_ > kCronBytesMax)
            return make_error(Code::InvalidArgument,
                              "the job has {} cron expressions with {} bytes, the limits are {} and {}: "
                              "combine them with lists and ranges, or split the job",
                              crons_, cron_bytes_, kCronsMax, kCronBytesMax);
        RegexBudget budget;
        for (const auto& [attribute, pattern] : patterns_) {
            const auto regex = budget.compile(pattern);
            // Also charge for one search: a constraint's attribute can be long literal text, which the
            // scheduler matches against the pattern once per node.
            const Status fits =
                regex ? budget.spend(regex->search_steps(attribute.size()) / kSearchStepsPerInstruction)
                      : Status(regex.error());
            if (!fits && fits.error().code() == Code::ResourceExhausted)
                return make_error(Code::InvalidArgument, "constraint or affinity with regexp {:?}: {}",
                                  pattern.substr(0, 100), fits.error().message());
        }
        return {};
    }

 private:
    void add_cron(size_t bytes) {
        ++crons_;
        cron_bytes_ += bytes;
    }

    template <class Rules>
    void add_rules(const Rules& rules) {
        for (const auto& rule : rules)
            if (rule.operand() == "regexp") patterns_.emplace_back(rule.l_target(), rule.r_target());
    }

    template <class Block>
    void add_placement(const Block& block) {
        add_rules(block.constraints());
        add_rules(block.affinities());
    }

    void add_task(const Task& task) {
        add_placement(task);
        if (task.has_schedule()) add_cron(task.schedule().ByteSizeLong());
        for (const auto& device : task.resources().devices()) {
            add_placement(device);
            for (const auto& fallback : device.otherwise()) add_placement(fallback);
        }
    }

    size_t crons_ = 0, cron_bytes_ = 0;
    // Each entry is a constraint's attribute and the regular expression that is matched against it.
    std::vector<std::pair<std::string_view, std::string_view>> patterns_;
};

}  // namespace

Status check_expression_budget(const Job& job) {
    return ExpressionList(job).check();
}

Status check_expression_budget(const HostVolume& volume) {
    return ExpressionList(volume).check();
}

bool has_expressions(const Job& job) {
    return !ExpressionList(job).empty();
}

}  // namespace drover::model
