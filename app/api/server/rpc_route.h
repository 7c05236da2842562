// SPDX-License-Identifier: Apache-2.0
// Declares a route that makes one RPC, in place of a handler function:
//
//     {"GET", "/v1/job/**", rpc<JobGetRequest>("Job.Get").path("job_id").returns("job").or_404("no job")}
//
// The request is filled from the body, then from the path and parameters in the order of their declaration,
// and last by read_query() or read_write(), depending on whether it has a `query` or a `write` field. By
// default, the reply is the whole response as JSON. The reply to a read also has meta_headers().
#pragma once
#include <array>

#include "api/server/exchange.h"

namespace drover::api {

class RpcRoute {
    // Must precede its callers, or Clang 16 cannot evaluate them at compile time.
    template <class T>
    constexpr RpcRoute with(T RpcRoute::*member, T value) const {
        auto copy = *this;
        copy.*member = value;
        return copy;
    }

 public:
    using Message = google::protobuf::Message;
    using Prototype = const Message& (*)();

    constexpr RpcRoute(const char* method, Prototype request) : method_(method), request_(request) {}

    // Decodes the body, which is required, into the request.
    constexpr RpcRoute body() const { return with(&RpcRoute::reads_body_, true); }
    // Copies the path's next wildcard to a string field.
    constexpr RpcRoute path(const char* field) const { return with_input({nullptr, field}); }
    // Copies a query parameter to a string, int64 or bool field, by default the one with the same name.
    constexpr RpcRoute param(const char* name, const char* field = nullptr) const {
        return with_input({name, field ? field : name});
    }

    // Replies with one message field of the response. A repeated field becomes an array.
    constexpr RpcRoute returns(const char* field) const { return with(&RpcRoute::output_, field); }
    // Replies with 404 if that field, which must be singular, is unset.
    constexpr RpcRoute or_404(const char* text) const { return with(&RpcRoute::not_found_, text); }
    // Replies to a request that accepts kProtobufMediaType with the whole response in that encoding.
    constexpr RpcRoute offers_protobuf() const { return with(&RpcRoute::offers_protobuf_, true); }
    constexpr RpcRoute returns_nothing() const { return with(&RpcRoute::empty_reply_, true); }
    constexpr RpcRoute without_meta_headers() const { return with(&RpcRoute::meta_headers_, false); }
    // Replaces Exchange::fail() for the RPC's errors.
    constexpr RpcRoute on_error(ErrorHandler handler) const { return with(&RpcRoute::on_error_, handler); }

    // Checks the declaration against the schema and the route's pattern. A unit test does so for every route.
    Status validate(std::string_view pattern) const;
    // The declaration must be valid, and must outlive the RPC.
    void serve(const ExchangePtr& exchange) const;

 private:
    struct Input {
        const char* parameter = nullptr;  // null for a wildcard of the path
        const char* field = nullptr;
    };

    constexpr RpcRoute with_input(Input input) const {
        auto copy = *this;
        copy.inputs_.at(copy.input_count_++) = input;
        return copy;
    }

    bool read_inputs(const ExchangePtr& exchange, Message& request) const;
    void reply(const ExchangePtr& exchange, Message& response, bool is_read) const;

    const char* method_;
    Prototype request_;
    std::array<Input, 8> inputs_{};
    size_t input_count_ = 0;
    const char* output_ = nullptr;
    const char* not_found_ = nullptr;
    ErrorHandler on_error_ = nullptr;
    bool reads_body_ = false;
    bool empty_reply_ = false;
    bool offers_protobuf_ = false;
    bool meta_headers_ = true;
};

// Naming the request's type also makes the linker keep the descriptors of its .proto file.
template <class Req>
constexpr RpcRoute rpc(const char* method) {
    return {method, []() -> const RpcRoute::Message& { return Req::default_instance(); }};
}

}  // namespace drover::api
