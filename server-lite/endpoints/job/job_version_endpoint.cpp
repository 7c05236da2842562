// SPDX-License-Identifier: Apache-2.0
// The JobVersions service: tags job versions and marks them as stable or unstable.
#include "proto/cluster/job_versions.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/write_result.h"

namespace drover::server {
namespace {

template <class Request>
cmd::Command version_mark(const Request& request) {
    auto command = command_for(request.write());
    command.mutable_job_version_mark()->set_namespace_(namespace_of(request.write()));
    command.mutable_job_version_mark()->set_job_id(request.job_id());
    return command;
}

cluster::JobTagResponse tagged_at(const cluster::JobTagRequest& request, const State& state, uint64_t index) {
    cluster::JobTagResponse response;
    response.mutable_meta()->set_index(index);
    response.set_name(request.name());
    response.set_description(request.description());
    if (!request.unset()) response.set_tagged_time(write_time(state, index));
    return response;
}

Result<cmd::Command> tag_command(const State& state, const cluster::JobTagRequest& request) {
    constexpr size_t kTagBytesMax = 128;
    auto command = version_mark(request);
    auto& mark = *command.mutable_job_version_mark();
    const auto& name = request.name();
    if (request.unset()) {
        mark.set_untag(name);
        return command;
    }
    // A tag must not be numeric, because `job revert` treats a number as a version.
    if (name.size() > kTagBytesMax || name.find_first_not_of("0123456789") == std::string::npos)
        return make_error(Code::InvalidArgument,
                          "the tag is {:?}: expected a name of at most {} bytes that is not a number", name,
                          kTagBytesMax);
    DROVER_CHECK(check_description(request.description()));
    const auto job = state.job(mark.namespace_(), request.job_id());
    mark.set_version(request.has_version() || !job ? request.version() : job->version());
    mark.mutable_tag()->set_name(name);
    mark.mutable_tag()->set_description(request.description());
    return command;
}

}  // namespace

void register_job_version_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& replica = e.replica();
    e.write<JobTagRequest, JobTagResponse>(
        "JobVersions.Tag",
        [&replica](auto r, auto done) {
            auto command = tag_command(*replica.store.snapshot(), *r);
            if (!command) return done(std::move(command).error());
            propose_and_reply(replica, std::move(*command), std::move(done), std::bind_front(tagged_at, *r));
        },
        tagged_at);
    e.write<JobStabilityRequest, WriteMeta>("JobVersions.SetStable", [&replica](auto r, auto done) {
        auto command = version_mark(*r);
        command.mutable_job_version_mark()->set_version(r->job_version());
        command.mutable_job_version_mark()->set_stable(r->stable());
        replica.propose(std::move(command), reply_with_index(std::move(done)));
    });
}

}  // namespace drover::server
