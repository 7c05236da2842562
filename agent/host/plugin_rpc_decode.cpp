// SPDX-License-Identifier: Apache-2.0
// PluginRpc receives responses as bytes and parses them here. gRPC's generated stubs would drop a response
// with invalid text: they report a stream as ended, and a unary call as a success.
#include "agent/host/plugin_rpc_impl.h"
#include "base/log.h"
#include "plugin-sdk/wire/lenient_parse.h"

namespace drover::agent {

std::string method_path(const google::protobuf::Descriptor& response, std::string_view method) {
    const std::string name(method.substr(method.rfind('.') + 1));
    const auto& file = *response.file();
    const google::protobuf::MethodDescriptor* found = nullptr;
    for (int i = 0; !found && i < file.service_count(); ++i) found = file.service(i)->FindMethodByName(name);
    DROVER_ASSERT(found && found->output_type() == &response);
    return fmt::format("/{}/{}", found->service()->full_name(), name);
}

Status PluginRpc::Impl::decode(const grpc::ByteBuffer& buffer, std::string_view method,
                               google::protobuf::Message& response) {
    constexpr std::string_view kComponent = "client.driver_mgr";
    std::string bytes;
    if (grpc::Slice slice; buffer.DumpToSingleSlice(&slice).ok()) bytes.assign(slice.begin(), slice.end());
    const auto parsed = wire::parse_leniently(std::move(bytes), response);
    if (parsed == wire::Parsed::Intact) return {};
    std::unique_lock lock(mutex);
    const std::string name = plugin_name;
    const bool first = parsed == wire::Parsed::Repaired && repaired_methods.emplace(method).second;
    lock.unlock();
    if (first)
        log::warn(kComponent, "plugin sent text that is not UTF-8; the invalid bytes are replaced",
                  {{"plugin", name}, {"method", method}});
    if (parsed == wire::Parsed::Repaired) return {};
    log::error(kComponent, "plugin sent a malformed response", {{"plugin", name}, {"method", method}});
    return make_error(Code::DataLoss, "the plugin's response to {} is not a valid {}", method,
                      response.GetDescriptor()->name());
}

}  // namespace drover::agent
