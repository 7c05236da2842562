// SPDX-License-Identifier: Apache-2.0
// One call to a plugin, unary or streaming, that can be waited for, polled or cancelled.
#pragma once
#include <google/protobuf/message.h>

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/result.h"

namespace grpc {
class Channel;
}

namespace drover::sdk::testing {

struct CallHooks {
    // Receives "request" or "response" with the text of each message and error, on any thread.
    std::function<void(std::string_view direction, const std::string& text)> trace = {};
    // Called every few milliseconds during a wait. If it returns true, the wait fails with Cancelled.
    std::function<bool()> interrupted = {};
};

struct Channel {
    std::shared_ptr<grpc::Channel> connection;
    int64_t timeout_ns = 0;  // the default deadline of a call
    CallHooks hooks;
};

// Parses the responses itself, because gRPC ends a stream with an invalid message and gives no reason.
class RawRpc {
 public:
    using Message = google::protobuf::Message;

    // `method` is the full name, as in the .proto files. A null `request` leaves the client's stream open.
    // A `timeout_ns` of 0 means no deadline.
    RawRpc(const Channel& channel, const std::string& method, const Message* request, int64_t timeout_ns);
    virtual ~RawRpc();  // cancels the call

    bool answered() const;  // true if the next result is available
    int64_t received() const;
    // Returns why the call has ended, with Code::Ok for a normal end, or nullopt while it is open.
    std::optional<Error> end() const;
    void cancel();

 protected:
    // Waits for the next response. After the last one, returns end().
    Result<std::unique_ptr<Message>> next_message();

 private:
    struct State;
    std::unique_ptr<State> state_;
};

template <class T>
class Rpc : public RawRpc {
 public:
    using Convert = Result<T> (*)(const Message&);
    Rpc(const Channel& channel, const std::string& method, const Message& request, int64_t timeout_ns,
        Convert convert)
        : RawRpc(channel, method, &request, timeout_ns), convert_(convert) {}

    // Waits for the response, or for a stream's next one.
    Result<T> result() {
        DROVER_TRY(const auto message, next_message());
        return convert_(*message);
    }
    Result<std::vector<T>> results(size_t count) {
        std::vector<T> all;
        while (all.size() < count) {
            DROVER_TRY(all.emplace_back(), result());
        }
        return all;
    }

 private:
    Convert convert_;
};

}  // namespace drover::sdk::testing
