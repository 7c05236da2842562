// SPDX-License-Identifier: Apache-2.0
#include "cloud/session.h"

#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <array>

#include "base/escape.h"
#include "base/strings.h"
#include "cloud/limits.h"

namespace drover::cloud {
namespace {

// Extracts the code and message from the error formats of AWS, Google, Azure and OAuth 2.0.
std::string api_message(const std::string& body) {
    if (body.size() > kErrorBodyBytesMax) return {};
    std::vector<std::string> parts;
    if (const auto json = parse_json(body)) {
        const Document& error = (*json)["error"];
        parts = {error.text, (*json)["error_description"].text, error["message"].text};
    } else if (const auto xml = parse_xml(body, "")) {
        for (const Document* error : {&*xml, &(*xml)["Error"], &(*xml)["Errors"]["Error"]})
            parts.insert(parts.end(), {(*error)["Code"].text, (*error)["Message"].text});
    }
    std::erase(parts, "");
    return visible(join(parts, ": ").substr(0, kErrorBytesMax));
}

}  // namespace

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

Error response_error(const http::Response& response) {
    const int status = response.status;
    const Code code = status == 404                    ? Code::NotFound
                      : status == 401 || status == 403 ? Code::PermissionDenied
                                                       : Code::Unavailable;
    const std::string message = api_message(response.body);
    return {code, fmt::format("bad response code: {}{}{}", status, message.empty() ? "" : ": ", message),
            status >= 500 || status == 429 ? Retry::Yes : Retry::No};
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

Session::Session(const Environment& environment, http::Canceller& canceller)
    : environment_(environment),
      canceller_(canceller),
      deadline_(mono_now() + kSessionNs),
      proxied_({.proxy = {.http = environment.get({"HTTP_PROXY", "http_proxy"}),
                          .https = environment.get({"HTTPS_PROXY", "https_proxy"}),
                          .no_proxy = environment.get({"NO_PROXY", "no_proxy"})}}) {}

int64_t Session::remaining_ns() const {
    return std::max<int64_t>(1, deadline_ - mono_now());
}

Result<std::string> Session::call(http::Request request) const {
    request.canceller = &canceller_;
    DROVER_TRY(auto response, proxied_.call(std::move(request), remaining_ns(), kResponseBytesMax));
    if (response.status != 200) return response_error(response);
    return std::move(response.body);
}

Result<Document> Session::call_json(http::Request request) const {
    DROVER_TRY(const std::string body, call(std::move(request)));
    return parse_json(body);
}

Result<std::string> Session::call_metadata(http::Request request) const {
    request.canceller = &canceller_;
    auto response =
        direct_.call(std::move(request), std::min(remaining_ns(), kMetadataNs), kCredentialsBytesMax);
    if (!response)
        return Error(cancelled() ? Code::Cancelled : Code::NotFound,
                     "metadata service: " + response.error().message(), response.error().retry());
    if (response->status != 200) return response_error(*response).context("metadata service");
    return std::move(response->body);
}

}  // namespace drover::cloud
