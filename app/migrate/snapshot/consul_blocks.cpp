// SPDX-License-Identifier: Apache-2.0
// See consul_blocks.h.
#include "migrate/snapshot/consul_blocks.h"

#include <map>
#include <set>

#include "hcl/parser.h"

namespace drover::migrate {
namespace {

using GroupNames = std::set<std::string>;

// Evaluates nothing, since the files and variables that the source reads may be missing.
GroupNames groups_with_consul_block(const std::string& source) {
    GroupNames names;
    if (source.find("consul") == std::string::npos) return names;
    hcl::Diagnostics ignored;
    const auto blocks_in = [&](const hcl::BodyPtr& body, std::string_view type) {
        auto blocks = body->everything(ignored).blocks;
        std::erase_if(blocks, [&](const hcl::Block& block) { return block.type != type || !block.body; });
        return blocks;
    };
    const auto file = hcl::parse_native(source, "job", ignored);
    for (const auto& job : blocks_in(file.body, "job"))
        for (const auto& group : blocks_in(job.body, "group"))
            if (!group.labels.empty() && !blocks_in(group.body, "consul").empty())
                names.insert(group.labels.front());
    return names;
}

// A version without a source, such as one made by scaling, follows the previous source or else the oldest.
server::JobPtr with_consul_blocks(const server::JobPtr& job,
                                  const std::map<uint64_t, GroupNames>& by_version) {
    auto source = by_version.upper_bound(job->version());
    if (source != by_version.begin()) --source;
    if (source->second.empty()) return job;
    auto copy = std::make_shared<model::Job>(*job);
    for (auto& group : *copy->mutable_task_groups())
        if (!group.has_consul() && source->second.contains(group.name()))
            group.mutable_consul()->set_cluster("default");
    return copy;
}

}  // namespace

void restore_consul_blocks(server::State& state) {
    const server::State before = state;
    std::map<std::pair<std::string, std::string>, std::map<uint64_t, GroupNames>> declared;
    before.submissions.each([&](std::string_view, const auto& one) {
        declared[{one->namespace_(), one->job_id()}][one->version()] =
            groups_with_consul_block(one->source());
    });
    std::map<server::JobPtr, server::JobPtr> results;  // keeps shared jobs shared
    const auto restored = [&](const server::JobPtr& job) {
        auto& result = results[job];
        if (!result) {
            const auto found = declared.find({job->namespace_(), job->id()});
            result = found == declared.end() ? job : with_consul_blocks(job, found->second);
        }
        return result;
    };
    before.jobs.each([&](std::string_view, const auto& job) { state.jobs.put(restored(job)); });
    before.versions.each([&](std::string_view, const auto& job) { state.versions.put(restored(job)); });
    before.allocs.each([&](std::string_view, const auto& record) {
        if (const auto job = restored(record->job); job != record->job)
            state.allocs.put(std::make_shared<server::AllocRecord>(record->alloc.bytes(), job, false));
    });
}

}  // namespace drover::migrate
