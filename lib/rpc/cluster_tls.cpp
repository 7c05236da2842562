// SPDX-License-Identifier: Apache-2.0
#include "rpc/cluster_tls.h"

#include <grpc/grpc.h>
#include <grpc/grpc_security.h>
#include <grpcpp/channel.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server_context.h>
#include <openssl/ssl.h>

#include <cstdlib>

#include "base/clock.h"
#include "base/error_reason.h"
#include "base/log.h"
#include "base/strings.h"
#include "proto/agent/config.pb.h"
#include "rpc/grpc_channel.h"
#include "tls/cluster_issuer.h"
#include "tls/identity.h"
#include "tls/machine_name.h"
#include "tls/protocol.h"

const char* grpc_get_ssl_cipher_suites();  // defined by gRPC, but not in its public headers

namespace drover::ports {
namespace {

using Names = std::vector<std::string>;

// Properties that cache a client's verification result in gRPC's auth context. `kName` is set once for each
// name in an accepted certificate. `kRefused` holds the error for a rejected one.
constexpr const char* kName = "drover-name";
constexpr const char* kRefused = "drover-refused";
// The expiry of a certificate from the cluster CA, in Unix nanoseconds. It is checked for each RPC. Agents
// open new connections when they renew.
constexpr const char* kExpires = "drover-expires";
constexpr const char* kMachine = "drover-machine";
constexpr size_t kWarnedMax = 1000;
constexpr int kHandshakeMs = 2000;
// gRPC's prefix for an error from Verifier.
constexpr std::string_view kVerifierErrorPrefix =
    "Custom verification check failed with error: UNAUTHENTICATED: ";

bool has(const Names& names, const std::string& name) {
    return std::find(names.begin(), names.end(), name) != names.end();
}

std::string role(std::string_view what, std::string_view region) {
    return fmt::format("{}.{}.nomad", what, region);
}

std::string shown(Names names) {
    std::sort(names.begin(), names.end());
    names.erase(std::unique(names.begin(), names.end()), names.end());
    std::erase(names, "");
    return names.empty() ? "nobody" : join(names, ", ");
}

// Verifies server certificates in place of gRPC's own check, whose errors do not say why a certificate was
// rejected. gRPC has already checked that the server holds the certificate's private key.
class Verifier final : public grpc::experimental::ExternalCertificateVerifier {
 public:
    Verifier(std::shared_ptr<const tls::Identity> identity, std::string name, std::string own_region,
             ClusterTls::Check check)
        : identity_(std::move(identity)),
          name_(std::move(name)),
          own_region_(std::move(own_region)),
          check_(std::move(check)) {}

    bool Verify(grpc::experimental::TlsCustomVerificationCheckRequest* request,
                std::function<void(grpc::Status)>, grpc::Status* status) override {
        const auto own = request->peer_cert(), chain = request->peer_cert_full_chain();
        const auto& pem = chain.empty() ? own : chain;
        auto names = identity_->check({pem.data(), pem.size()});
        std::string wrong;
        if (!names)
            wrong = names.error().message();
        else if (!name_.empty() && !has(*names, name_))
            wrong = fmt::format("the certificate is for {}; expected {}", shown(*names), name_);
        else if (const auto accepted = check_(peer_certificate({own.data(), own.size()}, *names)); !accepted)
            wrong = accepted.error().message();
        if (!wrong.empty()) *status = {grpc::StatusCode::UNAUTHENTICATED, wrong};
        return true;
    }
    void Cancel(grpc::experimental::TlsCustomVerificationCheckRequest*) override {}

 private:
    PeerCertificate peer_certificate(std::string_view pem, const Names& names) const {
        const auto leaf = tls::read_certificates(pem);
        return {tls::find_machine_name(names),
                leaf && has(names, role("server", own_region_)) &&
                    tls::issued_by_cluster_ca(tls::certificate_info(leaf->front().get()))};
    }

    const std::shared_ptr<const tls::Identity> identity_;
    const std::string name_;  // the name that the server's certificate must have; empty accepts any name
    const std::string own_region_;
    const ClusterTls::Check check_;
};

// Server credentials with a reloadable certificate, which only gRPC's C API offers. The TLS handshake only
// checks that the client holds its private key. The client's certificate is verified later, at the
// connection's first RPC, so that a rejected client receives the reason as an RPC error.
class Credentials final : public grpc::ServerCredentials {
 public:
    explicit Credentials(std::shared_ptr<const tls::Identity> identity)
        : state_(new State{std::move(identity), {}, nullptr}),
          credentials_(grpc_ssl_server_credentials_create_with_options(
              grpc_ssl_server_credentials_create_options_using_config_fetcher(
                  GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_BUT_DONT_VERIFY, fetch, state_))) {
        grpc_server_credentials_set_auth_metadata_processor(
            credentials_, {authenticate, [](void* state) { delete static_cast<State*>(state); }, state_});
    }
    ~Credentials() override { grpc_server_credentials_release(credentials_); }

 private:
    struct State {
        const std::shared_ptr<const tls::Identity> identity;
        std::mutex mutex;
        std::shared_ptr<const tls::Identity::Pems> given;
    };

    void SetAuthMetadataProcessor(const std::shared_ptr<grpc::AuthMetadataProcessor>&) override {}
    int AddPortToServer(const std::string& address, grpc_server* server) override {
        return grpc_server_add_http2_port(server, address.c_str(), credentials_);
    }

    // gRPC calls this for each new connection. It supplies the current certificates if they have changed
    // since the last call.
    static grpc_ssl_certificate_config_reload_status fetch(void* pointer,
                                                           grpc_ssl_server_certificate_config** config) {
        auto& state = *static_cast<State*>(pointer);
        const auto pems = state.identity->pems();
        const std::lock_guard lock(state.mutex);
        if (pems == state.given) return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;
        const grpc_ssl_pem_key_cert_pair own{pems->key.c_str(), pems->certificate.c_str()};
        *config = grpc_ssl_server_certificate_config_create(pems->ca.c_str(), &own, 1);
        state.given = pems;
        return GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW;
    }

    static bool known(const grpc_auth_context* context, const char* property) {
        auto found = grpc_auth_context_find_properties_by_name(context, property);
        return grpc_auth_property_iterator_next(&found) != nullptr;
    }

    static void record_expiry(grpc_auth_context* context, const std::string& chain) {
        const auto certificates = tls::read_certificates(chain);
        if (!certificates) return;
        if (const auto info = tls::certificate_info(certificates->front().get());
            tls::issued_by_cluster_ca(info))
            grpc_auth_context_add_cstring_property(context, kExpires, std::to_string(info.expires).c_str());
    }

    // gRPC calls this for each RPC. On a connection's first RPC, it verifies the client's certificate and
    // caches the result in `context`.
    static void authenticate(void* pointer, grpc_auth_context* context, const grpc_metadata*, size_t,
                             grpc_process_auth_metadata_done_cb done, void* data) {
        if (!known(context, kName) && !known(context, kRefused)) {
            std::string chain;
            for (const char* property :
                 {GRPC_X509_PEM_CERT_PROPERTY_NAME, GRPC_X509_PEM_CERT_CHAIN_PROPERTY_NAME}) {
                auto found = grpc_auth_context_find_properties_by_name(context, property);
                if (const auto* pem = grpc_auth_property_iterator_next(&found))
                    chain.append(pem->value, pem->value_length);
            }
            record_expiry(context, chain);
            const auto names = static_cast<State*>(pointer)->identity->check(chain);
            if (names)
                grpc_auth_context_add_cstring_property(context, kMachine,
                                                       tls::find_machine_name(*names).c_str());
            if (names)
                for (const auto& name : *names)
                    grpc_auth_context_add_property(context, kName, name.data(), name.size());
            else
                grpc_auth_context_add_cstring_property(context, kRefused, names.error().message().c_str());
        }
        done(data, nullptr, 0, nullptr, 0, GRPC_STATUS_OK, nullptr);
    }

    State* const state_;  // owned by credentials_, which can outlive this object in a gRPC server
    grpc_server_credentials* const credentials_;
};

// Sets gRPC's cipher list for the whole process. gRPC reads the list once, from an environment variable,
// which is then unset so that child processes do not inherit it.
//
// gRPC has no option to disable TLS 1.2. To require TLS 1.3, the only TLS 1.2 cipher on the list is one that
// needs a pre-shared key. No such key exists, so every TLS 1.2 handshake fails.
void choose_ciphers(const tls::Protocol& protocol) {
    constexpr const char* kVariable = "GRPC_SSL_CIPHER_SUITES";
    const bool newest_only = protocol.min_version > TLS1_2_VERSION;
    if (!newest_only && protocol.ciphers.empty()) return;
    ::setenv(kVariable, newest_only ? "PSK-AES256-GCM-SHA384" : protocol.ciphers.c_str(), 1);
    grpc_get_ssl_cipher_suites();
    ::unsetenv(kVariable);
}

// Extracts the host from a gRPC peer string such as "ipv4:10.0.0.1:53124" or "ipv6:%5B::1%5D:53124".
std::string host_of(const std::string& peer) {
    const auto begin = peer.find(':') + 1;
    return replace_all(replace_all(peer.substr(begin, peer.rfind(':') - begin), "%5B", ""), "%5D", "");
}

}  // namespace

Result<std::shared_ptr<ClusterTls>> ClusterTls::create(const agentconfig::AgentConfig& config) {
    auto made = std::make_shared<ClusterTls>();
    const auto& tls = config.tls();
    made->region_ = config.region();
    made->enabled_ = tls.rpc();
    made->upgrade_ = tls.rpc_upgrade_mode();
    made->checks_names_ = tls.verify_server_hostname();
    if (!tls.rpc() && !tls.rpc_upgrade_mode() && !tls.http()) return made;
    DROVER_TRY(made->identity_,
               tls::Identity::read({tls.ca_file(), tls.cert_file(), tls.key_file()}).context("tls"));
    DROVER_TRY(const auto protocol,
               tls::protocol_of(tls.tls_min_version(), tls.tls_cipher_suites()).context("tls"));
    if (tls.rpc() || tls.rpc_upgrade_mode()) choose_ciphers(protocol);
    return made;
}

Status ClusterTls::reload(const agentconfig::Tls& config) {
    if (!identity_) return {};
    DROVER_CHECK(identity_->reload({config.ca_file(), config.cert_file(), config.key_file()}).context("tls"));
    const std::lock_guard lock(mutex_);
    ++generation_;
    return {};
}

Status ClusterTls::replace(std::string ca, std::string certificate, std::string key) {
    if (!identity_) return {};
    DROVER_CHECK(identity_->replace({std::move(ca), std::move(certificate), std::move(key)}));
    const std::lock_guard lock(mutex_);
    ++generation_;
    return {};
}

uint64_t ClusterTls::generation() const {
    const std::lock_guard lock(mutex_);
    return generation_;
}

Names ClusterTls::agent_names(const std::string& region) const {
    if (!checks_names_) return {};
    const auto& where = region.empty() ? region_ : region;
    return {role("server", where), role("client", where)};
}

std::string ClusterTls::machine_name() const {
    if (!identity_) return "";
    const std::lock_guard lock(mutex_);
    if (std::exchange(machine_name_generation_, generation_) != generation_)
        machine_name_ = tls::machine_name_in(identity_->pems()->certificate);
    return machine_name_;
}

void ClusterTls::set_check(Check condition) {
    const std::unique_lock lock(check_->mutex);
    check_->condition = std::move(condition);
}

Status ClusterTls::SharedCheck::run(const PeerCertificate& peer) {
    if (peer.machine_name.empty() && !peer.local_server) return {};
    const std::shared_lock lock(mutex);
    return condition ? condition(peer) : Status();
}

std::shared_ptr<grpc::Channel> ClusterTls::connect(const std::string& address, const std::string& region,
                                                   const grpc::ChannelArguments& arguments) const {
    if (!enabled_) return grpc::CreateCustomChannel(address, grpc::InsecureChannelCredentials(), arguments);
    using namespace grpc::experimental;
    const auto name = role("server", region);
    const auto pems = identity_->pems();
    TlsChannelCredentialsOptions options;
    options.set_certificate_provider(std::make_shared<StaticDataCertificateProvider>(
        pems->ca, std::vector<IdentityKeyCertPair>{{pems->key, pems->certificate}}));
    options.watch_root_certs();
    options.watch_identity_key_cert_pairs();
    options.set_verify_server_certs(false);  // Verifier does this instead
    options.set_check_call_host(false);
    options.set_certificate_verifier(ExternalCertificateVerifier::Create<Verifier>(
        identity_, checks_names_ ? name : "", region_,
        [shared = check_](const PeerCertificate& peer) { return shared->run(peer); }));
    auto named = arguments;
    named.SetSslTargetNameOverride(name);
    // gRPC also uses the minimum backoff as its minimum connect timeout, so allow time for a TLS handshake.
    named.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS, kHandshakeMs);
    return grpc::CreateCustomChannel(address, TlsCredentials(options), named);
}

std::optional<std::string> ClusterTls::refusal(const grpc::Status& status) {
    const auto text = status.error_message();
    if (status.error_code() == grpc::StatusCode::UNAUTHENTICATED) return "it refuses this agent: " + text;
    if (const auto at = text.find(kVerifierErrorPrefix); at != text.npos)
        return text.substr(at + kVerifierErrorPrefix.size());
    if (text.find("Tls handshake failed") != text.npos)
        return fmt::format("TLS handshake failed (is tls.rpc true there too?): {}", text);
    return {};
}

std::shared_ptr<grpc::ServerCredentials> ClusterTls::credentials() const {
    if (!enabled_ && !upgrade_) return nullptr;
    return std::make_shared<Credentials>(identity_);
}

grpc::Status ClusterTls::admit(const grpc::ServerContextBase& call, AllowedPeers allowed) const {
    const auto authenticated = authenticate(call, allowed);
    if (authenticated) return grpc::Status::OK;
    warn("server.rpc", "rejected an RPC peer", host_of(call.peer()), authenticated.error().message());
    return wire_status(with_reason(Error(Code::Unauthenticated, authenticated.error().message()),
                                   reason_of(authenticated.error())));
}

PeerCertificate ClusterTls::certificate_of(const grpc::ServerContextBase& call) const {
    PeerCertificate peer;
    if (!identity_) return peer;
    const auto context = call.auth_context();
    for (const auto& name : context->FindPropertyValues(kMachine))
        peer.machine_name.assign(name.data(), name.size());
    if (context->FindPropertyValues(kExpires).empty()) return peer;
    const auto server = role("server", region_);
    for (const auto& name : context->FindPropertyValues(kName))
        if (name == server) peer.local_server = true;
    return peer;
}

std::string ClusterTls::address_of(const grpc::ServerContextBase& call) {
    const auto peer = call.peer();
    return host_of(peer) + ":" + peer.substr(peer.rfind(':') + 1);
}

Status ClusterTls::authenticate(const grpc::ServerContextBase& call, AllowedPeers allowed) const {
    const auto context = call.auth_context();
    const auto refuse = [](std::string why) { return Error(Code::Unauthenticated, std::move(why)); };
    for (const auto& why : context->FindPropertyValues(kRefused)) return refuse({why.data(), why.size()});
    for (const auto& text : context->FindPropertyValues(kExpires))
        if (const auto expires = parse_int({text.data(), text.size()}).value_or(0); unix_now() > expires)
            return refuse("the certificate of this connection expired on " + format_rfc3339(expires));
    Names names;
    for (const auto& name : context->FindPropertyValues(kName)) names.emplace_back(name.data(), name.size());
    if (names.empty() && accepts_plaintext()) return {};
    if (names.empty()) return refuse("the call was made without TLS, which this server requires (tls.rpc)");
    DROVER_CHECK(check(certificate_of(call)));
    const auto server = role("server", region_), client = role("client", region_);
    if (!checks_names_ || has(names, server)) return {};
    if (allowed == AllowedPeers::Servers)
        return refuse(fmt::format("the certificate is for {}; expected {}", shown(names), server));
    // Also accept servers of other regions, because they forward requests to this region.
    const bool elsewhere = std::any_of(names.begin(), names.end(), [](const std::string& name) {
        return starts_with(name, "server.") && ends_with(name, ".nomad");
    });
    if (elsewhere) return {};
    if (allowed == AllowedPeers::Federation)
        return refuse(fmt::format("the certificate is for {}; expected a server certificate", shown(names)));
    if (has(names, client)) return {};
    return refuse(fmt::format("the certificate is for {}; expected {} or {}", shown(names), client, server));
}

void ClusterTls::warn(std::string_view component, std::string_view message, const std::string& address,
                      const std::string& why) const {
    {
        const std::lock_guard lock(mutex_);
        if (warned_.size() >= kWarnedMax) warned_.clear();
        auto& last = warned_[address + " " + why];
        if (last != 0 && mono_now() - last < kMinute) return;
        last = mono_now();
    }
    log::warn(component, message, {{"address", address}, {"reason", why}});
}

}  // namespace drover::ports
