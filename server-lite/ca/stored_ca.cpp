// SPDX-License-Identifier: Apache-2.0
#include "server-lite/ca/stored_ca.h"

#include <algorithm>

#include "tls/cluster_ca.h"

namespace drover::server {
namespace {

constexpr int kAuthoritiesMax = 8;  // each adds a certificate to every TLS handshake

std::string ca_key_aad(const cmd::StoredCA& ca) {
    return "cluster CA " + ca.authorities(0).fingerprint();
}

bool is_trusted(const cluster::CertificateAuthority& authority, int64_t now) {
    return authority.retire_time() == 0 || now < authority.retire_time();
}

}  // namespace

bool descends_from(const cmd::StoredCA& ca, std::string_view fingerprint) {
    return std::ranges::any_of(ca.authorities(),
                               [&](const auto& one) { return one.fingerprint() == fingerprint; });
}

std::string trust_bundle(const cmd::StoredCA& ca, int64_t now) {
    std::string bundle;
    for (const auto& authority : ca.authorities())
        if (is_trusted(authority, now)) bundle += authority.certificate();
    return bundle;
}

Result<tls::Authority> decrypt_ca(const cmd::StoredCA& ca, const Keyring& keyring) {
    if (ca.authorities().empty()) return Error(Code::DataLoss, "the stored cluster CA has no certificate");
    DROVER_TRY(auto key, keyring.decrypt(ca.root_key_id(), ca.private_key(), ca_key_aad(ca))
                             .context("decrypt the cluster CA"));
    auto authority = tls::Authority::read(ca.authorities(0).certificate(), key);
    crypto::wipe(key);
    return authority;
}

Status encrypt_ca(cmd::StoredCA& ca, const tls::Authority& active, const Keyring& keyring,
                  const std::string& root_key_id) {
    auto pems = active.pems();
    auto ciphertext = keyring.encrypt(root_key_id, pems.key_pem, ca_key_aad(ca));
    crypto::wipe(pems.key_pem);
    if (!ciphertext) return std::move(ciphertext).error();
    ca.set_root_key_id(root_key_id);
    ca.set_private_key(std::move(*ciphertext));
    return {};
}

Result<cmd::StoredCA> first_ca(const tls::Authority& authority, int64_t certificate_ttl_ns, int64_t now) {
    DROVER_CHECK(tls::check_certificate_ttl(certificate_ttl_ns));
    auto pems = authority.pems();
    crypto::wipe(pems.key_pem);
    DROVER_TRY(const auto fingerprint, tls::fingerprint(pems.pem));
    DROVER_TRY(const auto parsed, tls::read_certificates(pems.pem));
    cmd::StoredCA ca;
    auto& active = *ca.add_authorities();
    active.set_fingerprint(fingerprint);
    active.set_certificate(pems.pem);
    active.set_certificate_ttl(certificate_ttl_ns);
    active.set_create_time(now);
    active.set_expiration_time(tls::certificate_info(parsed.front().get()).expires);
    if (active.expiration_time() <= now)
        return Error(Code::InvalidArgument, "the CA certificate has expired");
    return ca;
}

Result<cmd::StoredCA> rotated_ca(const cmd::StoredCA& ca, const Keyring& keyring, const tls::Authority& next,
                                 int64_t certificate_ttl_ns, int64_t now) {
    DROVER_TRY(const auto previous, decrypt_ca(ca, keyring));
    DROVER_TRY(auto rotated, first_ca(next, certificate_ttl_ns, now));
    DROVER_TRY(const auto cross, previous.cross_sign(next));
    rotated.set_modify_index(ca.modify_index());
    auto& all = *rotated.mutable_authorities();
    all.MergeFrom(ca.authorities());
    all[0].set_cross_certificate(cross);
    all[1].set_retire_time(now + all[1].certificate_ttl());
    if (all.size() <= kAuthoritiesMax) return rotated;
    if (const auto& oldest = *all.rbegin(); is_trusted(oldest, now))
        return make_error(Code::FailedPrecondition,
                          "the limit of {} CAs is reached: rotate again in {}, when the oldest has retired",
                          kAuthoritiesMax, format_duration((oldest.retire_time() - now) / kSecond * kSecond));
    all.RemoveLast();
    all.rbegin()->clear_cross_certificate();
    return rotated;
}

Result<std::string> issue_chain(const cmd::StoredCA& ca, const Keyring& keyring, std::string_view csr,
                                const std::vector<std::string>& names, int64_t now, tls::ValidFrom from) {
    DROVER_TRY(const auto active, decrypt_ca(ca, keyring));
    DROVER_TRY(auto chain, active.sign(csr, names, now, ca.authorities(0).certificate_ttl(), from));
    for (const auto& authority : ca.authorities()) chain += authority.cross_certificate();
    return chain;
}

}  // namespace drover::server
