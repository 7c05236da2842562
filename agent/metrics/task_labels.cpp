// SPDX-License-Identifier: Apache-2.0
#include "agent/metrics/task_labels.h"

#include "base/strings.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr size_t kMetaLabelsMax = 32;
constexpr size_t kMetaLabelBytesMax = 128;

// Converts a meta key to a label name. Returns an empty string if Prometheus would reject the whole scrape
// for it, or if it would change the meaning of a metric.
std::string meta_label_name(std::string key) {
    static const std::set<std::string> kReserved = {"alloc_id", "host", "le", "node_id", "quantile"};
    std::ranges::replace_if(
        key, [](unsigned char c) { return std::isalnum(c) == 0; }, '_');
    const bool invalid =
        key.size() > kMetaLabelBytesMax || key.starts_with("__") || std::isdigit(key[0]) != 0;
    return invalid || kReserved.contains(key) ? "" : key;
}

// Merges the metadata of the task, its group and its job, in this order of precedence.
std::map<std::string, std::string> task_metadata(const model::Allocation& alloc, const std::string& name) {
    std::map<std::string, std::string> meta;
    for (const auto& group : alloc.job().task_groups()) {
        if (group.name() != alloc.task_group()) continue;
        for (const auto& task : group.tasks())
            if (task.name() == name) meta.insert(task.meta().begin(), task.meta().end());
        meta.insert(group.meta().begin(), group.meta().end());
    }
    meta.insert(alloc.job().meta().begin(), alloc.job().meta().end());
    return meta;
}

}  // namespace

TaskLabels::TaskLabels(const agentconfig::Telemetry& config)
    : with_meta_(config.include_alloc_metadata_in_metrics()),
      allowed_keys_(config.allowed_metadata_keys_in_metrics().begin(),
                    config.allowed_metadata_keys_in_metrics().end()) {}

ports::MetricLabels TaskLabels::of(const model::Allocation& alloc, const std::string& task) const {
    ports::MetricLabels labels = {{"namespace", alloc.namespace_()},
                                  {"job", alloc.job_id()},
                                  {"task_group", alloc.task_group()},
                                  {"task", task}};
    if (!with_meta_) return labels;
    const size_t limit = labels.size() + kMetaLabelsMax;
    for (const auto& [key, value] : task_metadata(alloc, task)) {
        if (labels.size() == limit) break;
        if (value.empty() || (!allowed_keys_.empty() && !allowed_keys_.contains(key))) continue;
        if (auto name = meta_label_name(key); !name.empty())
            labels.try_emplace(std::move(name), valid_utf8(value.substr(0, kMetaLabelBytesMax)));
    }
    return labels;
}

}  // namespace drover::agent
