// SPDX-License-Identifier: Apache-2.0
#include "server-lite/rpc/nomad_writes.h"

#include "base/log.h"
#include "base/strings.h"
#include "model/canonicalize.h"
#include "model/status.h"
#include "model/validate.h"
#include "proto/cluster/namespaces.pb.h"

namespace drover::server {
namespace {

// The stored job is canonical. Gives the sent one the service names and the implied blocks that its settings
// are in.
void align_with_stored(const model::Job& stored, model::Job& sent) {
    if (!model::check_size(sent)) return;  // validation refuses it
    model::Job canonical = sent;
    model::canonicalize(canonical);
    const auto name_services = [](const auto& from, auto& to) {
        for (int i = 0; i < std::min(from.services_size(), to.services_size()); ++i)
            to.mutable_services(i)->set_name(from.services(i).name());
    };
    for (auto& group : *sent.mutable_task_groups()) {
        const auto *before = model::find_group(stored, group.name()),
                   *full = model::find_group(canonical, group.name());
        if (before == nullptr || full == nullptr) continue;
        name_services(*full, group);
        if (before->update().has_template_deadline() && full->has_update()) group.mutable_update();
        for (auto& task : *group.mutable_tasks()) {
            if (const auto* same = model::find_task(*full, task.name())) name_services(*same, task);
            if (const auto* old = model::find_task(*before, task.name());
                old != nullptr && !old->log_config().output().empty())
                task.mutable_log_config();
        }
    }
}

// Does nothing unless the write is a `Request`. `find` returns a pointer to the stored object, or null.
template <class Request, class Object, class Find>
void merge_write_as(MergedWrite& write, Object* (Request::*object)(), Find find) {
    if (write.request->GetDescriptor() != Request::descriptor()) return;
    const auto& sent = static_cast<const Request&>(*write.request);
    if (!sent.write().has_nomad_client()) return;
    const auto stored = find(sent);
    if (!stored) return;
    const auto merged = std::make_shared<Request>(sent);
    if constexpr (std::is_same_v<Object, model::Job>) align_with_stored(*stored, *merged->mutable_job());
    const auto& cleared = sent.write().nomad_client().cleared_keys();
    write.fields = model::keep_own_fields(*stored, *(*merged.*object)(), {cleared.begin(), cleared.end()});
    if (!write.fields.kept.empty()) write.request = merged;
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

void report_own_fields(const model::OwnFields& fields,
                       Result<std::unique_ptr<google::protobuf::Message>>& result) {
    std::vector<std::string> notes;
    if (!fields.kept.empty())
        notes.push_back(
            fmt::format("Kept the settings that Nomad's client does not know: {}. To change or remove them, "
                        "use drover's CLI.",
                        fmt::join(fields.kept, ", ")));
    if (!fields.removed.empty())
        notes.push_back(
            fmt::format("A renamed or replaced block loses the settings that Nomad's client does not know: "
                        "{}. To keep them, use drover's CLI.",
                        fmt::join(fields.removed, ", ")));
    if (notes.empty()) return;
    if (!result) {
        // Callers compare the text of the other errors.
        if (const Code code = result.error().code(); code == Code::InvalidArgument || code == Code::Unknown)
            result = make_error(code, "{}\n{}", trim(result.error().message()), join(notes, "\n"));
        return;
    }
    auto& response = **result;
    const auto* field = response.GetDescriptor()->FindFieldByName("warnings");
    if (field == nullptr)
        return log::warn("server", "a write lacks settings that Nomad's client does not know",
                         {{"result", join(notes, " ")}});
    std::string warnings = response.GetReflection()->GetString(response, field);
    if (!warnings.empty()) warnings += "\n\n";
    response.GetReflection()->SetString(&response, field, warnings + model::format_warnings(notes));
}

}  // namespace drover::server
