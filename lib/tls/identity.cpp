// SPDX-License-Identifier: Apache-2.0
#include "tls/identity.h"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/files.h"
#include "tls/certificate.h"
#include "tls/cluster_issuer.h"

namespace drover::tls {
namespace {

constexpr uint64_t kFileBytesMax = 4u << 20;  // a CA bundle can be large

Result<std::string> read_pem(std::string_view what, const std::string& path) {
    if (path.empty()) return make_error(Code::InvalidArgument, "{} is not set", what);
    return read_file(path, kFileBytesMax).context(what);
}

}  // namespace

struct Identity::Loaded {
    Pems pems;
    X509_STORE* trusted = X509_STORE_new();
    std::string authority;      // the CA's subject, for error messages
    int64_t client_issued = 0;  // 0 unless this is a client of the cluster CA
    const int64_t loaded_at = mono_now();

    Loaded() = default;
    Loaded(const Loaded&) = delete;
    Loaded& operator=(const Loaded&) = delete;
    ~Loaded() { X509_STORE_free(trusted); }

    static Result<std::shared_ptr<const Loaded>> from(const Files& files);
    // `files` names the origin of `given` in errors.
    static Result<std::shared_ptr<const Loaded>> parse(Pems given,
                                                       const Files& files = {"(in memory)", "(in memory)",
                                                                             "(in memory)"});
    Result<std::vector<std::string>> check(std::string_view chain) const;
    int64_t expiry_clock() const {
        if (client_issued <= 0) return unix_now();
        return client_issued + std::min(unix_now() - client_issued, mono_now() - loaded_at);
    }
};

Result<std::shared_ptr<const Identity::Loaded>> Identity::Loaded::from(const Files& files) {
    Pems given;
    DROVER_TRY(given.ca, read_pem("ca_file", files.ca));
    DROVER_TRY(given.certificate, read_pem("cert_file", files.certificate));
    DROVER_TRY(given.key, read_pem("key_file", files.key));
    return parse(std::move(given), files);
}

Result<std::shared_ptr<const Identity::Loaded>> Identity::Loaded::parse(Pems given, const Files& files) {
    auto read = std::make_shared<Loaded>();
    read->pems = std::move(given);
    DROVER_TRY(const auto authorities, read_certificates(read->pems.ca).context("ca_file " + files.ca));
    for (const auto& authority : authorities) X509_STORE_add_cert(read->trusted, authority.get());
    // Accept a configured intermediate CA as a trust anchor, without its root.
    X509_STORE_set_flags(read->trusted, X509_V_FLAG_PARTIAL_CHAIN);
    read->authority = visible(certificate_info(authorities.front().get()).subject);
    const auto place = "cert_file " + files.certificate;
    DROVER_TRY(const auto own, read_certificates(read->pems.certificate).context(place));
    DROVER_TRY(const auto key, read_key(read->pems.key).context("key_file " + files.key));
    if (X509_check_private_key(own.front().get(), key.get()) != 1) {
        ERR_clear_error();
        return make_error(Code::InvalidArgument, "key_file {} does not match the certificate in {}",
                          files.key, files.certificate);
    }
    if (const auto info = certificate_info(own.front().get());
        issued_by_cluster_ca(info) && info.common_name.starts_with("client."))
        read->client_issued = info.issued;
    // An agent must start with an outdated certificate of the cluster CA in order to renew it. Peers reject
    // it.
    if (!issued_by_cluster_ca(certificate_info(own.front().get())))
        DROVER_CHECK(read->check(read->pems.certificate).context(place));
    return std::shared_ptr<const Loaded>(std::move(read));
}

Result<std::vector<std::string>> Identity::Loaded::check(std::string_view chain) const {
    DROVER_TRY(const auto shown, read_certificates(chain));
    const auto info = certificate_info(shown.front().get());
    STACK_OF(X509)* others = sk_X509_new_null();
    for (size_t i = 1; i < shown.size(); ++i) sk_X509_push(others, shown[i].get());
    X509_STORE_CTX* context = X509_STORE_CTX_new();
    X509_STORE_CTX_init(context, trusted, shown.front().get(), others);
    int64_t now = expiry_clock();
    X509_STORE_CTX_set_app_data(context, &now);
    X509_STORE_CTX_set_verify_cb(context, [](int good, X509_STORE_CTX* store) -> int {
        return good || waive_early_expiry(store, *static_cast<int64_t*>(X509_STORE_CTX_get_app_data(store)));
    });
    std::string wrong;
    if (X509_verify_cert(context) != 1)
        wrong = describe(X509_STORE_CTX_get_error(context), X509_STORE_CTX_get_current_cert(context),
                         X509_STORE_CTX_get_error_depth(context));
    X509_STORE_CTX_free(context);
    sk_X509_free(others);
    ERR_clear_error();
    if (!wrong.empty())
        return make_error(Code::Unauthenticated,
                          "{} (serial number {}); expected a valid certificate issued by {}",
                          visible(info.common_name.empty() ? wrong : info.common_name + ": " + wrong),
                          info.serial, authority);
    auto names = info.names;
    names.push_back(info.common_name);
    return names;
}

Result<std::shared_ptr<Identity>> Identity::read(const Files& files) {
    DROVER_TRY(auto read, Loaded::from(files));
    return std::shared_ptr<Identity>(new Identity(std::move(read)));
}

Status Identity::reload(const Files& files) {
    DROVER_TRY(auto read, Loaded::from(files));
    const std::lock_guard lock(mutex_);
    loaded_.swap(read);
    return {};
}

Result<std::shared_ptr<Identity>> Identity::create(Pems pems) {
    DROVER_TRY(auto parsed, Loaded::parse(std::move(pems)));
    return std::shared_ptr<Identity>(new Identity(std::move(parsed)));
}

Status Identity::replace(Pems pems) {
    DROVER_TRY(auto parsed, Loaded::parse(std::move(pems)));
    const std::lock_guard lock(mutex_);
    loaded_.swap(parsed);
    return {};
}

std::shared_ptr<const Identity::Loaded> Identity::current() const {
    const std::lock_guard lock(mutex_);
    return loaded_;
}

std::shared_ptr<const Identity::Pems> Identity::pems() const {
    auto read = current();
    return {read, &read->pems};
}

Result<std::vector<std::string>> Identity::check(std::string_view chain) const {
    return current()->check(chain);
}

int64_t Identity::expiry_clock() const {
    return current()->expiry_clock();
}

}  // namespace drover::tls
