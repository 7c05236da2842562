// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/rpc.h"

#include <google/protobuf/message.h>
#include <google/protobuf/unknown_field_set.h>
#include <grpcpp/channel.h>
#include <grpcpp/generic/generic_stub.h>

#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>

#include "base/strings.h"
#include "plugin-sdk/wire/driver_wire.h"

namespace drover::sdk::testing {
namespace {

namespace protobuf = google::protobuf;

constexpr size_t kUnreadMax = 1024;  // older responses of a stream are dropped
constexpr int kNestingMax = 100;
constexpr std::chrono::milliseconds kInterruptPoll(10);

// Describes the first string field that is not UTF-8, or returns an empty string.
std::string find_invalid_text(const protobuf::Descriptor& type, const std::string& bytes, int depth = 0) {
    protobuf::UnknownFieldSet fields;
    if (depth > kNestingMax || !fields.ParseFromString(bytes)) return "";
    for (int i = 0; i < fields.field_count(); ++i) {
        const auto* field = type.FindFieldByNumber(fields.field(i).number());
        if (!field || fields.field(i).type() != protobuf::UnknownField::TYPE_LENGTH_DELIMITED) continue;
        const std::string& value = fields.field(i).length_delimited();
        if (field->type() == protobuf::FieldDescriptor::TYPE_STRING && valid_utf8(value) != value)
            return fmt::format("{}: expected UTF-8, found {:?}", field->name(), value.substr(0, 120));
        if (!field->message_type()) continue;
        if (const auto found = find_invalid_text(*field->message_type(), value, depth + 1); !found.empty())
            return field->name() + "." + found;
    }
    return "";
}

Result<std::unique_ptr<protobuf::Message>> parse_response(const protobuf::Descriptor& type,
                                                          const grpc::ByteBuffer& buffer) {
    grpc::Slice slice;
    (void)buffer.DumpToSingleSlice(&slice);
    const std::string bytes(slice.begin(), slice.end());
    std::unique_ptr<protobuf::Message> message(
        protobuf::MessageFactory::generated_factory()->GetPrototype(&type)->New());
    const std::string invalid = find_invalid_text(type, bytes);
    if (invalid.empty() && message->ParseFromString(bytes)) return message;
    return make_error(Code::DataLoss, "the plugin sent an invalid {}: {}", type.name(),
                      invalid.empty() ? "it cannot be parsed" : invalid);
}

}  // namespace

struct RawRpc::State {
    Channel channel;
    const protobuf::MethodDescriptor* method = nullptr;
    grpc::CompletionQueue queue;
    grpc::ClientContext context;
    std::unique_ptr<grpc::GenericClientAsyncReaderWriter> stream;
    std::thread reader;

    std::mutex mutex;
    std::condition_variable changed;
    std::deque<std::unique_ptr<Message>> unread;
    int64_t received = 0;
    std::optional<Error> end;

    bool answered() const { return end || (method->server_streaming() && !unread.empty()); }

    void trace(std::string_view direction, const Message& message) const {
        if (channel.hooks.trace)
            channel.hooks.trace(direction, method->name() + " " + message.ShortDebugString());
    }

    // Waits for the only operation in progress.
    bool completed() {
        void* tag = nullptr;
        bool ok = false;
        return queue.Next(&tag, &ok) && ok;
    }

    Status read_responses() {
        for (grpc::ByteBuffer buffer;;) {
            stream->Read(&buffer, this);
            if (!completed()) return {};
            DROVER_TRY(auto message, parse_response(*method->output_type(), buffer));
            trace("response", *message);
            const std::lock_guard lock(mutex);
            if (unread.size() == kUnreadMax) unread.pop_front();
            unread.push_back(std::move(message));
            ++received;
            changed.notify_all();
        }
    }

    void run() {
        completed();  // Finish() reports a failure to send.
        const Status parsed = read_responses();
        if (!parsed) context.TryCancel();
        grpc::Status status;
        stream->Finish(&status, this);
        completed();
        const Error error = !parsed       ? parsed.error()
                            : status.ok() ? Error(Code::Ok, "ended without an error")
                                          : wire::from_status(status);
        if (channel.hooks.trace && error.code() != Code::Ok && error.code() != Code::Cancelled)
            channel.hooks.trace("response", fmt::format("{} failed ({}): {}", method->name(),
                                                        code_name(error.code()), error.message()));
        const std::lock_guard lock(mutex);
        if (error.code() != Code::Ok && !method->server_streaming()) unread.clear();
        end = error;
        changed.notify_all();
    }
};

RawRpc::RawRpc(const Channel& channel, const std::string& method, const Message* request, int64_t timeout_ns)
    : state_(std::make_unique<State>()) {
    State& call = *state_;
    call.channel = channel;
    call.method = protobuf::DescriptorPool::generated_pool()->FindMethodByName(method);
    DROVER_ASSERT(call.method);
    if (timeout_ns > 0)
        call.context.set_deadline(std::chrono::system_clock::now() + std::chrono::nanoseconds(timeout_ns));
    call.context.set_initial_metadata_corked(request != nullptr);  // then only the write has a completion
    const std::string path = "/" + call.method->service()->full_name() + "/" + call.method->name();
    call.stream = grpc::GenericStub(channel.connection).PrepareCall(&call.context, path, &call.queue);
    call.stream->StartCall(&call);
    if (request) {
        call.trace("request", *request);
        const grpc::Slice bytes(request->SerializeAsString());
        call.stream->WriteLast(grpc::ByteBuffer(&bytes, 1), {}, &call);
    }
    call.reader = std::thread([&call] { call.run(); });
}

RawRpc::~RawRpc() {
    cancel();
    state_->reader.join();
}

bool RawRpc::answered() const {
    const std::lock_guard lock(state_->mutex);
    return state_->answered();
}

int64_t RawRpc::received() const {
    const std::lock_guard lock(state_->mutex);
    return state_->received;
}

std::optional<Error> RawRpc::end() const {
    const std::lock_guard lock(state_->mutex);
    return state_->end;
}

void RawRpc::cancel() {
    state_->context.TryCancel();
}

Result<std::unique_ptr<RawRpc::Message>> RawRpc::next_message() {
    State& call = *state_;
    const auto ready = [&call] { return call.answered(); };
    const auto& interrupted = call.channel.hooks.interrupted;
    std::unique_lock lock(call.mutex);
    if (!interrupted) call.changed.wait(lock, ready);
    while (!call.changed.wait_for(lock, kInterruptPoll, ready)) {
        lock.unlock();
        if (interrupted()) return Error(Code::Cancelled, "interrupted");
        lock.lock();
    }
    if (call.unread.empty()) return *call.end;
    auto message = std::move(call.unread.front());
    call.unread.pop_front();
    return message;
}

}  // namespace drover::sdk::testing
