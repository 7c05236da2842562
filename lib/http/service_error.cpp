// SPDX-License-Identifier: Apache-2.0
#include "http/service_error.h"

#include <algorithm>
#include <array>

#include "base/escape.h"
#include "base/json.h"
#include "base/strings.h"

namespace drover::http {
namespace {

constexpr size_t kErrorBodyBytesMax = 64U << 10U;  // larger bodies are not parsed
constexpr size_t kQuotedBytesMax = 500;
constexpr size_t kSecretBytesMin = 6;  // shorter values would match ordinary words
constexpr int64_t kErrorBodyNs = 5 * kSecond;

// Codes that are transient although their status is 400 or 403.
constexpr auto kTransientCodes = std::to_array<std::string_view>(
    {"BandwidthLimitExceeded", "EC2ThrottledException", "IDPCommunicationError", "PriorRequestNotComplete",
     "RequestLimitExceeded", "RequestThrottled", "RequestThrottledException", "RequestTimeout",
     "RequestTimeoutException", "SlowDown", "ThrottledException", "Throttling", "ThrottlingException",
     "TooManyRequestsException", "rateLimitExceeded", "temporarily_unavailable", "userRateLimitExceeded"});

// The codes and messages in a body, in the order in which they are quoted.
using BodyParts = std::vector<std::string>;

std::string xml_element_text(std::string_view xml, std::string_view name) {
    const std::string open = fmt::format("<{}>", name);
    const size_t start = xml.find(open);
    if (start == std::string_view::npos) return {};
    xml.remove_prefix(start + open.size());
    std::string text(xml.substr(0, xml.find('<')));
    constexpr auto kEntities = std::to_array<std::pair<std::string_view, std::string_view>>({{"&lt;", "<"},
                                                                                             {"&gt;", ">"},
                                                                                             {"&quot;", "\""},
                                                                                             {"&#34;", "\""},
                                                                                             {"&apos;", "'"},
                                                                                             {"&#39;", "'"},
                                                                                             {"&amp;", "&"}});
    for (const auto& [entity, character] : kEntities) text = replace_all(text, entity, character);
    return text;
}

BodyParts json_error_parts(const nlohmann::json& json) {
    BodyParts parts{text_at(json, "error"), text_at(json, "error_description"),  // OAuth 2.0
                    text_at(json, "error", "code")};                             // Azure
    if (const auto* details = member_at(json, "error", "errors");
        details != nullptr && details->is_array() && !details->empty())
        parts.push_back(text_at(details->front(), "reason"));  // Google
    parts.push_back(text_at(json, "error", "message"));
    for (const char* key : {"code", "Code", "message", "Message"}) parts.push_back(text_at(json, key));
    const auto* list = member_at(json, "errors");
    if (list == nullptr || !list->is_array()) return parts;
    for (const auto& error : *list) {
        if (error.is_string())  // Vault
            parts.emplace_back(trim(error.get<std::string>()));
        else  // registries
            parts.insert(parts.end(), {text_at(error, "code"), text_at(error, "message")});
    }
    return parts;
}

BodyParts error_parts(const Response& response) {
    const std::string_view body = trim(response.body);
    BodyParts parts;
    if (body.size() > kErrorBodyBytesMax) return parts;
    if (body.starts_with('{'))
        parts = json_error_parts(try_parse_json(body));
    else if (body.starts_with('<'))
        parts = {xml_element_text(body, "Code"), xml_element_text(body, "Message")};
    else if (body.size() <= kQuotedBytesMax && response.header("content-type").starts_with("text/plain"))
        parts.emplace_back(body);
    std::erase(parts, "");
    return parts;
}

bool names_secret(std::string_view name) {
    const std::string lower = to_lower(name);
    constexpr auto kWords =
        std::to_array<std::string_view>({"assertion", "auth", "cookie", "credential", "key", "password",
                                         "secret", "sig", "token", "verifier"});
    return lower == "code" ||
           std::ranges::any_of(kWords, [&](std::string_view word) { return lower.find(word) != lower.npos; });
}

// Adds the secret values of a query string or form, both encoded and decoded.
void add_parameter_secrets(std::string_view parameters, std::vector<std::string>& secrets) {
    for (const std::string& pair : split(parameters, '&')) {
        const size_t equals = pair.find('=');
        if (equals == std::string::npos || !names_secret(pair.substr(0, equals))) continue;
        secrets.push_back(pair.substr(equals + 1));
        if (auto decoded = percent_decode(secrets.back())) secrets.push_back(std::move(*decoded));
    }
}

// Some services and proxies repeat parts of the request in their errors.
std::string redact_secrets(std::string text, const Request& request) {
    std::vector<std::string> secrets;
    for (const auto& [name, value] : request.headers)
        if (names_secret(name)) secrets.push_back(value.substr(value.rfind(' ') + 1));
    if (const size_t query = request.url.find('?'); query != std::string::npos)
        add_parameter_secrets(std::string_view(request.url).substr(query + 1), secrets);
    if (find_header(request.headers, "content-type") == "application/x-www-form-urlencoded")
        add_parameter_secrets(request.body, secrets);
    for (const std::string& secret : secrets)
        if (secret.size() >= kSecretBytesMin) text = replace_all(text, secret, "[redacted]");
    return text;
}

bool is_transient_failure(int status, const BodyParts& parts) {
    if (status == 408 || status == 429 || (status >= 500 && status != 501 && status != 505)) return true;
    return (status == 400 || status == 403) &&
           std::ranges::find_first_of(parts, kTransientCodes) != parts.end();
}

Code code_for_status(int status) {
    if (status == 404 || status == 410) return Code::NotFound;
    return status == 401 || status == 403 ? Code::PermissionDenied : Code::Unavailable;
}

}  // namespace

Error service_error(const Request& request, const Response& response) {
    const BodyParts parts = error_parts(response);
    const bool transient = is_transient_failure(response.status, parts);
    std::string message = fmt::format("bad response code: {}", response.status);
    if (!parts.empty())
        message += ": " + visible(redact_secrets(join(parts, ": "), request).substr(0, kQuotedBytesMax));
    if (!response.proxy.empty())
        message +=
            fmt::format(" (through the proxy {}; to bypass it, add the host to no_proxy)", response.proxy);
    return Error(transient ? Code::Unavailable : code_for_status(response.status), message, Retry{transient})
        .with_detail(ServiceStatus{response.status});
}

Response read_error_response(Exchange& exchange) {
    return exchange.with_body(exchange.read_all(mono_now() + kErrorBodyNs, kErrorBodyBytesMax).value_or(""));
}

}  // namespace drover::http
