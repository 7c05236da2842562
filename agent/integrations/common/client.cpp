// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/client.h"

#include "base/log.h"
#include "base/strings.h"
#include "http/async.h"
#include "http/vault.h"

namespace drover::agent {
namespace {

constexpr size_t kErrorBytesMax = 500;

Error error_from(const IntegrationClient::Options& service, const http::Response& response) {
    const auto body = service.error_of ? service.error_of(response.body) : response.body;
    const auto message = valid_utf8(std::string(trim(body).substr(0, kErrorBytesMax)));
    return {classify_response(response),
            fmt::format("{} returned {}{}{}", service.name, response.status, message.empty() ? "" : ": ",
                        message),
            Retry::Yes};
}

// Recognizes the 404 of a load balancer or web server that has no route to the service. Vault and Consul send
// neither an HTML page nor Go's default text.
bool is_unrouted(const http::Response& response) {
    return response.status == 404 && (response.header("Content-Type").starts_with("text/html") ||
                                      trim(response.body) == "404 page not found");
}

void log_reachability(const IntegrationClient::Options& service, std::atomic<bool>& unreachable,
                      const Result<http::Response>& response) {
    if (response) {
        if (unreachable.exchange(false))
            log::info(service.component, fmt::format("{} is reachable again", service.name));
    } else if (response.error().code() != Code::Cancelled && !unreachable.exchange(true)) {
        log::warn(service.component, fmt::format("{} is unreachable; {}", service.name, service.outage_note),
                  {{"error", response.error().message()}});
    }
}

struct RedirectableCall {
    Strand strand;
    http::Client client;
    http::AsyncRequest request;
    std::string path;
    std::function<void(Result<http::Response>)> done;
    std::shared_ptr<const IntegrationClient::Options> options;
    int redirects = 0;
};

void send_to(const std::string& origin, const std::shared_ptr<RedirectableCall>& call) {
    call->request.request.url = origin + call->path;
    http::async_call(call->strand, call->client, call->request,
                     [origin, call](Result<http::Response> response) {
                         if (!response || !http::is_standby_redirect(*response))
                             return call->done(std::move(response));
                         auto next = http::redirect_origin(origin, *response, call->redirects++);
                         if (!next) return call->done(std::move(next).error().with_retry(Retry::Yes));
                         if (auto tcp = call->options->http; !std::exchange(tcp.unix_socket, "").empty())
                             call->client = http::Client(tcp);  // the socket leads only to the standby
                         send_to(*next, call);
                     });
}

}  // namespace

bool is_rejection(Code code) {
    return code == Code::InvalidArgument || code == Code::PermissionDenied || code == Code::Internal;
}

IntegrationClient::IntegrationClient(Options options)
    : options_(std::make_shared<const Options>(std::move(options))), client_(options_->http) {}

void IntegrationClient::call(const Strand& strand, Request request,
                             std::function<void(Result<http::Response>)> done) const {
    http::AsyncRequest outgoing{.request = {.method = std::move(request.method),
                                            .url = {},
                                            .headers = options_->headers,
                                            .body = std::move(request.body),
                                            .canceller = request.canceller.get()},
                                .timeout_ns = options_->timeout_ns + request.wait_ns};
    auto& headers = outgoing.request.headers;
    headers.insert(headers.end(), request.headers.begin(), request.headers.end());
    const auto& token = request.token.empty() && request.use_agent_token ? options_->token : request.token;
    if (!token.empty()) headers.emplace_back(options_->token_header, token);
    // The callback captures the canceller to keep it alive until the request has finished.
    auto finish = [done = std::move(done), service = options_, unreachable = unreachable_,
                   was_unreachable = unreachable_->load(),
                   canceller = request.canceller](Result<http::Response> response) {
        if (response && is_unrouted(*response))
            response =
                Error(Code::Unavailable,
                      fmt::format("a server other than {} returned 404: check the address and any load "
                                  "balancer in front of it",
                                  service->name),
                      Retry::Yes);
        // Update the outage state only if it has not changed since this request began. Otherwise the result
        // is outdated.
        if (*unreachable == was_unreachable) log_reachability(*service, *unreachable, response);
        if (response && response->status >= 300 && response->status != 404)
            response = error_from(*service, *response);
        done(std::move(response));
    };
    send_to(options_->url,
            std::make_shared<RedirectableCall>(RedirectableCall{
                strand, client_, std::move(outgoing), std::move(request.path), std::move(finish), options_}));
}

}  // namespace drover::agent
