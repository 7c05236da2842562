// SPDX-License-Identifier: Apache-2.0
#include "api/server/rpc_route.h"

#include <span>

#include "api/client/media_types.h"
#include "api/server/context.h"
#include "api/server/public_fields.h"
#include "base/strings.h"

namespace drover::api {
namespace {

using google::protobuf::FieldDescriptor;

bool has_message_field(const google::protobuf::Descriptor& owner, const char* name,
                       const google::protobuf::Descriptor* type) {
    const auto* field = owner.FindFieldByName(name);
    return field && !field->is_repeated() && field->message_type() == type;
}

const FieldDescriptor* declared_field(const google::protobuf::Message& message, const char* name) {
    const auto* field = message.GetDescriptor()->FindFieldByName(name);
    DROVER_ASSERT(field != nullptr);
    return field;
}

std::string encode_field(const google::protobuf::Message& message, const FieldDescriptor* field) {
    const auto& reflection = *message.GetReflection();
    if (!field->is_repeated()) return model::json::encode(reflection.GetMessage(message, field));
    const int count = reflection.FieldSize(message, field);
    std::vector<const google::protobuf::Message*> items(count);
    for (int i = 0; i < count; ++i) items[i] = &reflection.GetRepeatedMessage(message, field, i);
    return model::json::encode_list(items);
}

}  // namespace

Status RpcRoute::validate(std::string_view pattern) const {
    const auto invalid = [this](std::string_view what, std::string_view name) {
        return make_error(Code::InvalidArgument, "{}: invalid {} {}", method_, what, name);
    };
    const auto& method = ports::cluster_method(method_);
    const auto& request = *request_().GetDescriptor();
    const auto& response = *method.output_type();
    const bool is_read = has_message_field(request, "query", cluster::QueryOptions::descriptor());
    const bool is_write = has_message_field(request, "write", cluster::WriteOptions::descriptor());
    if (&request != method.input_type() || is_read == is_write) return invalid("request", request.name());
    if (is_read && meta_headers_ && !has_message_field(response, "meta", cluster::QueryMeta::descriptor()))
        return invalid("response", response.name());

    int wildcards = 0;
    for (const auto& part : split(pattern, '/')) wildcards += part.starts_with('*');
    for (const auto& input : std::span(inputs_.data(), input_count_)) {
        const auto* field = request.FindFieldByName(input.field);
        const bool valid =
            field && !field->is_repeated() &&
            (field->type() == FieldDescriptor::TYPE_STRING ||
             ((field->type() == FieldDescriptor::TYPE_BOOL || field->type() == FieldDescriptor::TYPE_INT64) &&
              input.parameter));
        if (!valid) return invalid("request field", input.field);
        if (!input.parameter) --wildcards;
    }
    if (wildcards != 0) return invalid("number of path fields for", pattern);

    if (!output_) return {};
    const auto* field = response.FindFieldByName(output_);
    if (!field || !field->message_type() || (not_found_ && field->is_repeated()))
        return invalid("response field", output_);
    return {};
}

bool RpcRoute::read_inputs(const ExchangePtr& exchange, Message& request) const {
    if (reads_body_ && !read_body(exchange, request)) return false;
    const auto& reflection = *request.GetReflection();
    size_t wildcard = 0;
    for (const auto& input : std::span(inputs_.data(), input_count_)) {
        const auto* field = declared_field(request, input.field);
        if (!input.parameter) {
            reflection.SetString(&request, field, exchange->args[wildcard++]);
        } else if (field->type() == FieldDescriptor::TYPE_STRING) {
            reflection.SetString(&request, field, exchange->request.param_or(input.parameter, ""));
        } else if (field->type() == FieldDescriptor::TYPE_INT64) {
            const auto text = exchange->request.param_or(input.parameter, "0");
            const auto number = parse_int(text);
            if (!number)
                return exchange->fail(400,
                                      fmt::format("{} is {:?}, expected an integer", input.parameter, text)),
                       false;
            reflection.SetInt64(&request, field, *number);
        } else {
            bool value = false;
            if (!read_flag(exchange, input.parameter, value)) return false;
            reflection.SetBool(&request, field, value);
        }
    }
    return true;
}

void RpcRoute::reply(const ExchangePtr& exchange, Message& response, bool is_read) const {
    if (empty_reply_) return exchange->reply_empty();
    const auto& reflection = *response.GetReflection();
    Headers headers;
    if (is_read && meta_headers_) {
        const auto& meta = reflection.GetMessage(response, declared_field(response, "meta"));
        headers = meta_headers(static_cast<const cluster::QueryMeta&>(meta));
    }
    if (offers_protobuf_) headers.emplace_back("Vary", "Accept");
    if (offers_protobuf_ && exchange->request.header("accept") == kProtobufMediaType) {
        keep_public_fields(response);
        return exchange->reply({.content_type = std::string(kProtobufMediaType),
                                .headers = std::move(headers),
                                .body = response.SerializeAsString()});
    }
    if (!output_) return exchange->reply_json(model::json::encode(response), std::move(headers));
    const auto* field = declared_field(response, output_);
    if (not_found_ && !reflection.HasField(response, field))
        return exchange->fail(404, not_found_, std::move(headers));
    exchange->reply_json(encode_field(response, field), std::move(headers));
}

void RpcRoute::serve(const ExchangePtr& exchange) const {
    std::shared_ptr<Message> request(request_().New());
    if (!read_inputs(exchange, *request)) return;
    const auto* query = request->GetDescriptor()->FindFieldByName("query");
    auto& options = *request->GetReflection()->MutableMessage(
        request.get(), query ? query : declared_field(*request, "write"));
    if (!query)
        read_write(exchange, static_cast<cluster::WriteOptions&>(options));
    else if (!read_query(exchange, static_cast<cluster::QueryOptions&>(options)))
        return;
    auto done = [this, exchange, is_read = query != nullptr](Result<std::unique_ptr<Message>> result) {
        if (result) return reply(exchange, **result, is_read);
        on_error_ ? on_error_(exchange, result.error()) : exchange->fail(result.error());
    };
    exchange->cluster().call(ports::cluster_method(method_), std::move(request), std::move(done),
                             exchange->cancel);
}

}  // namespace drover::api
