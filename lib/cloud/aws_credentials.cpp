// SPDX-License-Identifier: Apache-2.0
// The AWS credential chain.
#include "base/escape.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "cloud/aws_profile.h"
#include "cloud/aws_request.h"
#include "cloud/credentials.h"
#include "cloud/limits.h"
#include "cloud/metadata.h"

namespace drover::cloud {
namespace {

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

Result<Credentials> from_instance(const Session& session) {
    const std::string path = "iam/security-credentials/";
    const auto role = aws_metadata(session, path);
    if (role) return read_json_access_key(aws_metadata(session, path + std::string(trim(*role))));
    // Other clouds' metadata services have the same address, and reject this request in various ways.
    if (role.error().retry() == Retry::No && !session.cancelled())
        return Error(Code::NotFound, role.error().message());
    return role.error();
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
    http::Request request{.url = container_url(environment)};
    if (!token.empty()) request.headers.emplace_back("Authorization", trim(token));
    return read_json_access_key(session.call_metadata(std::move(request)));
}

Result<Credentials> from_process(const Session& session, const std::string& command) {
    const CommandOptions options{.timeout_ns = session.remaining_ns(),
                                 .given_up = [&] { return session.cancelled(); }};
    DROVER_TRY(const auto done, run_command({"/bin/sh", "-c", command}, options));
    // The output is not quoted, because it may hold secrets.
    if (done.exit_code != 0)
        return make_error(Code::FailedPrecondition, "exited with code {}", done.exit_code);
    return read_json_access_key(done.output);
}

// Assumes the profile's role with its web identity token if it has one, and otherwise with `source`.
Result<Credentials> assume_role(const Session& session, AwsProfile profile, const Credentials& source) {
    profile.try_emplace("region", "us-east-1");
    if (profile["role_session_name"].empty()) profile["role_session_name"] = "drover";
    const std::string token_file = profile["web_identity_token_file"];
    const std::string action = token_file.empty() ? "AssumeRole" : "AssumeRoleWithWebIdentity";
    AwsRequest sts{
        .service = "sts",
        .region = session.environment().get({"AWS_REGION", "AWS_DEFAULT_REGION"}, profile["region"])};
    DROVER_TRY(sts.endpoint, aws_endpoint(session.environment(), sts.service, sts.region));
    sts.query = {{"Action", action},
                 {"Version", "2011-06-15"},
                 {"RoleArn", profile["role_arn"]},
                 {"RoleSessionName", profile["role_session_name"]}};
    http::Request request;
    if (token_file.empty()) {
        sts.query.emplace_back("ExternalId", profile["external_id"]);
        request = sign_aws_request(sts, source, unix_now());
    } else {
        DROVER_TRY(const std::string token, read_file(token_file, kCredentialsBytesMax));
        sts.query.emplace_back("WebIdentityToken", trim(token));
        request = form_request(sts.endpoint.text(), sts.query);
    }
    DROVER_TRY(const std::string body, session.call(std::move(request)).context(action));
    DROVER_TRY(const Document response, parse_xml(body, action + "Response"));
    return read_access_key(response[action + "Result"]["Credentials"]);
}

Result<Credentials> from_credential_source(const Session& session, const std::string& source) {
    if (source == "Ec2InstanceMetadata") return from_instance(session);
    if (source == "EcsContainer") return from_container(session);
    if (source == "Environment") return aws_environment_credentials(session.environment());
    return make_error(Code::FailedPrecondition,
                      "role_arn needs source_profile, web_identity_token_file, or a credential_source of "
                      "Ec2InstanceMetadata, EcsContainer or Environment");
}

// Returns anonymous credentials if the profile has none.
Result<Credentials> from_profile(const Session& session, const std::string& name, int depth) {
    if (depth > kProfileChainMax)
        return make_error(Code::FailedPrecondition, "source_profile loops or links more than {} profiles",
                          kProfileChainMax);
    DROVER_TRY(AwsProfile profile, read_aws_profile(session.environment(), name));
    Credentials keys{profile["aws_access_key_id"], profile["aws_secret_access_key"],
                     profile["aws_session_token"]};
    if (!keys.key_id.empty() && (depth > 0 || !profile.contains("role_arn"))) return keys;
    if (profile.contains("role_arn")) {
        if (const std::string source = profile["source_profile"]; !source.empty()) {
            DROVER_TRY(keys, from_profile(session, source, depth + 1));
            if (keys.key_id.empty())
                return make_error(Code::FailedPrecondition, "source_profile \"{}\" has no credentials",
                                  visible(source));
        } else if (!profile.contains("web_identity_token_file")) {
            DROVER_TRY(keys, from_credential_source(session, profile["credential_source"]));
        }
        return assume_role(session, std::move(profile), keys);
    }
    if (profile.contains("credential_process"))
        return from_process(session, profile["credential_process"]).context("credential_process");
    if (profile.contains("sso_account_id"))
        return make_error(Code::FailedPrecondition,
                          "single sign-on is not supported: use credential_process");
    return keys;
}

// Tries the sources that need configuration. Returns anonymous credentials if none has any.
Result<Credentials> from_configuration(const Session& session, const std::string& profile) {
    const Environment& environment = session.environment();
    if (profile.empty()) {
        if (auto keys = aws_environment_credentials(environment); !keys.key_id.empty()) return keys;
        if (const auto file = environment.get({"AWS_WEB_IDENTITY_TOKEN_FILE"}); !file.empty()) {
            const AwsProfile role{{"web_identity_token_file", file},
                                  {"role_arn", environment.get({"AWS_ROLE_ARN"})},
                                  {"role_session_name", environment.get({"AWS_ROLE_SESSION_NAME"})}};
            return assume_role(session, role, {});
        }
    }
    const std::string name = profile.empty() ? environment.get({"AWS_PROFILE"}, "default") : profile;
    const std::string label = fmt::format("AWS profile \"{}\"", visible(name));
    DROVER_TRY(auto keys, from_profile(session, name, 0).context(label));
    if (!keys.key_id.empty()) return keys;
    if (!profile.empty())
        return make_error(Code::FailedPrecondition, "{} does not exist or has no credentials", label);
    if (!container_url(environment).empty()) return from_container(session).context("container role");
    return keys;
}

}  // namespace

Credentials aws_environment_credentials(const Environment& environment) {
    return {environment.get({"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY"}),
            environment.get({"AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY"}),
            environment.get({"AWS_SESSION_TOKEN"})};
}

Result<Credentials> aws_credentials(const Session& session, const std::string& profile) {
    auto keys = from_configuration(session, profile);
    // A configured source that fails must not look like an absent one.
    if (!keys && keys.error().code() == Code::NotFound)
        return Error(Code::FailedPrecondition, keys.error().message(), keys.error().retry());
    if (!keys || !keys->key_id.empty()) return keys;
    return from_instance(session).context(
        "no AWS credentials (set AWS_ACCESS_KEY_ID, add a profile or attach an instance role)");
}

}  // namespace drover::cloud
