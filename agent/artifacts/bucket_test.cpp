// SPDX-License-Identifier: Apache-2.0
// Tests the requests for S3 and GCS sources, and which credentials they carry. No bucket request is sent.
#include <gtest/gtest.h>

#include "agent/artifacts/bucket_auth.h"
#include "base/files.h"
#include "base/strings.h"
#include "cloud/testing/fake_api.h"

namespace drover::agent {
namespace {

Result<std::shared_ptr<const Bucket>> bucket_at(const std::string& text,
                                                const cloud::Environment& environment = {}) {
    DROVER_TRY(const Source source, parse_source(text, {}));
    if (source.kind == Source::Kind::Gcs) return gcs_bucket(source, environment);
    DROVER_TRY(const auto settings, cloud::AwsSettings::load(environment));
    return s3_bucket(source, settings);
}

// Returns the object's URL, followed by the signature's region if it has one.
std::string object_url(const std::string& text, const cloud::Environment& environment = {}) {
    const auto bucket = bucket_at(text, environment);
    if (!bucket) return bucket.error().message();
    const auto request = (*bucket)->get((*bucket)->key(), {.key_id = "id"});
    const auto scope = split(http::find_header(request.headers, "authorization"), '/');
    return scope.size() > 2 ? request.url + " " + scope[2] : request.url;
}

TEST(ArtifactS3, AddressesNameRegionBucketAndKey) {
    EXPECT_EQ(object_url("s3::https://s3-eu-west-1.amazonaws.com/b/d/k"),
              "https://s3.eu-west-1.amazonaws.com/b/d/k eu-west-1");
    EXPECT_EQ(object_url("s3://s3.amazonaws.com/b/k"), "https://s3.amazonaws.com/b/k us-east-1");
    EXPECT_EQ(object_url("my.s3.bucket.s3.eu-west-1.amazonaws.com/a%20b+c?version=7"),
              "https://my.s3.bucket.s3.eu-west-1.amazonaws.com/a%20b%2Bc?versionId=7 eu-west-1");
    EXPECT_EQ(object_url("s3::http://127.0.0.1:9000/b/k?region=here"), "http://127.0.0.1:9000/b/k here");
    EXPECT_EQ(object_url("s3::https://s3.amazonaws.com/"), "the address has no bucket name");
    const cloud::Environment local{.variables = {{"AWS_ENDPOINT_URL_S3", "http://127.0.0.1:9000/"}}};
    EXPECT_EQ(object_url("s3://a.s3.b.s3.eu-west-1.amazonaws.com/k", local),
              "http://127.0.0.1:9000/a.s3.b/k eu-west-1");
    EXPECT_EQ(object_url("s3://other.test/b/k", local), "https://other.test/b/k us-east-1");
}

TEST(ArtifactS3, TheRegionSelectsTheEndpoint) {
    EXPECT_EQ(object_url("s3://s3-us-east-1.amazonaws.com/b/k"),
              "https://s3.us-east-1.amazonaws.com/b/k us-east-1");
    EXPECT_EQ(object_url("b.s3-cn-north-1.amazonaws.com/k"),
              "https://b.s3.cn-north-1.amazonaws.com.cn/k cn-north-1");
    EXPECT_EQ(object_url("s3.amazonaws.com/b/k?region=eu-south-2"),
              "https://s3.eu-south-2.amazonaws.com/b/k eu-south-2");
    EXPECT_EQ(object_url("b.s3.eusc-de-east-1.amazonaws.eu/k"),
              "https://b.s3.eusc-de-east-1.amazonaws.eu/k eusc-de-east-1");
    EXPECT_EQ(object_url("s3://s3.us-iso-east-1.c2s.ic.gov/b/k"),
              "https://s3.us-iso-east-1.c2s.ic.gov/b/k us-iso-east-1");
}

TEST(ArtifactS3, SpecialEndpointsAreKept) {
    for (const auto& [address, region] :
         std::map<std::string, std::string>{{"b.s3-accelerate.amazonaws.com/k", "us-east-1"},
                                            {"b.s3-accelerate.dualstack.amazonaws.com/k", "us-east-1"},
                                            {"s3-external-1.amazonaws.com/b/k", "us-east-1"},
                                            {"b.s3-fips.us-east-2.amazonaws.com/k", "us-east-2"},
                                            {"s3-fips-us-gov-west-1.amazonaws.com/b/k", "us-gov-west-1"},
                                            {"s3.dualstack.eu-west-1.amazonaws.com/b/k", "eu-west-1"}})
        EXPECT_EQ(object_url(address), fmt::format("https://{} {}", address, region));
}

TEST(ArtifactS3, TheAgentCanRequireFipsOrDualStack) {
    const cloud::Environment fips{.variables = {{"AWS_USE_FIPS_ENDPOINT", "true"}}};
    const cloud::Environment dual{.variables = {{"AWS_USE_DUALSTACK_ENDPOINT", "true"}}};
    EXPECT_EQ(object_url("s3.us-east-2.amazonaws.com/bucket/k", fips),
              "https://bucket.s3-fips.us-east-2.amazonaws.com/k us-east-2");
    EXPECT_EQ(object_url("b.s3.amazonaws.com/k", dual),
              "https://b.s3.dualstack.us-east-1.amazonaws.com/k us-east-1");
    EXPECT_EQ(object_url("s3://other.test/b/k", fips), "https://other.test/b/k us-east-1");
}

TEST(ArtifactS3, OnlyAmazonsOwnHostsAreTrusted) {
    const auto trusted = [](const std::string& origin) {
        return (*bucket_at(origin + "/b/k"))->has_trusted_endpoint();
    };
    for (const char* origin :
         {"s3://s3.amazonaws.com", "b.s3-us-gov-west-1.amazonaws.com",
          "b.s3.dualstack.cn-north-1.amazonaws.com.cn", "s3://s3.eusc-de-east-1.amazonaws.eu"})
        EXPECT_TRUE(trusted(origin)) << origin;
    for (const char* origin :
         {"s3::http://s3.amazonaws.com", "s3://s3.amazonaws.com:8443", "s3://s3.amazonaws.com.test",
          "s3://s3.amazonaws.com@other.test", "s3-1.eu-west-1.elb.amazonaws.com",
          "ec2-192-0-2-1.compute-1.amazonaws.com", "b.s3-object-lambda.eu-west-1.amazonaws.com",
          "b.s3-website-eu-west-1.amazonaws.com", "s3://s3.eu-west-1.notamazonaws.eu"})
        EXPECT_FALSE(trusted(origin)) << origin;
    const auto other_service = bucket_at("b.s3.amazonaws.com/k?region=elb");
    EXPECT_FALSE(other_service && (*other_service)->has_trusted_endpoint());
}

TEST(ArtifactS3, FoldersAreListedPageByPage) {
    const auto bucket = *bucket_at("s3::http://h/b/dir");
    EXPECT_EQ(bucket->list("a/b", {}).url, "http://h/b?continuation-token=a%2Fb&list-type=2&prefix=dir%2F");
    EXPECT_TRUE(bucket->list("", {}).headers.empty());  // requests without credentials are unsigned
    const auto page = bucket->parse_page(
        "<?xml version=\"1.0\"?><ListBucketResult xmlns=\"x\"><IsTruncated>true</IsTruncated>"
        "<NextContinuationToken>t</NextContinuationToken><Contents><Key>dir/a&amp;b</Key></Contents>"
        "<Contents><Key>dir/c</Key><ETag>1</ETag></Contents></ListBucketResult>");
    ASSERT_TRUE(page) << page.error().message();
    ASSERT_EQ(page->objects.size(), 2U);
    EXPECT_EQ(page->objects[0].key, "dir/a&b");
    EXPECT_EQ(page->objects[1].key + " " + page->objects[1].version, "dir/c 1");
    EXPECT_EQ(page->next, "t");
    EXPECT_FALSE(bucket->parse_page("<html>no</html>"));
    EXPECT_FALSE(bucket->parse_page("<ListBucketResult>"));
    EXPECT_FALSE(bucket->parse_page("<ListBucketResult><Contents/></ListBucketResult>"));
    EXPECT_FALSE(
        bucket->parse_page("<!DOCTYPE x [<!ENTITY a 'b'>]><ListBucketResult>&a;</ListBucketResult>"));
    for (const char* opening : {"<a>", "<a b='/>'>", "<a><!-- </a> -->"}) {
        std::string deep;
        for (int i = 0; i < 1'000'000; ++i) deep += opening;
        EXPECT_FALSE(bucket->parse_page(deep)) << opening;
    }
}

TEST(ArtifactGcs, AddressesNameBucketObjectAndGeneration) {
    EXPECT_EQ(object_url("gcs::https://www.googleapis.com/storage/v1/b/d/a%20b.zip#12"),
              "https://storage.googleapis.com/storage/v1/b/b/o/d%2Fa%20b.zip?alt=media&generation=12");
    EXPECT_EQ(
        object_url("www.googleapis.com/storage/v1/b/k", {.variables = {{"STORAGE_EMULATOR_HOST", "h:1"}}}),
        "http://h:1/storage/v1/b/b/o/k?alt=media");
    for (const char* bad : {"gcs::https://other.test/storage/v1/b/k", "www.googleapis.com/b/k",
                            "www.googleapis.com/storage/v1/%2e%2e/k"})
        EXPECT_TRUE(object_url(bad).starts_with("expected gcs::")) << bad;
}

TEST(ArtifactCredentials, NodeCredentialsNeedPermissionAndATrustedEndpoint) {
    cloud::testing::FakeApi api, other;
    cloud::Credentials shared;
    const auto chosen = [&](const Artifact& artifact, const std::string& job_namespace) -> std::string {
        BucketAuth auth(api.environment, {"prod-*"}, shared);
        const auto access = auth.open(artifact, *parse_source(artifact.source, artifact.options),
                                      job_namespace, api.canceller);
        if (!access) return access.error().message();
        const auto keys = access->credentials.current(api.canceller);
        return keys ? keys->key_id + keys->token : keys.error().message();
    };
    const std::string s3 = "s3::" + api.url() + "/b/k", foreign = "s3::" + other.url() + "/b/k";
    const std::string gcs = "www.googleapis.com/storage/v1/b/k";
    for (const auto& source : {s3, gcs}) EXPECT_EQ(chosen({.source = source}, "prod-a"), "");
    api.environment.variables["AWS_ACCESS_KEY_ID"] = "node";
    api.environment.variables["AWS_SECRET_ACCESS_KEY"] = "secret";
    api.on({"/default/token "}, R"({"access_token": "node"})");
    for (const auto& source : {s3, gcs}) {
        EXPECT_EQ(chosen({.source = source}, "prod-a"), "node");
        EXPECT_EQ(chosen({.source = source}, "dev"), "");
        EXPECT_EQ(chosen({.source = source, .insecure = true}, "prod-a"), "");
    }
    EXPECT_EQ(chosen({.source = foreign}, "prod-a"), "");
    EXPECT_EQ(chosen({.source = s3 + "?aws_access_key_id=job&aws_access_key_secret=s"}, "prod-a"), "job");
    EXPECT_EQ(chosen({.source = s3 + "?aws_access_key_id=job"}, "prod-a"),
              "aws_access_key_id and aws_access_key_secret must be set together");
    EXPECT_EQ(chosen({.source = gcs, .headers = {{"Authorization", "Bearer job"}}}, "prod-a"), "job");
    api.on({"POST "}, R"({"access_token": "key"})");
    EXPECT_EQ(
        chosen({.source = gcs, .options = {{"google_credentials", R"({"type": "authorized_user"})"}}}, "dev"),
        "key");

    shared.key_id = "shared";
    EXPECT_NE(chosen({.source = s3}, "dev").find("half of an access key"), std::string::npos);
    shared.secret = "secret";
    EXPECT_EQ(chosen({.source = s3}, "dev"), "shared");
    EXPECT_EQ(chosen({.source = foreign}, "dev"), "");
    EXPECT_EQ(chosen({.source = s3 + "?aws_profile=p"}, "dev"),
              "aws_profile: namespace \"dev\" is not in the client's artifact.node_credentials_namespaces");
}

TEST(ArtifactCredentials, RolesAreAssumedInTheBucketsRegion) {
    char config[] = "/tmp/drover-aws-config-XXXXXX";
    const UniqueFd file(::mkstemp(config));
    ASSERT_TRUE(write_all(file.get(),
                          "[default]\nrole_arn = role\nsource_profile = base\n"
                          "[profile base]\naws_access_key_id = id\naws_secret_access_key = secret\n"));
    cloud::testing::FakeApi api;
    api.environment.variables["AWS_CONFIG_FILE"] = config;
    BucketAuth auth(api.environment, {"*"}, {});
    int retries = 0;
    const http::RetryPolicy retry{.first_delay_ns = kMillisecond,
                                  .on_retry = [&](const Error&, int64_t) { ++retries; }};
    api.once("AssumeRole", "503 Service Unavailable");
    for (const std::string region : {"us-gov-west-1", "cn-north-1"}) {
        api.on({"/" + region + "/sts/"},
               fmt::format("<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>{}</AccessKeyId>"
                           "<SecretAccessKey>s</SecretAccessKey></Credentials></AssumeRoleResult>"
                           "</AssumeRoleResponse>",
                           region));
        const auto source = parse_source("s3::" + api.url() + "/b/k", {{"region", region}});
        const auto access = auth.open({}, *source, "default", api.canceller, retry);
        EXPECT_EQ(access ? access->credentials.current(api.canceller)->key_id : access.error().message(),
                  region);
    }
    EXPECT_EQ(retries, 1);
    ::unlink(config);
}

}  // namespace
}  // namespace drover::agent
