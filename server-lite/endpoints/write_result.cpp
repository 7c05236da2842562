// SPDX-License-Identifier: Apache-2.0
#include "server-lite/endpoints/write_result.h"

#include "server-lite/rpc/ordered_list.h"

namespace drover::server {

int64_t write_time(const State& state, uint64_t index) {
    cmd::DoneRequest wanted;
    wanted.set_index(index);
    const auto request = state.requests.get(Requests::key(wanted));
    return request ? request->time() : 0;
}

JobPtr job_version_at(const State& state, std::string_view ns, std::string_view id, uint64_t index) {
    if (auto job = state.job(ns, id); !job || job->job_modify_index() <= index) return job;
    JobPtr found;
    for (const auto& version : state.job_versions(ns, id))
        if (version->job_modify_index() <= index && (!found || version->version() > found->version()))
            found = version;
    // Tagged and stable versions outlive their successors, one of which may have been current at `index`.
    if (!found || found->job_modify_index() == index) return found;
    for (const auto& version : state.job_versions(ns, id))
        if (version->version() == found->version() + 1) return found;
    return nullptr;
}

uint64_t job_modify_index_at(const State& state, std::string_view ns, std::string_view id, uint64_t index) {
    const auto job = job_version_at(state, ns, id, index);
    return job ? job->job_modify_index() : index;
}

cluster::NodeUpdateResponse node_updated_at(const State& state, std::string_view node_id, uint64_t index) {
    cluster::NodeUpdateResponse response;
    response.mutable_meta()->set_index(index);
    if (const auto node = state.node(node_id))
        response.set_node_modify_index(std::min(node->modify_index(), index));
    const auto& by_creation = state.evals.index(Evals::ByCreation);
    each_in_order(by_creation, partitions_of(by_creation), {index, {}}, false, [&](const ListPosition& at) {
        if (at.index == index) response.add_eval_ids(std::string(at.key));
        return at.index == index;
    });
    if (!response.eval_ids().empty()) response.set_eval_create_index(index);
    return response;
}

Error superseded_error(std::string_view what, uint64_t index) {
    return make_error(Code::Unknown,
                      "the request was applied at index {}, but the {} has since been changed or deleted: "
                      "read the current state instead of repeating the request",
                      index, what);
}

}  // namespace drover::server
