// SPDX-License-Identifier: Apache-2.0
#include "agent/storage/csi/call.h"

#include <fcntl.h>
#include <grpcpp/create_channel_posix.h>
#include <grpcpp/generic/generic_stub.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "base/files.h"

namespace drover::agent {
namespace {

constexpr size_t kCsiErrorBytesMax = 1000;

// Connects through an O_PATH descriptor, which follows no symlink and avoids the length limit of sun_path.
Result<UniqueFd> connect_to_plugin(const std::string& path) {
    const UniqueFd file(::open(path.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
    if (!file) return Error::from_errno(path);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    fmt::format_to_n(address.sun_path, sizeof address.sun_path - 1, "/proc/self/fd/{}", file.get());
    UniqueFd fd(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!fd || ::connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
        return Error::from_errno(path);
    return fd;
}

}  // namespace

// Opens a new connection for each call. Calls are rare, and this reaches a restarted plugin immediately.
Result<std::string> CsiEndpoint::call_bytes(const std::string& method, const std::string& request,
                                            const IsCancelled& cancelled, int64_t timeout_ns) const {
    const auto failed = [&](Code code, std::string_view why) {
        return make_error(code, "plugin {:?}: {}: {}", plugin_id, method.substr(method.find('/') + 1),
                          why.substr(0, kCsiErrorBytesMax));
    };
    auto fd = connect_to_plugin(socket);
    if (!fd) return failed(Code::Unavailable, fd.error().message());
    grpc::GenericStub stub(grpc::CreateInsecureChannelFromFd("localhost", fd->release()));
    grpc::ClientContext context;
    context.set_authority("localhost");
    context.set_deadline(std::chrono::system_clock::now() + std::chrono::nanoseconds(timeout_ns));
    const grpc::Slice slice(request);
    grpc::ByteBuffer request_buffer(&slice, 1), response_buffer;
    grpc::Status status;
    grpc::CompletionQueue queue;
    const auto call = stub.PrepareUnaryCall(&context, "/csi.v1." + method, request_buffer, &queue);
    call->StartCall();
    call->Finish(&response_buffer, &status, &status);
    void* tag = nullptr;
    bool ok = false;
    while (queue.AsyncNext(&tag, &ok, std::chrono::system_clock::now() + std::chrono::milliseconds(200)) ==
           grpc::CompletionQueue::TIMEOUT)
        if (cancelled()) context.TryCancel();
    queue.Shutdown();
    while (queue.Next(&tag, &ok)) {
    }
    if (!status.ok()) {
        const auto code = static_cast<Code>(status.error_code());
        return failed(code, status.error_message().empty() ? code_name(code) : status.error_message());
    }
    std::vector<grpc::Slice> parts;
    // Ignore the result, because Dump() fails for an empty response, which is valid.
    static_cast<void>(response_buffer.Dump(&parts));
    std::string bytes;
    for (const auto& part : parts) bytes.append(reinterpret_cast<const char*>(part.begin()), part.size());
    return bytes;
}

}  // namespace drover::agent
