// SPDX-License-Identifier: Apache-2.0
#include "cloud/session.h"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "cloud/limits.h"
#include "http/service_error.h"

namespace drover::cloud {

Environment Environment::of_process() {
    Environment out;
    for (char** entry = environ; *entry != nullptr; ++entry) {
        const std::string_view text = *entry;
        if (const size_t equals = text.find('='); equals != text.npos)
            out.variables.emplace(text.substr(0, equals), text.substr(equals + 1));
    }
    if (out.variables.contains("HOME")) return out;
    // systemd sets no HOME for a service without User=.
    passwd user{}, *found = nullptr;
    std::array<char, 4096> buffer{};
    if (::getpwuid_r(::geteuid(), &user, buffer.data(), buffer.size(), &found) == 0 && found != nullptr)
        out.variables["HOME"] = user.pw_dir;
    return out;
}

std::string Environment::get(std::initializer_list<std::string> names, const std::string& fallback) const {
    for (const std::string& name : names)
        if (const auto found = variables.find(name); found != variables.end() && !found->second.empty())
            return found->second;
    return fallback;
}

std::string Environment::url(std::initializer_list<std::string> names, const std::string& fallback,
                             const std::string& scheme) const {
    std::string text = get(names, fallback);
    while (text.ends_with('/')) text.pop_back();
    return text.empty() || text.find("://") != text.npos ? text : scheme + "://" + text;
}

http::ProxyOptions Environment::proxy() const {
    return {.http = get({"HTTP_PROXY", "http_proxy"}),
            .https = get({"HTTPS_PROXY", "https_proxy"}),
            .no_proxy = get({"NO_PROXY", "no_proxy"})};
}

std::string encode_parameters(Parameters parameters) {
    std::ranges::sort(parameters);
    std::vector<std::string> pairs;
    for (const auto& [name, value] : parameters)
        if (!value.empty())
            pairs.push_back(percent_encode(name, "-._~") + "=" + percent_encode(value, "-._~"));
    return join(pairs, "&");
}

http::Request form_request(const std::string& url, Parameters parameters) {
    return {.method = "POST",
            .url = url,
            .headers = {{"Content-Type", "application/x-www-form-urlencoded"}},
            .body = encode_parameters(std::move(parameters))};
}

Result<std::string> read_token_file(const std::string& path) {
    const auto text = read_file(path, kCredentialsBytesMax);
    if (!text) return Error(Code::FailedPrecondition, text.error().message());
    if (trim(*text).empty())
        return make_error(Code::FailedPrecondition, "{} is empty, expected a token", path);
    return std::string(trim(*text));
}

Status for_each_page(const std::function<Result<std::string>(const std::string&)>& read_page) {
    std::string token;
    for (int page = 0; page < kPagesMax; ++page) {
        DROVER_TRY(std::string next, read_page(token));
        if (next.empty()) return {};
        if (next == token) return make_error(Code::DataLoss, "the API returned the same page twice");
        token = std::move(next);
    }
    return make_error(Code::ResourceExhausted, "the list has more than {} pages", kPagesMax);
}

Session::Session(const Environment& environment, http::Canceller& canceller, http::RetryPolicy retry)
    : environment_(environment),
      canceller_(canceller),
      retry_(std::move(retry)),
      client_({.proxy = environment.proxy()}) {
    retry_.deadline = std::min(retry_.deadline, mono_now() + kSessionNs);
}

Session::Session(const Session& other, http::ClientOptions options)
    : environment_(other.environment_),
      canceller_(other.canceller_),
      retry_(other.retry_),
      client_(std::move(options)) {}

int64_t Session::remaining_ns() const {
    return std::max<int64_t>(1, retry_.deadline - mono_now());
}

Result<std::string> Session::call(http::Request request) const {
    request.canceller = &canceller_;
    request.redirects_max = kRedirectsMax;
    DROVER_TRY(auto response,
               http::call_service(client_, request, {.body_bytes_max = kResponseBytesMax, .retry = retry_}));
    if (response.status != 200) return http::service_error(request, response);
    return std::move(response.body);
}

Result<Document> Session::call_json(http::Request request) const {
    DROVER_TRY(const std::string body, call(std::move(request)));
    return parse_json(body);
}

}  // namespace drover::cloud
