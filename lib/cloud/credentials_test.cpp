// SPDX-License-Identifier: Apache-2.0
#include "cloud/credentials.h"

#include <gtest/gtest.h>
#include <openssl/pem.h>
#include <openssl/rsa.h>

#include "base/files.h"
#include "base/strings.h"
#include "cloud/aws_profile.h"
#include "cloud/aws_request.h"
#include "cloud/credential_cache.h"
#include "cloud/providers.h"
#include "cloud/testing/fake_api.h"
#include "jwt/token.h"

namespace drover::cloud {
namespace {

// Uses the test vectors from the S3 documentation.
TEST(AwsSignature, MatchesTheDocumentedExamples) {
    const auto signature = [](const AwsRequest& request) {
        const Credentials keys{"AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", ""};
        const auto sent = sign_aws_request(request, keys, 1369353600 * kSecond);
        return split(http::find_header(sent.headers, "authorization"), '=').back();
    };
    AwsRequest list{.service = "s3",
                    .region = "us-east-1",
                    .endpoint = *http::parse_url("https://examplebucket.s3.amazonaws.com")};
    AwsRequest object = list;
    object.path = "/test.txt";
    object.headers = {{"Range", "bytes=0-9"}};
    EXPECT_EQ(signature(object), "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
    list.query = {{"prefix", "J"}, {"max-keys", "2"}};
    EXPECT_EQ(signature(list), "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}

TEST(AwsProfiles, AcceptCommentsNestingAndWindowsFiles) {
    AwsProfile profile;
    parse_aws_section(
        "\xEF\xBB\xBF[ profile  a ] ; note\r\nKey = x#y= # note\r\n#no = 1\r\ns3 =\r\n  key = nested\r\n"
        "quoted=\"q\"\r\n[profile b]\r\nkey = other",
        "profile a", profile);
    EXPECT_EQ(profile, (AwsProfile{{"key", "x#y="}, {"s3", ""}, {"s3.key", "nested"}, {"quoted", "q"}}));
}

TEST(CachedCredentials, AreRefreshedBeforeTheyExpire) {
    CredentialCache cache;
    int fetches = 0;
    const auto get = [&](const char* key, int minute) {
        const auto fetch = [&] {
            return Credentials{.token = std::to_string(++fetches), .expires_ns = 8 * kMinute};
        };
        return cache.get(key, minute * kMinute, fetch)->token;
    };
    EXPECT_EQ(get("a", 0), "1");
    EXPECT_EQ(get("a", 4), "1");
    EXPECT_EQ(get("b", 4), "2");
    EXPECT_EQ(get("a", 5), "3");  // too old
    EXPECT_EQ(get("a", 7), "4");  // about to expire
}

class CredentialsTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-cloud-XXXXXX";
        variables_["HOME"] = ::mkdtemp(name);
        variables_["HTTPS_PROXY"] = api_.url();  // receives the requests for public endpoints
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(variables_["HOME"])); }

    std::string write(const std::string& name, const std::string& content) {
        std::string path = variables_["HOME"] + "/" + name;
        EXPECT_TRUE(make_dirs(path.substr(0, path.rfind('/'))));
        EXPECT_TRUE(write_file(path, content));
        return path;
    }
    void serve_role(const std::string& action, std::vector<std::string> parts, const std::string& id) {
        parts.push_back("Action=" + action + "&");
        api_.on(parts,
                fmt::format("<{0}Response><{0}Result><Credentials><AccessKeyId>{1}</AccessKeyId>"
                            "<SecretAccessKey>s</SecretAccessKey></Credentials></{0}Result></{0}Response>",
                            action, id));
    }
    std::string aws(const std::string& profile = "") {
        const auto keys = aws_credentials(api_.session(), profile);
        return keys ? keys->key_id : keys.error().message();
    }
    std::string join_error(const std::string& query) {
        const auto found = discover(*parse_discover_query(query), api_.session());
        return found ? "" : found.error().message();
    }
    std::string ec2_error(const std::string& region) {
        return join_error("provider=aws tag_key=k tag_value=v region=" + region);
    }
    std::string google() {
        const auto found = google_credentials(api_.session(), "scope");
        return found ? found->token : found.error().message();
    }

    static constexpr const char* kKeys = "aws_access_key_id = id\naws_secret_access_key = s\n";
    testing::FakeApi api_;
    std::map<std::string, std::string>& variables_ = api_.environment.variables;
};

TEST_F(CredentialsTest, AwsSourcesInIncreasingPrecedence) {
    EXPECT_EQ(aws_credentials(api_.session()).error().code(), Code::NotFound);
    api_.on({"/latest/meta-data/iam/security-credentials/ "}, "role\n");
    api_.on({"/security-credentials/role "}, R"({"AccessKeyId": "v1", "SecretAccessKey": "s"})");
    EXPECT_EQ(aws(), "v1");
    api_.on({"PUT /latest/api/token ", "ttl-seconds: "}, "session");
    api_.on(
        {"/security-credentials/role ", "metadata-token: session"},
        R"({"AccessKeyId": "v2", "SecretAccessKey": "s", "Token": "t", "Expiration": "1970-01-01T01:00:00Z"})");
    ASSERT_EQ(aws(), "v2");
    EXPECT_EQ(aws_credentials(api_.session())->token, "t");
    EXPECT_EQ(aws_credentials(api_.session())->expires_ns, kHour);
    variables_["AWS_EC2_METADATA_DISABLED"] = "true";
    EXPECT_TRUE(aws().ends_with("AWS_EC2_METADATA_DISABLED is set"));

    variables_["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = api_.url() + "/task";
    variables_["AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"] = write("token", "pod\n");
    EXPECT_EQ(aws_credentials(api_.session()).error().code(), Code::FailedPrecondition);
    api_.on({"GET /task ", "Authorization: pod\r"},
            R"({"AccessKeyId": "container", "SecretAccessKey": "s"})");
    EXPECT_EQ(aws(), "container");

    write(".aws/config", "[default]\naws_access_key_id = config\naws_secret_access_key = s");
    EXPECT_EQ(aws(), "config");
    write(".aws/credentials",
          "[default]\naws_access_key_id = file\n[b]\naws_access_key_id = named\naws_secret_access_key = s");
    EXPECT_EQ(aws(), "file");
    variables_["AWS_PROFILE"] = "b";
    EXPECT_EQ(aws(), "named");

    variables_["AWS_WEB_IDENTITY_TOKEN_FILE"] = write("jwt", "a.b.c\n");
    variables_["AWS_ROLE_ARN"] = "arn:web";
    serve_role("AssumeRoleWithWebIdentity", {"POST ", "RoleArn=arn%3Aweb", "WebIdentityToken=a.b.c"}, "web");
    EXPECT_EQ(aws(), "web");
    variables_["AWS_ACCESS_KEY_ID"] = "environment";
    variables_["AWS_SECRET_ACCESS_KEY"] = "s";
    EXPECT_EQ(aws(), "environment");
    EXPECT_EQ(aws("b"), "named");
    EXPECT_EQ(aws("c"), "AWS profile \"c\" does not exist or has no credentials");
}

TEST_F(CredentialsTest, AwsProfilesAssumeRolesAndRunProcesses) {
    write(".aws/config", R"([profile tool]
credential_process = echo '{"Version": 1, "AccessKeyId": "tool", "SecretAccessKey": "s"}'
[profile role]
role_arn = r
source_profile = tool
external_id = e
region = eu-west-1
[profile loop]
role_arn = r
source_profile = loop
[profile broken]
credential_process = echo secret && exit 3)");
    api_.on({"AssumeRole"}, "<ErrorResponse><Error><Code>AccessDenied</Code></Error></ErrorResponse>",
            "403 Forbidden");
    EXPECT_EQ(aws("role"), "AWS profile \"role\": AssumeRole: bad response code: 403: AccessDenied");
    serve_role("AssumeRole", {"Credential=tool/", "/eu-west-1/sts/", "ExternalId=e&"}, "assumed");
    EXPECT_EQ(aws("role"), "assumed");
    EXPECT_EQ(aws("loop"), "AWS profile \"loop\": source_profile loops or links more than 8 profiles");
    EXPECT_EQ(aws("broken"), "AWS profile \"broken\": credential_process: exited with code 3");
}

TEST_F(CredentialsTest, RolesAreAssumedInTheRegionOfTheRequest) {
    write(".aws/config", fmt::format("[default]\nrole_arn = r\nsource_profile = default\n{}", kKeys));
    for (const std::string region : {"us-east-1", "eu-west-1", "eu-west-2", "us-gov-west-1"})
        serve_role("AssumeRole", {"/" + region + "/sts/"}, region);
    EXPECT_EQ(aws(), "us-east-1");
    api_.on({"/placement/region "}, "eu-west-1");
    EXPECT_EQ(aws(), "eu-west-1");
    variables_["AWS_REGION"] = "eu-west-2";
    EXPECT_EQ(aws(), "eu-west-2");
    api_.on({"DescribeInstances", "Credential=us-gov-west-1/"}, "<DescribeInstancesResponse/>");
    EXPECT_EQ(ec2_error("us-gov-west-1"), "");
}

TEST_F(CredentialsTest, ThrottlingByStsIsRetried) {
    write(".aws/config", fmt::format("[default]\nrole_arn = r\nsource_profile = default\n{}", kKeys));
    serve_role("AssumeRole", {}, "assumed");
    api_.once("AssumeRole", "400 Bad Request",
              "<ErrorResponse><Error><Code>Throttling</Code></Error></ErrorResponse>");
    EXPECT_EQ(aws(), "assumed");
}

TEST_F(CredentialsTest, AwsFilesMayHaveColonsCarriageReturnsAndQuotedNames) {
    write(".aws/credentials", "[default]\raws_access_key_id: colon\raws_secret_access_key: a=b\r");
    ASSERT_EQ(aws(), "colon");
    EXPECT_EQ(aws_credentials(api_.session())->secret, "a=b");
    write(".aws/config", fmt::format("[profile \"my team\"]\n{}", kKeys));
    variables_["AWS_DEFAULT_PROFILE"] = "my team";
    EXPECT_EQ(aws(), "id");
}

TEST_F(CredentialsTest, AnUnusableAwsSourceDoesNotFallBackToTheInstanceRole) {
    api_.on({"/security-credentials/ "}, "role");
    api_.on({"/security-credentials/role "}, R"({"AccessKeyId": "instance", "SecretAccessKey": "s"})");
    const auto expect_error = [&](const std::string& expected) {
        const auto keys = aws_credentials(api_.session());
        ASSERT_FALSE(keys) << expected;
        EXPECT_EQ(keys.error().code(), Code::FailedPrecondition) << expected;
        EXPECT_NE(keys.error().message().find(expected), std::string::npos) << keys.error().message();
    };
    for (const auto& [name, expected] : Parameters{{"AWS_PROFILE", "\"prdo\" does not exist"},
                                                   {"AWS_DEFAULT_PROFILE", "\"prdo\" does not exist"},
                                                   {"AWS_ACCESS_KEY_ID", "must be set together"},
                                                   {"AWS_SECRET_ACCESS_KEY", "must be set together"},
                                                   {"AWS_WEB_IDENTITY_TOKEN_FILE", "needs AWS_ROLE_ARN"}}) {
        variables_[name] = "prdo";
        expect_error(expected);
        variables_.erase(name);
    }
    for (const auto& [settings, expected] :
         Parameters{{"aws_access_key_id = id", "must be set together"},
                    {"sso_session = s", "single sign-on"},
                    {"source_profile = p", "source_profile needs role_arn"},
                    {"services = s", "no [services s]"},
                    {"role_arn = r\ncredential_source = Environment", "AWS_ACCESS_KEY_ID is not set"},
                    {"role_arn = r\ncredential_source = EcsContainer", "expected AWS_CONTAINER_"},
                    {"role_arn = r\nweb_identity_token_file = " + write("empty", "\n"), "is empty"}}) {
        write(".aws/config", "[default]\n" + settings);
        expect_error(expected);
    }
    write(".aws/config", "[profile prod]\nregion = eu-west-1");
    variables_["AWS_PROFILE"] = "prod";
    EXPECT_EQ(aws(), "instance");  // a profile need not have credentials
}

TEST_F(CredentialsTest, AwsEndpointsFollowTheEnvironmentAndTheProfile) {
    variables_.erase("AWS_ENDPOINT_URL");
    const auto host = [&](const std::string& settings) {
        write(".aws/config", fmt::format("[default]\n{}{}", kKeys, settings));
        ec2_error("eusc-de-east-1");
        return split(api_.last_request(), ' ').at(1);  // of the proxy's CONNECT request
    };
    EXPECT_EQ(host(""), "ec2.eusc-de-east-1.amazonaws.eu:443");
    EXPECT_EQ(host("use_fips_endpoint = true"), "ec2-fips.eusc-de-east-1.amazonaws.eu:443");
    variables_["AWS_USE_DUALSTACK_ENDPOINT"] = "TRUE";
    variables_["AWS_USE_FIPS_ENDPOINT"] = "false";
    EXPECT_EQ(host("use_fips_endpoint = true"), "ec2.eusc-de-east-1.api.amazonwebservices.eu:443");
    const std::string all = "endpoint_url = https://all.test\n";
    const std::string own = all + "services = s\n[services s]\nec2 =\n  endpoint_url = https://own.test\n";
    EXPECT_EQ(host(all), "all.test:443");
    EXPECT_EQ(host(own), "own.test:443");
    variables_["AWS_ENDPOINT_URL"] = "https://variable.test";
    EXPECT_EQ(host(own), "variable.test:443");
    variables_["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"] = "true";
    EXPECT_EQ(host(own), "ec2.eusc-de-east-1.api.amazonwebservices.eu:443");
}

TEST_F(CredentialsTest, StsAndEc2TrustTheCaBundle) {
    const http::testing::Authority authority;
    const http::testing::Server secure(
        [&](http::testing::Peer& peer) { peer.relay(http::parse_url(api_.url())->port); },
        {.tls = authority.issue({"127.0.0.1"})});
    variables_["AWS_ENDPOINT_URL"] = secure.url();
    write(".aws/config", fmt::format("[default]\nrole_arn = r\nsource_profile = default\n{}", kKeys));
    serve_role("AssumeRole", {}, "assumed");
    api_.on({"DescribeInstances"}, "<DescribeInstancesResponse/>");
    EXPECT_NE(ec2_error("eu-west-1").find("certificate"), std::string::npos);
    variables_["AWS_CA_BUNDLE"] = write("ca.pem", authority.pem());
    EXPECT_EQ(ec2_error("eu-west-1"), "");
}

TEST_F(CredentialsTest, AzureWorkloadIdentity) {
    const std::string query = "provider=azure tag_name=k tag_value=v subscription_id=s";
    variables_["AZURE_CLIENT_CERTIFICATE_PATH"] = "certificate";
    EXPECT_TRUE(join_error(query).starts_with("AZURE_CLIENT_CERTIFICATE_PATH is not supported"));
    variables_["AZURE_FEDERATED_TOKEN_FILE"] = write("federated", "a.b.c\n");
    EXPECT_EQ(join_error(query), "AZURE_FEDERATED_TOKEN_FILE needs tenant_id and client_id");
    variables_["AZURE_TENANT_ID"] = "t";
    variables_["AZURE_CLIENT_ID"] = "c";
    api_.on({"POST /t/oauth2/v2.0/token ", "client_assertion=a.b.c&", "jwt-bearer&client_id=c&grant_type="},
            R"({"access_token": "workload"})");
    api_.on({"/networkInterfaces?", "Bearer workload"}, "{}");
    EXPECT_EQ(join_error(query), "");
    variables_["AZURE_FEDERATED_TOKEN_FILE"] += ".missing";
    EXPECT_TRUE(join_error(query).starts_with("AZURE_FEDERATED_TOKEN_FILE: ")) << join_error(query);
}

TEST_F(CredentialsTest, GoogleSourcesInIncreasingPrecedence) {
    api_.on({"/computeMetadata/"}, "", "401 Unauthorized");  // as on EC2
    EXPECT_EQ(google_credentials(api_.session(), "scope").error().code(), Code::NotFound);
    api_.on({"/service-accounts/default/token ", "Metadata-Flavor: Google"},
            R"({"access_token": "instance"})");
    EXPECT_EQ(google(), "instance");
    write(".config/gcloud/application_default_credentials.json",
          R"({"type": "authorized_user", "refresh_token": "r"})");
    api_.on({"grant_type=refresh_token&refresh_token=r"}, R"({"access_token": "user"})");
    EXPECT_EQ(google(), "user");
    variables_["GOOGLE_APPLICATION_CREDENTIALS"] = write("key", R"({"type": "service_account"})");
    EXPECT_TRUE(google().ends_with("/key: private_key: expected an unencrypted RSA private key in PEM"));
    variables_["GOOGLE_OAUTH_ACCESS_TOKEN"] = "literal";
    EXPECT_EQ(google(), "literal");
}

TEST_F(CredentialsTest, ServiceAccountKeysSignAnAssertion) {
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> rsa(EVP_RSA_gen(2048), EVP_PKEY_free);
    const std::unique_ptr<BIO, decltype(&BIO_free)> pem(BIO_new(BIO_s_mem()), BIO_free);
    const auto take_pem = [&] {
        std::string text(BIO_ctrl_pending(pem.get()), '\0');
        BIO_read(pem.get(), text.data(), static_cast<int>(text.size()));
        return text;
    };
    PEM_write_bio_PrivateKey(pem.get(), rsa.get(), nullptr, nullptr, 0, nullptr, nullptr);
    const nlohmann::json key{{"type", "service_account"},
                             {"client_email", "me"},
                             {"private_key", take_pem()},
                             {"token_uri", api_.url() + "/ignored"}};
    api_.on({"POST / ", "jwt-bearer"}, R"({"access_token": "t", "expires_in": 3599})");
    const auto token = google_credentials_from_key(api_.session(), "scope", key.dump());
    ASSERT_TRUE(token) << token.error().message();
    EXPECT_GT(token->expires_ns, unix_now());

    PEM_write_bio_PUBKEY(pem.get(), rsa.get());
    const std::string assertion = split(split(api_.last_request(), '&').front(), '=').back();
    const auto claims =
        jwt::verify(*jwt::PublicKeys::from_pem({take_pem()}), assertion,
                    {.issuer = "me", .audiences = {"https://oauth2.googleapis.com/token"}}, unix_now());
    ASSERT_TRUE(claims) << claims.error().message();
    EXPECT_EQ(claims->value("scope", ""), "https://www.googleapis.com/auth/scope");
}

}  // namespace
}  // namespace drover::cloud
