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

const google::protobuf::MethodDescriptor& cluster_method(std::string_view name,
                                                         const google::protobuf::Descriptor* request,
                                                         const google::protobuf::Descriptor* response) {
    const auto& method = cluster_method(name);
    DROVER_ASSERT(method.input_type() == request);
    DROVER_ASSERT(method.output_type() == response);
    return method;
}

void detail::call(ClusterPort& port, const google::protobuf::MethodDescriptor& method,
                  std::shared_ptr<const ClusterPort::Message> request, std::unique_ptr<Completion> done,
                  std::shared_ptr<CancelToken> cancel) {
    auto run = [done = std::shared_ptr<Completion>(std::move(done))](
                   Result<std::unique_ptr<ClusterPort::Message>> result) { done->run(result); };
    port.call(method, std::move(request), std::move(run), std::move(cancel));
}

}  // namespace drover::ports
