// SPDX-License-Identifier: Apache-2.0
#include "cli/operator/debug_sources.h"

#include "agent/integrations/consul/options.h"
#include "agent/integrations/vault/options.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "cli/alloc/frames.h"
#include "cli/setup/provision.h"
#include "model/integration_env.h"
#include "proto/agent/config.pb.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr size_t kRecordingBytesMax = 64u << 20;
constexpr int64_t kEventsIdleNs = kSecond;

Error recording_too_large() {
    return make_error(Code::ResourceExhausted, "everything after the first {} MiB", kRecordingBytesMax >> 20);
}

// Returns a `consul` or `vault` block with the flags that both have.
template <class Block>
Block block_from_flags(const Invocation& in, const std::string& product, const std::string& address) {
    Block block;
    block.set_address(address);
    block.set_token(in.text(product + "-token"));
    block.set_ca_file(in.text(product + "-ca-cert"));
    block.set_cert_file(in.text(product + "-client-cert"));
    block.set_key_file(in.text(product + "-client-key"));
    return block;
}

Result<std::string> query_consul(const Invocation& in, const std::string& address, const std::string& path) {
    auto block = block_from_flags<agentconfig::Consul>(in, "consul", address);
    if (block.token().empty() && in.given("consul-token-file")) {
        DROVER_TRY(const auto token, read_file(in.text("consul-token-file")));
        block.set_token(std::string(trim(token)));
    }
    DROVER_TRY(auto options, agent::consul_options(block));
    if (in.given("consul-ca-path")) options.http.tls.ca_dir = in.text("consul-ca-path");
    const AdminApi consul(std::move(options), "Check -consul-http-addr and -consul-token.");
    DROVER_TRY(const auto response, consul.call("GET", path));
    return dump_json_or_throw(response);
}

Result<std::string> query_vault_health(const Invocation& in, const std::string& address) {
    auto block = block_from_flags<agentconfig::Vault>(in, "vault", address);
    block.set_ca_path(in.text("vault-ca-path"));
    DROVER_TRY(auto options, agent::vault_options(block));
    options.token = block.token();
    const AdminApi vault(std::move(options), "Check -vault-address.");
    DROVER_TRY(
        const auto response,
        vault.call("GET", "sys/health?standbyok=true&perfstandbyok=true&sealedcode=200&uninitcode=200"));
    return dump_json_or_throw(response);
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
            const auto batch = try_parse_json(line);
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
    const auto setting = [&](const char* flag, const char* variable) {
        return in.given(flag) ? in.text(flag) : model::cluster_variable(variable, "");
    };
    if (const auto address = setting("consul-http-addr", "CONSUL_HTTP_ADDR"); !address.empty())
        for (const std::string name : {"self", "members"})
            responses.emplace_back("consul/" + name, query_consul(in, address, "agent/" + name));
    if (const auto address = setting("vault-address", "VAULT_ADDR"); !address.empty())
        responses.emplace_back("vault/health", query_vault_health(in, address));
    return responses;
}

}  // namespace drover::cli
