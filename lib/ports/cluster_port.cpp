// SPDX-License-Identifier: Apache-2.0
#include "ports/cluster_port.h"

#include "proto/cluster/cluster.pb.h"

namespace drover::ports {

void CancelToken::cancel() {
    std::function<void()> hook;
    {
        std::lock_guard lock(mutex_);
        if (cancelled_) return;
        cancelled_ = true;
        hook.swap(hook_);
    }
    if (hook) hook();
}

bool CancelToken::cancelled() const {
    std::lock_guard lock(mutex_);
    return cancelled_;
}

void CancelToken::on_cancel(std::function<void()> hook) {
    {
        std::lock_guard lock(mutex_);
        if (!cancelled_) {
            hook_ = std::move(hook);
            return;
        }
    }
    hook();
}

std::shared_ptr<const google::protobuf::Message> with_request_id(
    std::shared_ptr<const google::protobuf::Message> request, const std::function<std::string()>& new_id) {
    const auto* field = request->GetDescriptor()->FindFieldByName("write");
    if (field == nullptr || field->message_type() != cluster::WriteOptions::descriptor()) return request;
    const auto& write = request->GetReflection()->GetMessage(*request, field);
    if (!static_cast<const cluster::WriteOptions&>(write).request_id().empty()) return request;
    std::shared_ptr<google::protobuf::Message> copy(request->New());
    copy->CopyFrom(*request);
    auto* named = copy->GetReflection()->MutableMessage(copy.get(), field);
    static_cast<cluster::WriteOptions*>(named)->set_request_id(new_id());
    return copy;
}

const google::protobuf::MethodDescriptor& cluster_method(std::string_view name) {
    const auto* method = cluster::Empty::descriptor()->file()->pool()->FindMethodByName(
        fmt::format("drover.cluster.{}", name));
    DROVER_ASSERT(method != nullptr);
    return *method;
}

}  // namespace drover::ports
