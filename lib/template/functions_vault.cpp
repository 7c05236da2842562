// SPDX-License-Identifier: Apache-2.0
// Template functions for Vault secrets and certificates.
#include <fmt/format.h>

#include "base/strings.h"
#include "template/functions.h"
#include "template/print.h"
#include "template/records.h"
#include "template/text.h"

namespace drover::templates {
namespace {

constexpr std::string_view kAuthNames[] = {"ClientToken", "Accessor",      "Policies",
                                           "Metadata",    "LeaseDuration", "Renewable"};
constexpr Type kAuth{
    .kind = Kind::Struct, .name = "*dependency.SecretAuth", .fields = kAuthNames, .pointer = true};
constexpr Field kAuthFields[] = {{"client_token", &kText},  {"accessor", &kText},
                                 {"policies", &kTextList},  {"metadata", &kTextMap},
                                 {"lease_duration", &kInt}, {"renewable", &kBool}};

constexpr std::string_view kWrapNames[] = {"Token", "TTL", "CreationTime", "WrappedAccessor"};
constexpr Type kWrap{
    .kind = Kind::Struct, .name = "*dependency.SecretWrapInfo", .fields = kWrapNames, .pointer = true};
constexpr Field kWrapFields[] = {
    {"token", &kText}, {"ttl", &kInt}, {"creation_time", &kText}, {"wrapped_accessor", &kText}};

constexpr std::string_view kSecretNames[] = {"RequestID", "LeaseID",  "LeaseDuration", "Renewable",
                                             "Data",      "Warnings", "Auth",          "WrapInfo"};
constexpr Type kSecret{
    .kind = Kind::Struct, .name = "*dependency.Secret", .fields = kSecretNames, .pointer = true};
constexpr Field kSecretFields[] = {{"request_id", &kText}, {"lease_id", &kText}, {"lease_duration", &kInt},
                                   {"renewable", &kBool},  {"data", &kAnyMap},   {"warnings", &kTextList}};

// Builds a Vault request from a template function's arguments: a path, then optional "key=value" strings. The
// request is a write if there are such strings, and a read otherwise.
Dependency vault_dependency(const Call& c, Dependency::Kind kind) {
    Dependency dependency{.kind = kind, .name = trim_any(trim_space(c.text(0)), "/", Ends::Both)};
    for (const auto& pair : c.from(1)) {
        if (pair.text().empty()) continue;
        const auto equals = pair.text().find('=');
        if (equals == std::string::npos)
            throw Failure{fmt::format("not k=v pair {}", go_quoted(pair.text()))};
        dependency.parameters.push_back(trim_space(pair.text().substr(0, equals)) + "=" +
                                        trim_space(pair.text().substr(equals + 1)));
    }
    if (kind == Dependency::Kind::VaultSecret && dependency.parameters.empty() && !c.from(1).empty())
        dependency.parameters.emplace_back();  // `secret PATH ""` is a write without values
    return dependency;
}

std::string read_label(const std::string& path) {
    const auto query = path.find('?');
    std::string version;
    if (query != std::string::npos)
        for (const auto& parameter : split_text(path.substr(query + 1), "&"))
            if (starts_with(parameter, "version=")) version = ".v" + parameter.substr(8);
    return fmt::format("vault.read({}{})", path.substr(0, query), version);
}

// Returns the name of a Vault write for use in messages. The written values may be secret, so it contains
// only a short hash of them.
std::string write_label(const Dependency& dependency) {
    std::map<std::string, std::string> data;
    for (const auto& pair : dependency.parameters) {
        if (pair.empty()) continue;
        const auto equals = pair.find('=');
        data[pair.substr(0, equals)] = pair.substr(equals + 1);
    }
    std::string all;
    for (const auto& [key, value] : data) all += key + "=" + go_quoted(value);
    return fmt::format("vault.write({} -> {})", dependency.name, hex_digest("sha1", all).substr(0, 8));
}

Value secret(Call& c) {
    const auto dependency = vault_dependency(c, Dependency::Kind::VaultSecret);
    if (dependency.name.empty())
        throw Failure{fmt::format("vault.read: invalid format: {}", go_quoted(dependency.name))};
    const auto label = dependency.parameters.empty() ? read_label(dependency.name) : write_label(dependency);
    const auto json = fetch_json(c, dependency, label, Wait::UntilExists);
    if (!json) return {};
    auto fields = record(*json, {kSecret, kSecretFields}).items();
    const auto *auth = at_path(*json, "auth"), *wrap = at_path(*json, "wrap_info");
    fields.push_back(auth && !auth->is_nil() ? record(*auth, {kAuth, kAuthFields}) : Value::nil(kAuth));
    fields.push_back(wrap && !wrap->is_nil() ? record(*wrap, {kWrap, kWrapFields}) : Value::nil(kWrap));
    return {std::move(fields), kSecret};
}

Value secrets(Call& c) {
    if (c.text(0).empty()) return Value::nil(kTextList);
    const auto dependency = vault_dependency(c, Dependency::Kind::VaultSecrets);
    const auto json =
        fetch_json(c, dependency, fmt::format("vault.list({})", dependency.name), Wait::UntilFetched);
    const auto* keys = json ? at_path(*json, "data.keys") : nullptr;
    if (!keys) return Value::nil(kTextList);
    auto names = typed(keys, kTextList).items();
    std::sort(names.begin(), names.end(), KeyOrder());
    return {std::move(names), kTextList};
}

constexpr std::string_view kCertificateNames[] = {"Cert", "Key", "CA", "CAChain", "Data"};
constexpr Type kCertificate{
    .kind = Kind::Struct, .name = "dependency.PemEncoded", .fields = kCertificateNames};
constexpr Field kCertificateFields[] = {{"data.certificate", &kText},
                                        {"data.private_key", &kText},
                                        {"data.issuing_ca", &kText},
                                        {"data.ca_chain", &kTextList}};

// Adds the trailing newline that Vault omits.
Value with_line_end(const Value& pem) {
    return pem.text().empty() || ends_with(pem.text(), "\n") ? pem : Value(pem.text() + "\n");
}

Value certificate(Call& c) {
    const auto dependency = vault_dependency(c, Dependency::Kind::VaultCertificate);
    const auto json =
        fetch_json(c, dependency, fmt::format("vault.pki({})", dependency.name), Wait::UntilExists);
    if (!json) return {};
    auto fields = record(*json, {kCertificate, kCertificateFields}).items();
    List chain;
    for (const auto& pem : fields[3].items()) chain.push_back(with_line_end(pem));
    if (chain.empty() && !fields[2].text().empty()) chain.push_back(with_line_end(fields[2]));
    for (size_t i = 0; i < 3; ++i) fields[i] = with_line_end(fields[i]);
    fields[3] = Value(std::move(chain), kTextList);
    // Nest a copy as the field Data, so that templates can write .Data.Cert, as with the `secret` function.
    fields.push_back(Value(fields, kCertificate));
    return {std::move(fields), kCertificate};
}

constexpr Function kVaultFunctions[] = {
    {"secret", "ss*", secret},
    {"secrets", "s", secrets},
    {"pkiCert", "ss*", certificate},
};

}  // namespace

FunctionTable vault_functions() {
    return kVaultFunctions;
}

}  // namespace drover::templates
