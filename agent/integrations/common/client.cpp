// SPDX-License-Identifier: Apache-2.0
#include "agent/integrations/common/client.h"

#include "base/log.h"
#include "base/strings.h"
#include "http/async.h"

namespace drover::agent {
namespace {

constexpr size_t kSaidBytesMax = 500;

Error refusal(const IntegrationClient::Options& who, const http::Response& answer) {
    const auto said = who.error_of ? who.error_of(answer.body) : answer.body;
    const auto words = valid_utf8(std::string(trim(said).substr(0, kSaidBytesMax)));
    return {classify_response(answer),
            fmt::format("{} answers {}{}{}", who.name, answer.status, words.empty() ? "" : ": ", words),
            Retry::Yes};
}

void note(const IntegrationClient::Options& who, std::atomic<bool>& away,
          const Result<http::Response>& answer) {
    if (answer) {
        if (away.exchange(false)) log::info(who.component, fmt::format("{} answers again", who.name));
    } else if (answer.error().code() != Code::Cancelled && !away.exchange(true)) {
        log::warn(who.component, fmt::format("{} does not answer; {}", who.name, who.while_away),
                  {{"error", answer.error().message()}});
    }
}

struct RedirectableCall {
    Strand strand;
    http::Client client;
    http::AsyncRequest request;
    std::string path;
    std::function<void(Result<http::Response>)> done;
    int redirects = 0;
};

void send_to(const std::string& origin, const std::shared_ptr<RedirectableCall>& call) {
    call->request.request.url = origin + call->path;
    http::async_call(call->strand, call->client, call->request,
                     [origin, call](Result<http::Response> response) {
                         if (!response || !is_standby_redirect(*response))
                             return call->done(std::move(response));
                         auto next = redirect_origin(origin, *response, call->redirects++);
                         if (!next) return call->done(std::move(next).error().with_retry(Retry::Yes));
                         send_to(*next, call);
                     });
}

}  // namespace

bool is_refusal(Code code) {
    return code == Code::InvalidArgument || code == Code::PermissionDenied || code == Code::Internal;
}

IntegrationClient::IntegrationClient(Options options)
    : options_(std::make_shared<const Options>(std::move(options))), client_(options_->http) {}

void IntegrationClient::call(const Strand& strand, Request request,
                             std::function<void(Result<http::Response>)> done) const {
    http::AsyncRequest asked{.request = {.method = std::move(request.method),
                                         .url = {},
                                         .headers = options_->headers,
                                         .body = std::move(request.body),
                                         .canceller = request.canceller.get()},
                             .timeout_ns = options_->timeout_ns + request.wait_ns};
    auto& headers = asked.request.headers;
    headers.insert(headers.end(), request.headers.begin(), request.headers.end());
    if (const auto& token = request.token.empty() ? options_->token : request.token; !token.empty())
        headers.emplace_back(options_->token_header, token);
    // The canceller has to outlive the request.
    auto finish = [done = std::move(done), who = options_, away = away_, was_away = away_->load(),
                   canceller = request.canceller](Result<http::Response> answer) {
        // A request from before the last transition says nothing about the current state.
        if (*away == was_away) note(*who, *away, answer);
        if (answer && answer->status >= 300 && answer->status != 404) answer = refusal(*who, *answer);
        done(std::move(answer));
    };
    send_to(options_->url,
            std::make_shared<RedirectableCall>(RedirectableCall{strand, client_, std::move(asked),
                                                                std::move(request.path), std::move(finish)}));
}

}  // namespace drover::agent
