// SPDX-License-Identifier: Apache-2.0
#include "agent/link/node_credentials.h"

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "model/json/json.h"
#include "proto/cluster/node_identities.pb.h"

namespace drover::agent {
namespace {

constexpr uint64_t kTokenFileBytesMax = 16 << 10;
constexpr int64_t kRenewalRetryNs = 10 * kSecond;
constexpr int64_t kRenewalIntervalMaxNs = 12 * kHour;
constexpr auto kRenewalTimeout = std::chrono::seconds(60);

// Replaces invalid UTF-8, which would make the registration request unparsable.
std::string clean_token(const std::string& text) {
    return valid_utf8(std::string(trim(text)));
}

std::string read_token_file(const std::string& path) {
    const auto text = read_file(path, kTokenFileBytesMax);
    if (!text && text.error().code() != Code::NotFound)
        log::warn("client", "cannot read a token file", {{"error", text.error().message()}});
    return text ? clean_token(*text) : "";
}

// Decodes the claims of a JWT without verifying its signature. The servers verify it.
Result<model::Value> unverified_claims(const std::string& token) {
    const auto parts = split(token, '.');
    auto payload = parts.size() == 3 ? replace_all(replace_all(parts[1], "-", "+"), "_", "/") : "";
    payload.append((4 - payload.size() % 4) % 4, '=');
    auto claims = model::json::parse_value(base64_decode(payload).value_or(""));
    if (claims && claims->has_map_value()) return claims;
    return make_error(Code::FailedPrecondition,
                      "the node identity is not a JWT: run `drover node identity renew`");
}

// Returns half the token's lifetime. Uses only its claims, so clock skew does not matter.
int64_t renewal_interval_ns(model::Value claims) {
    auto& fields = *claims.mutable_map_value()->mutable_fields();
    const auto seconds = [&](const char* name) {
        return std::clamp<int64_t>(fields[name].int_value(), 0, UINT32_MAX);
    };
    return std::min((seconds("exp") - seconds("iat")) * kSecond / 2, kRenewalIntervalMaxNs);
}

}  // namespace

NodeCredentials::NodeCredentials(boost::asio::io_context& io, ports::ClusterPort& cluster, Identity node,
                                 const std::string& state_dir, const std::string& intro_token)
    : cluster_(cluster),
      node_(std::move(node)),
      intro_token_(clean_token(intro_token)),
      intro_path_(state_dir + "/intro_token.jwt"),
      identity_path_(state_dir + "/node_identity.jwt"),
      way_back_(std::make_shared<WayBack>(Strand(boost::asio::make_strand(io)))),
      identity_(read_token_file(identity_path_)) {}

NodeCredentials::~NodeCredentials() {
    way_back_->close();
}

void NodeCredentials::add_to(cluster::NodeRegisterRequest& request) const {
    request.set_intro_token(intro_token_.empty() ? read_token_file(intro_path_) : intro_token_);
    request.set_identity(identity());
}

void NodeCredentials::on_heartbeat(bool required) {
    {
        const std::lock_guard lock(mutex_);
        if ((!required && identity_.empty()) || mono_now() < renew_at_ns_) return;
        renew_at_ns_ = mono_now() + kRenewalRetryNs;
    }
    fetch([](const Status& renewed) {
        if (!renewed)
            log::warn("client", "cannot renew the node identity", {{"error", renewed.error().message()}});
    });
}

Status NodeCredentials::renew() {
    const auto promise = std::make_shared<std::promise<Status>>();
    auto future = promise->get_future();
    fetch([promise](Status renewed) { promise->set_value(std::move(renewed)); });
    if (future.wait_for(kRenewalTimeout) != std::future_status::ready)
        return make_error(Code::DeadlineExceeded, "no server renewed the node identity within {}s",
                          kRenewalTimeout.count());
    return future.get();
}

Result<std::string> NodeCredentials::claims_json() {
    if (identity().empty()) DROVER_CHECK(renew());
    DROVER_TRY(const auto claims, unverified_claims(identity()));
    return model::json::encode_value(claims);
}

void NodeCredentials::fetch(std::function<void(Status)> done) {
    cluster::NodeIdentityRequest request;
    request.set_node_id(node_.node_id);
    request.set_secret_id(node_.secret_id);
    ports::call<cluster::NodeTokenResponse>(
        cluster_, "NodeIdentities.Renew", std::move(request),
        [this, way = way_back_, done = std::move(done)](const Result<cluster::NodeTokenResponse>& response) {
            way->run([this, done, response] {
                done(response ? store(response->jwt()) : Status(response.error()));
            });
        });
}

Status NodeCredentials::store(const std::string& token) {
    DROVER_TRY(auto claims, unverified_claims(token));
    auto saved = write_file_durable(identity_path_, token);
    const std::lock_guard lock(mutex_);
    identity_ = token;
    if (saved) renew_at_ns_ = mono_now() + renewal_interval_ns(std::move(claims));
    return saved;
}

std::string NodeCredentials::identity() const {
    const std::lock_guard lock(mutex_);
    return identity_;
}

}  // namespace drover::agent
