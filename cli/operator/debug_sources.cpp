// SPDX-License-Identifier: Apache-2.0
#include "cli/operator/debug_sources.h"

#include <nlohmann/json.hpp>

#include "base/files.h"
#include "base/strings.h"
#include "cli/alloc/frames.h"
#include "http/client.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr size_t kRecordingBytesMax = 64u << 20;
constexpr int64_t kEventsIdleNs = kSecond;
constexpr int64_t kIntegrationTimeoutNs = 10 * kSecond;

Error recording_too_large() {
    return make_error(Code::ResourceExhausted, "everything after the first {} MiB", kRecordingBytesMax >> 20);
}

// The settings of Consul or Vault. A flag overrides its environment variable.
struct IntegrationSettings {
    const Invocation& in;
    std::string product;

    std::string variable(const std::string& name) const {
        const char* value = std::getenv((to_upper(product) + "_" + name).c_str());
        return value ? value : "";
    }
    std::string get(const std::string& flag, const std::string& name) const {
        return in.given(product + "-" + flag) ? in.text(product + "-" + flag) : variable(name);
    }
};

Result<std::string> query_integration(const IntegrationSettings& settings, std::string address,
                                      const std::string& path, const std::string& token) {
    http::ClientOptions options;
    options.tls.ca_file = settings.get("ca-cert", "CACERT");
    options.tls.ca_dir = settings.get("ca-path", "CAPATH");
    options.tls.cert_file = settings.get("client-cert", "CLIENT_CERT");
    options.tls.key_file = settings.get("client-key", "CLIENT_KEY");
    options.tls.server_name = settings.variable("TLS_SERVER_NAME");
    if (constexpr std::string_view kUnix = "unix://"; address.starts_with(kUnix))
        options.unix_socket = std::exchange(address, "http://localhost").substr(kUnix.size());
    const auto ssl = to_lower(settings.variable("HTTP_SSL"));
    const bool tls = settings.product == "vault" || ssl == "true" || ssl == "1";
    if (address.find("://") == std::string::npos) address.insert(0, tls ? "https://" : "http://");
    if (address.ends_with('/')) address.pop_back();
    http::Request request{.url = address + path};
    if (!token.empty()) request.headers.emplace_back("Authorization", "Bearer " + token);
    DROVER_TRY(auto response,
               http::Client(std::move(options)).call(std::move(request), kIntegrationTimeoutNs));
    if (response.status != 200)
        return make_error(Code::Unavailable, "Unexpected response code: {}", response.status);
    return std::move(response.body);
}

Result<std::string> debug_consul_token(const IntegrationSettings& consul) {
    const auto file = consul.get("token-file", "HTTP_TOKEN_FILE");
    if (file.empty() || consul.in.given("consul-token")) return consul.get("token", "HTTP_TOKEN");
    DROVER_TRY(const auto text, read_file(file));
    return std::string(trim(text));
}

}  // namespace

Recording record_log(api::ClientOptions options, const std::string& path, const api::QueryParams& query,
                     int64_t end) {
    auto client = api::Client::create(std::move(options));
    if (!client) return {"", client.error()};
    std::string text;
    FrameReader reader([&](const model::StreamFrame& frame) {  // heartbeats arrive every second
        text += frame.data();
        return mono_now() < end && text.size() < kRecordingBytesMax;
    });
    auto status = client->stream(path, query, [&](std::string_view bytes) { return reader.feed(bytes); });
    if (text.size() >= kRecordingBytesMax) status = recording_too_large();
    return {std::move(text), std::move(status)};
}

// An idle event stream is silent for too long to notice the deadline, so this uses a short read timeout and
// resumes.
Recording record_events(api::ClientOptions options, const std::vector<std::string>& topics, uint64_t index,
                        int64_t end) {
    options.read_timeout_ms = kEventsIdleNs / kMillisecond;
    auto client = api::Client::create(std::move(options));
    if (!client) return {"", client.error()};
    Recording events;
    do {
        api::QueryParams query = {{"namespace", "*"}, {"index", std::to_string(index)}};
        for (const auto& topic : topics) query.emplace_back("topic", topic);
        std::string received;
        const int64_t began = mono_now();
        const auto status = client->stream("/v1/event/stream", query, [&](std::string_view bytes) {
            received += bytes;
            return mono_now() < end && events.text.size() + received.size() < kRecordingBytesMax;
        });
        const bool full = events.text.size() + received.size() >= kRecordingBytesMax;
        for (const auto& line : split(received, '\n')) {
            const auto batch = nlohmann::json::parse(line, nullptr, false);
            if (!batch.contains("Index") || !batch["Index"].is_number_unsigned()) continue;
            index = batch["Index"].get<uint64_t>() + 1;
            events.text += line + "\n";
        }
        const bool failed = mono_now() < std::min(end, began + kEventsIdleNs);
        events.status = full ? Status(recording_too_large()) : failed || received.empty() ? status : Status();
        if (full || failed) break;
    } while (mono_now() < end);
    return events;
}

std::vector<std::pair<std::string, Result<std::string>>> query_consul_and_vault(const Invocation& in) {
    std::vector<std::pair<std::string, Result<std::string>>> responses;
    const IntegrationSettings consul{in, "consul"}, vault{in, "vault"};
    if (const auto address = consul.get("http-addr", "HTTP_ADDR"); !address.empty()) {
        const auto token = debug_consul_token(consul);
        for (const std::string name : {"self", "members"})
            responses.emplace_back(
                "consul/" + name,
                token ? query_integration(consul, address, "/v1/agent/" + name, *token) : token);
    }
    if (const auto address = vault.get("address", "ADDR"); !address.empty())
        responses.emplace_back(
            "vault/health",
            query_integration(
                vault, address,
                "/v1/sys/health?standbyok=true&perfstandbyok=true&sealedcode=200&uninitcode=200",
                vault.get("token", "TOKEN")));
    return responses;
}

}  // namespace drover::cli
