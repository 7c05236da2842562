// SPDX-License-Identifier: Apache-2.0
#include "api/client/request_failure.h"

#include "api/client/client.h"
#include "base/strings.h"

namespace drover::api {
namespace {

Code code_of_status(int status) {
    switch (status) {
        case 400:
            return Code::InvalidArgument;
        case 401:
            return Code::Unauthenticated;
        case 403:
            return Code::PermissionDenied;
        case 404:
            return Code::NotFound;
        case 409:
            return Code::Aborted;
        case 429:
            return Code::ResourceExhausted;
        case 501:
            return Code::Unimplemented;
        default:
            return Code::Internal;
    }
}

}  // namespace

std::string ErrorResponse::message() const {
    return fmt::format("Unexpected response code: {} ({})", status, body);
}

Error response_error(const HttpReply& reply) {
    return response_error(code_of_status(reply.status), reply);
}

Error response_error(Code code, const HttpReply& reply) {
    const ErrorResponse response{reply.status, valid_utf8(std::string(trim(reply.body))), reply.reason()};
    return Error(code, response.message()).with_detail(response);
}

ErrorReason request_reason(const Error& error) {
    const auto* response = error.detail<ErrorResponse>();
    return response ? response->reason : reason_of(error);
}

Error no_response_error(Error error, const std::string& address) {
    const auto* failure = error.detail<drover::http::Failure>();
    if (!failure) return error;
    NoResponse detail{address, *failure, error.message()};
    return std::move(error).with_detail(std::move(detail));
}

bool may_have_arrived(http::Cause cause) {
    switch (cause) {
        case http::Cause::Lookup:
        case http::Cause::Connect:
        case http::Cause::ProxyUnusable:
        case http::Cause::NoTls:
        case http::Cause::UntrustedCertificate:
        case http::Cause::ExpiredCertificate:
        case http::Cause::WrongName:
        case http::Cause::ClientCertificate:
            return false;
        default:
            return true;
    }
}

Error with_unknown_outcome(Error error) {
    auto text = fmt::format("{}\n{}", error.message(), kUnknownOutcome);
    return std::move(error).with_message(std::move(text));
}

}  // namespace drover::api
