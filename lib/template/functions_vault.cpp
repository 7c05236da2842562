// SPDX-License-Identifier: Apache-2.0
// Vault's secrets and certificates.
#include <fmt/format.h>

#include "base/strings.h"
#include "template/digest.h"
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

// "path" "key=value"...: with values the path is written to.
Dependency question_of(const Call& c, Dependency::Kind kind) {
    Dependency question{.kind = kind, .name = trim_any(trim_space(c.text(0)), "/", Ends::Both)};
    for (const auto& pair : c.from(1)) {
        if (pair.text().empty()) continue;
        const auto equals = pair.text().find('=');
        if (equals == std::string::npos)
            throw Failure{fmt::format("not k=v pair {}", go_quoted(pair.text()))};
        question.parameters.push_back(trim_space(pair.text().substr(0, equals)) + "=" +
                                      trim_space(pair.text().substr(equals + 1)));
    }
    return question;
}

std::string read_words(const std::string& path) {
    const auto query = path.find('?');
    std::string version;
    if (query != std::string::npos)
        for (const auto& parameter : split_text(path.substr(query + 1), "&"))
            if (starts_with(parameter, "version=")) version = ".v" + parameter.substr(8);
    return fmt::format("vault.read({}{})", path.substr(0, query), version);
}

// What is written may be secret: a few digits tell it from others.
std::string write_words(const Dependency& question) {
    std::map<std::string, std::string> data;
    for (const auto& pair : question.parameters) {
        const auto equals = pair.find('=');
        data[pair.substr(0, equals)] = pair.substr(equals + 1);
    }
    std::string all;
    for (const auto& [key, value] : data) all += key + "=" + go_quoted(value);
    return fmt::format("vault.write({} -> {})", question.name, digest("sha1", all).substr(0, 8));
}

Value secret(Call& c) {
    const auto question = question_of(c, Dependency::Kind::VaultSecret);
    if (question.name.empty())
        throw Failure{fmt::format("vault.read: invalid format: {}", go_quoted(question.name))};
    const auto words = question.parameters.empty() ? read_words(question.name) : write_words(question);
    const auto json = ask_json(c, question, words, Wait::ForThing);
    if (!json) return {};
    auto fields = record(*json, {kSecret, kSecretFields}).items();
    const auto *auth = at_path(*json, "auth"), *wrap = at_path(*json, "wrap_info");
    fields.push_back(auth && !auth->is_nil() ? record(*auth, {kAuth, kAuthFields}) : Value::nil(kAuth));
    fields.push_back(wrap && !wrap->is_nil() ? record(*wrap, {kWrap, kWrapFields}) : Value::nil(kWrap));
    return {std::move(fields), kSecret};
}

Value secrets(Call& c) {
    if (c.text(0).empty()) return Value::nil(kTextList);
    const auto question = question_of(c, Dependency::Kind::VaultSecrets);
    const auto json = ask_json(c, question, fmt::format("vault.list({})", question.name), Wait::ForAnswer);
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

// Vault leaves out the line end behind the last line.
Value with_line_end(const Value& pem) {
    return pem.text().empty() || ends_with(pem.text(), "\n") ? pem : Value(pem.text() + "\n");
}

Value certificate(Call& c) {
    const auto question = question_of(c, Dependency::Kind::VaultCertificate);
    const auto json = ask_json(c, question, fmt::format("vault.pki({})", question.name), Wait::ForThing);
    if (!json) return {};
    auto fields = record(*json, {kCertificate, kCertificateFields}).items();
    List chain;
    for (const auto& pem : fields[3].items()) chain.push_back(with_line_end(pem));
    if (chain.empty() && !fields[2].text().empty()) chain.push_back(with_line_end(fields[2]));
    for (size_t i = 0; i < 3; ++i) fields[i] = with_line_end(fields[i]);
    fields[3] = Value(std::move(chain), kTextList);
    fields.push_back(Value(fields, kCertificate));  // .Data.Cert, as secrets have it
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
