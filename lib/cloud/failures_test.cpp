// SPDX-License-Identifier: Apache-2.0
// Tests credential lookups while services throttle, fail, redirect or are absent.
#include <gtest/gtest.h>

#include "cloud/credentials.h"
#include "cloud/testing/fake_api.h"

namespace drover::cloud {
namespace {

class CloudFailures : public ::testing::Test {
 protected:
    // Serves an instance that requires IMDSv2, and Google's and Azure's tokens.
    CloudFailures() {
        api_.on({"/latest/meta-data/"}, "", "401 Unauthorized");
        api_.on({"PUT /latest/api/token "}, "session");
        api_.on({"/security-credentials/ ", "metadata-token: session"}, "role");
        api_.on({"/role ", "metadata-token: session"}, kKey);
        api_.on({"/default/token "}, R"({"access_token": "google"})");
        api_.on({"/identity/oauth2/token?"}, R"({"access_token": "azure"})");
    }

    // Returns the key ID or token, "absent", or the error.
    static std::string outcome(const Result<Credentials>& found) {
        if (found) return found->key_id + found->token;
        return found.error().code() == Code::NotFound ? "absent" : found.error().message();
    }
    std::string aws() { return outcome(aws_credentials(api_.session())); }
    std::string google() { return outcome(google_credentials(api_.session(), "scope")); }
    std::string azure() { return outcome(azure_credentials(api_.session(), {}, "resource")); }

    static constexpr const char* kKey = R"({"AccessKeyId": "key", "SecretAccessKey": "s"})";
    testing::FakeApi api_;
    std::map<std::string, std::string>& variables_ = api_.environment.variables;
};

TEST_F(CloudFailures, MetadataRequestsAreRetried) {
    for (const char* status : {"429 Too Many Requests", "503 Unavailable", "410 Gone", ""}) {
        for (const char* request : {"/api/token ", "/security-credentials/ ", "/role "}) {
            api_.once(request, status);
            EXPECT_EQ(aws(), "key") << status << request;
        }
        api_.once("/default/token ", status);
        EXPECT_EQ(google(), "google") << status;
        api_.once("/oauth2/token?", status);
        EXPECT_EQ(azure(), "azure") << status;
    }
    api_.once("/role ", "401 Unauthorized");  // the token has expired
    EXPECT_EQ(aws(), "key");
}

TEST_F(CloudFailures, AFailingMetadataServiceIsNotAbsent) {
    api_.on({"/api/token "}, "", "429 Too Many Requests");
    EXPECT_EQ(aws(), "instance role: metadata service: bad response code: 429 (after 6 attempts)");
    api_.on({"/api/token "}, "", "403 Forbidden");
    EXPECT_EQ(aws(), "instance role: metadata service: bad response code: 401");
    api_.once("/default/token ", "403 Forbidden", "", "Metadata-Flavor: Google\r\n");
    EXPECT_EQ(google(), "instance service account: metadata service: bad response code: 403");
    api_.on({}, "", "");
    for (const std::string& error : {aws(), google(), azure()})
        EXPECT_TRUE(error.ends_with("(after 6 attempts)")) << error;
}

TEST_F(CloudFailures, OtherCloudsAndInstancesWithoutARoleHaveNoCredentials) {
    api_.once("/security-credentials/ ", "404 Not Found");
    EXPECT_EQ(aws(), "absent");
    api_.on({}, "", "400 Bad Request");
    EXPECT_EQ(aws(), "absent");
    EXPECT_EQ(google(), "absent");
}

TEST_F(CloudFailures, AnUnreachableMetadataServiceIsAbsentWithoutRetries) {
    const std::string closed = testing::FakeApi().url();
    for (const char* name :
         {"AWS_EC2_METADATA_SERVICE_ENDPOINT", "GCE_METADATA_HOST", "AZURE_POD_IDENTITY_AUTHORITY_HOST"})
        variables_[name] = closed;
    // A retry would have ended in an error.
    for (const std::string& found : {aws(), google(), azure()}) EXPECT_EQ(found, "absent");
    variables_["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = closed;
    EXPECT_TRUE(aws().ends_with("(after 6 attempts)")) << aws();
}

TEST_F(CloudFailures, MetadataRedirectsStayWithinTheOrigin) {
    variables_["AWS_CONTAINER_CREDENTIALS_FULL_URI"] = api_.url() + "/old";
    variables_["AWS_CONTAINER_AUTHORIZATION_TOKEN"] = "pod";
    api_.on({"GET /new ", "Authorization: pod"}, kKey);
    api_.once("/old ", "307 Moved", "", "Location: /new\r\n");
    EXPECT_EQ(aws(), "key");
    testing::FakeApi other;
    api_.once("/old ", "307 Moved", "", "Location: " + other.url() + "/new\r\n");
    EXPECT_EQ(aws(), "container role: metadata service: bad response code: 307");
    EXPECT_EQ(other.last_request(), "");
}

TEST_F(CloudFailures, AMissingTokenEndpointIsNotAbsentCredentials) {
    EXPECT_EQ(outcome(google_credentials_from_key(api_.session(), "scope", R"({"type": "authorized_user"})")),
              "request a token: bad response code: 404");
}

}  // namespace
}  // namespace drover::cloud
