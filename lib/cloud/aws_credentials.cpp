// SPDX-License-Identifier: Apache-2.0
// The AWS credential chain.
#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "cloud/aws_profile.h"
#include "cloud/aws_request.h"
#include "cloud/aws_settings.h"
#include "cloud/credentials.h"
#include "cloud/limits.h"
#include "cloud/metadata.h"

namespace drover::cloud {
namespace {

struct AwsLookup {
    Session session;  // trusts the CA bundle
    AwsSettings settings;
    std::string request_region;
};

// Returns anonymous credentials unchanged, and rejects half of an access key.
Result<Credentials> require_whole_key(Credentials keys, std::string_view id_name,
                                      std::string_view secret_name) {
    if (keys.key_id.empty() == keys.secret.empty()) return keys;
    return make_error(Code::FailedPrecondition, "{} and {} must be set together", id_name, secret_name);
}

Result<Credentials> from_environment(const Environment& environment) {
    return require_whole_key(aws_environment_credentials(environment), "AWS_ACCESS_KEY_ID",
                             "AWS_SECRET_ACCESS_KEY");
}

// Reads the fields that STS, the metadata services and credential processes have in common.
Result<Credentials> read_access_key(const Document& from) {
    Credentials keys{from["AccessKeyId"].text, from["SecretAccessKey"].text, from["SessionToken"].text};
    if (keys.key_id.empty() || keys.secret.empty())
        return make_error(Code::DataLoss, "the response has no AccessKeyId or no SecretAccessKey");
    if (keys.token.empty()) keys.token = from["Token"].text;
    if (const std::string& expiration = from["Expiration"].text; !expiration.empty()) {
        DROVER_TRY(keys.expires_ns, parse_rfc3339(expiration).context("Expiration"));
    }
    return keys;
}

Result<Credentials> read_json_access_key(const Result<std::string>& json) {
    if (!json) return json.error();
    DROVER_TRY(const Document document, parse_json(*json));
    return read_access_key(document);
}

Result<Credentials> from_instance(const AwsLookup& lookup) {
    const std::string path = "meta-data/iam/security-credentials/";
    DROVER_TRY(MetadataService service, aws_metadata_service(lookup.session, lookup.settings));
    DROVER_TRY(const std::string role, service.get(path));
    if (trim(role).empty()) return make_error(Code::NotFound, "metadata service: the instance has no role");
    return read_json_access_key(service.get(path + std::string(trim(role))));
}

std::string container_url(const Environment& environment) {
    const std::string path = environment.get({"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"});
    return environment.get({"AWS_CONTAINER_CREDENTIALS_FULL_URI"},
                           path.empty() ? "" : "http://169.254.170.2" + path);
}

Result<Credentials> from_container(const Session& session) {
    const Environment& environment = session.environment();
    std::string token = environment.get({"AWS_CONTAINER_AUTHORIZATION_TOKEN"});
    if (const auto file = environment.get({"AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"}); !file.empty()) {
        DROVER_TRY(token, read_file(file, kCredentialsBytesMax));
    }
    MetadataService::Options options{.url = container_url(environment),
                                     .presence = MetadataService::Presence::Configured};
    if (options.url.empty())
        return make_error(
            Code::FailedPrecondition,
            "expected AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or AWS_CONTAINER_CREDENTIALS_FULL_URI");
    if (!token.empty()) options.headers.emplace_back("Authorization", trim(token));
    return read_json_access_key(MetadataService(session, std::move(options)).get(""));
}

Result<Credentials> from_process(const Session& session, const std::string& command) {
    const CommandOptions options{.timeout_ns = session.remaining_ns(),
                                 .given_up = [&] { return session.canceller().cancelled(); }};
    DROVER_TRY(const auto done, run_command({"/bin/sh", "-c", command}, options));
    // The output is not quoted, because it may hold secrets.
    if (done.exit_code != 0)
        return make_error(Code::FailedPrecondition, "exited with code {}", done.exit_code);
    return read_json_access_key(done.output);
}

Result<std::string> sts_region(const AwsLookup& lookup, const std::string& profile_region) {
    // S3-compatible servers have region names of their own.
    if (is_aws_region(lookup.request_region)) return lookup.request_region;
    if (!lookup.settings.default_region.empty()) return lookup.settings.default_region;
    if (!profile_region.empty()) return profile_region;
    auto region = aws_instance_region(lookup.session, lookup.settings);
    if (!region && region.error().retry() == Retry::No) return std::string("us-east-1");
    return std::move(region).context("AWS_REGION is not set");
}

// Assumes the profile's role with its web identity token if it has one, and otherwise with `source`.
Result<Credentials> assume_role(const AwsLookup& lookup, AwsProfile profile, const Credentials& source) {
    if (profile["role_session_name"].empty()) profile["role_session_name"] = "drover";
    const std::string token_file = profile["web_identity_token_file"];
    const std::string action = token_file.empty() ? "AssumeRole" : "AssumeRoleWithWebIdentity";
    AwsRequest sts{.service = "sts"};
    DROVER_TRY(sts.region, sts_region(lookup, profile["region"]));
    DROVER_TRY(sts.endpoint, lookup.settings.endpoint(sts.service, sts.region));
    sts.query = {{"Action", action},
                 {"Version", "2011-06-15"},
                 {"RoleArn", profile["role_arn"]},
                 {"RoleSessionName", profile["role_session_name"]}};
    http::Request request;
    if (token_file.empty()) {
        sts.query.emplace_back("ExternalId", profile["external_id"]);
        request = sign_aws_request(sts, source, unix_now());
    } else {
        DROVER_TRY(const std::string token, read_token_file(token_file));
        sts.query.emplace_back("WebIdentityToken", token);
        request = form_request(sts.endpoint.text(), sts.query);
    }
    DROVER_TRY(const std::string body, lookup.session.call(std::move(request)).context(action));
    DROVER_TRY(const Document response, parse_xml(body, action + "Response"));
    return read_access_key(response[action + "Result"]["Credentials"]);
}

Result<Credentials> from_credential_source(const AwsLookup& lookup, const std::string& source) {
    if (source == "Ec2InstanceMetadata") return from_instance(lookup);
    if (source == "EcsContainer") return from_container(lookup.session);
    if (source == "Environment") {
        auto keys = from_environment(lookup.session.environment());
        if (!keys || !keys->key_id.empty()) return keys;
        return make_error(Code::FailedPrecondition,
                          "credential_source is Environment, but AWS_ACCESS_KEY_ID is not set");
    }
    return make_error(Code::FailedPrecondition,
                      "role_arn needs source_profile, web_identity_token_file, or a credential_source of "
                      "Ec2InstanceMetadata, EcsContainer or Environment");
}

// Rejects the settings of a source that cannot be used, in a profile without a role.
Status check_unused_settings(const AwsProfile& profile) {
    for (const char* key :
         {"login_session", "sso_account_id", "sso_role_name", "sso_session", "sso_start_url"})
        if (profile.contains(key))
            return make_error(Code::FailedPrecondition,
                              "single sign-on is not supported: use credential_process");
    for (const char* key : {"credential_source", "source_profile", "web_identity_token_file"})
        if (profile.contains(key)) return make_error(Code::FailedPrecondition, "{} needs role_arn", key);
    return {};
}

// Returns anonymous credentials if the profile has none.
Result<Credentials> from_profile(const AwsLookup& lookup, const std::string& name, int depth) {
    if (depth > kProfileChainMax)
        return make_error(Code::FailedPrecondition, "source_profile loops or links more than {} profiles",
                          kProfileChainMax);
    DROVER_TRY(const auto found, read_aws_profile(lookup.session.environment(), name));
    AwsProfile profile = found.value_or(AwsProfile());
    std::erase_if(profile, [](const auto& setting) { return setting.second.empty(); });
    Credentials keys{profile["aws_access_key_id"], profile["aws_secret_access_key"],
                     profile["aws_session_token"]};
    DROVER_CHECK(require_whole_key(keys, "aws_access_key_id", "aws_secret_access_key"));
    if (!keys.key_id.empty() && (depth > 0 || !profile.contains("role_arn"))) return keys;
    if (profile.contains("role_arn")) {
        if (const std::string source = profile["source_profile"]; !source.empty()) {
            DROVER_TRY(keys, from_profile(lookup, source, depth + 1));
            if (keys.key_id.empty())
                return make_error(Code::FailedPrecondition, "source_profile \"{}\" has no credentials",
                                  visible(source));
        } else if (!profile.contains("web_identity_token_file")) {
            DROVER_TRY(keys, from_credential_source(lookup, profile["credential_source"]));
        }
        return assume_role(lookup, std::move(profile), keys);
    }
    if (profile.contains("credential_process"))
        return from_process(lookup.session, profile["credential_process"]).context("credential_process");
    DROVER_CHECK(check_unused_settings(profile));
    return keys;
}

Status check_selected_profile(const Environment& environment) {
    const std::string name = selected_aws_profile(environment, "");
    if (name.empty()) return {};
    DROVER_TRY(const auto found, read_aws_profile(environment, name));
    if (found) return {};
    return make_error(
        Code::FailedPrecondition,
        "AWS profile \"{}\" does not exist: add it, or correct AWS_PROFILE or AWS_DEFAULT_PROFILE",
        visible(name));
}

// Tries the sources that need configuration. Returns anonymous credentials if none has any.
Result<Credentials> from_configuration(const AwsLookup& lookup, const std::string& profile) {
    const Environment& environment = lookup.session.environment();
    if (profile.empty()) {
        DROVER_CHECK(check_selected_profile(environment));
        if (auto keys = from_environment(environment); !keys || !keys->key_id.empty()) return keys;
        if (const auto file = environment.get({"AWS_WEB_IDENTITY_TOKEN_FILE"}); !file.empty()) {
            const AwsProfile role{{"web_identity_token_file", file},
                                  {"role_arn", environment.get({"AWS_ROLE_ARN"})},
                                  {"role_session_name", environment.get({"AWS_ROLE_SESSION_NAME"})}};
            if (role.at("role_arn").empty())
                return make_error(Code::FailedPrecondition, "AWS_WEB_IDENTITY_TOKEN_FILE needs AWS_ROLE_ARN");
            return assume_role(lookup, role, {});
        }
    }
    const std::string name = profile.empty() ? selected_aws_profile(environment) : profile;
    const std::string label = fmt::format("AWS profile \"{}\"", visible(name));
    DROVER_TRY(auto keys, from_profile(lookup, name, 0).context(label));
    if (!keys.key_id.empty()) return keys;
    if (!profile.empty())
        return make_error(Code::FailedPrecondition, "{} does not exist or has no credentials", label);
    if (!container_url(environment).empty()) return from_container(lookup.session).context("container role");
    return keys;
}

}  // namespace

Credentials aws_environment_credentials(const Environment& environment) {
    return {environment.get({"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"}),
            environment.get({"AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY"}),
            environment.get({"AWS_SESSION_TOKEN"})};
}

Result<Credentials> aws_credentials(const Session& session, const std::string& profile,
                                    const std::string& region) {
    // A configured source that fails must not look like an absent one.
    const auto as_failure = [](const Error& error) {
        return error.code() == Code::NotFound ? Error(Code::FailedPrecondition, error.message()) : error;
    };
    const auto settings = AwsSettings::load(session.environment(), profile);
    if (!settings) return as_failure(settings.error());
    const AwsLookup lookup{Session(session, settings->client_options), *settings, region};
    auto keys = from_configuration(lookup, profile);
    if (!keys) return as_failure(keys.error());
    if (!keys->key_id.empty()) return keys;
    keys = from_instance(lookup);
    if (keys || keys.error().code() != Code::NotFound) return std::move(keys).context("instance role");
    return std::move(keys).context(
        "no AWS credentials (set AWS_ACCESS_KEY_ID, add a profile or attach an instance role)");
}

}  // namespace drover::cloud
