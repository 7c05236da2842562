// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/nomad_writes.h"

#include "base/log.h"
#include "base/strings.h"
#include "model/own_fields.h"
#include "model/status.h"
#include "model/validate.h"
#include "proto/cluster/namespaces.pb.h"

namespace drover::server {
namespace {

// Does nothing unless the write is a `Request`. `find` returns a pointer to the stored object, or null.
template <class Request, class Object, class Find>
void merge_write_as(MergedWrite& write, Object* (Request::*object)(), Find find) {
    if (write.request->GetDescriptor() != Request::descriptor()) return;
    const auto& sent = static_cast<const Request&>(*write.request);
    if (!sent.write().has_nomad_client()) return;
    const auto stored = find(sent);
    if (!stored) return;
    const auto merged = std::make_shared<Request>(sent);
    const auto& cleared = sent.write().nomad_client().cleared_keys();
    write.kept = model::keep_own_fields(*stored, *(*merged.*object)(), {cleared.begin(), cleared.end()});
    write.request = merged;
}

}  // namespace

MergedWrite merge_nomad_write(const State& state, std::shared_ptr<const google::protobuf::Message> request) {
    MergedWrite write{std::move(request)};
    const auto job = [&](const auto& sent) {
        const std::string_view ns =
            sent.job().namespace_().empty() ? sent.write().namespace_() : sent.job().namespace_();
        return state.job(ns.empty() ? model::kNamespaceDefault : ns, sent.job().id());
    };
    merge_write_as(write, &cluster::JobRegisterRequest::mutable_job, job);
    merge_write_as(write, &cluster::JobPlanRequest::mutable_job, job);
    merge_write_as(write, &cluster::PutQuotaRequest::mutable_quota,
                   [&](const auto& sent) { return state.quotas.get(sent.quota().name()); });
    merge_write_as(write, &cluster::PutNamespaceRequest::mutable_namespace_,
                   [&](const auto& sent) { return state.namespaces.get(sent.namespace_().name()); });
    merge_write_as(write, &cluster::SetSchedulerConfigRequest::mutable_config,
                   [&](const auto&) { return &state.config(); });
    return write;
}

void warn_of_kept_fields(const std::set<std::string>& kept, google::protobuf::Message& response) {
    if (kept.empty()) return;
    const std::string names = join({kept.begin(), kept.end()}, ", ");
    const auto* field = response.GetDescriptor()->FindFieldByName("warnings");
    if (field == nullptr)
        return log::warn("server", "kept settings that Nomad's client does not know", {{"settings", names}});
    std::string warnings = response.GetReflection()->GetString(response, field);
    if (!warnings.empty()) warnings += "\n\n";
    warnings +=
        model::format_warnings({fmt::format("Kept the settings that Nomad's client does not know: {}. To "
                                            "change or remove them, use drover's CLI.",
                                            names)});
    response.GetReflection()->SetString(&response, field, std::move(warnings));
}

}  // namespace drover::server
