// SPDX-License-Identifier: Apache-2.0
#include "cloud/discover.h"

#include <gtest/gtest.h>

#include "base/strings.h"
#include "cloud/providers.h"
#include "cloud/testing/fake_api.h"

namespace drover::cloud {
namespace {

TEST(DiscoverQueries, AcceptQuotesAndSpaces) {
    const auto query =
        parse_discover_query(R"( tag_key = "a \"b\" \\"  region= provider=aws tag_value=x== )");
    ASSERT_TRUE(query) << query.error().message();
    EXPECT_EQ(query->get("tag_key"), R"(a "b" \)");
    EXPECT_EQ(query->get("tag_value"), "x==");
    EXPECT_FALSE(query->has("region"));
}

TEST(DiscoverQueries, ErrorsSayWhatIsExpected) {
    const std::pair<const char*, const char*> cases[] = {
        {"provider=k8s", "provider is \"k8s\", expected aws, azure or gce"},
        {"provider=aws provider=gce", "provider is set twice"},
        {"provider=aws tag_key=a b", "argument 3: expected KEY=VALUE"},
        {"provider=aws tag_key=\"a", "argument 2: expected a closing quote"},
        {"provider=aws tag_key=\"a\\", "argument 2: expected a quote or a backslash"},
        {"provider=aws tag_key=a", "provider=aws: tag_key and tag_value are required"},
        {"provider=aws tag_key=a tag_value=b addr_type=v4", "provider=aws: addr_type is \"v4\""},
        {"provider=aws tag_key=a tag_value=b region=a/b", "provider=aws: region is \"a/b\""},
        {"provider=aws tag_key=a tag_value=b service=ecs", "provider=aws: service is \"ecs\""},
        {"provider=gce", "provider=gce: expected tag_value"},
        {"provider=gce tag_value=a zone_pattern=(", "provider=gce: zone_pattern: "},
        {"provider=azure vm_scale_set=a", "provider=azure: expected either"},
    };
    for (const auto& [text, expected] : cases) {
        const auto query = parse_discover_query(text);
        ASSERT_FALSE(query) << text;
        EXPECT_TRUE(query.error().message().starts_with(expected)) << query.error().message();
    }
}

TEST(DiscoverQueries, SecretsAreRedacted) {
    EXPECT_EQ(redact_discover_query("provider=x region= api_token=\"a b\" tag_key=k"),
              "provider=x region= api_token=<redacted> tag_key=k");
    EXPECT_EQ(redact_discover_query("provider=aws secret_access_key=a b"), "provider=<redacted>");
    for (const char* other : {"10.0.0.1:4648", "exec=discover provider=x"})
        EXPECT_EQ(redact_discover_query(other), other);
}

class DiscoverTest : public ::testing::Test {
 protected:
    std::string find(const std::string& text) {
        const auto query = parse_discover_query(text);
        if (!query) return query.error().message();
        const auto found = discover(*query, api_.session());
        return found ? join(*found, " ") : found.error().message();
    }
    static std::string ec2_page(const std::string& instance, const std::string& next) {
        return fmt::format(
            "<DescribeInstancesResponse xmlns='urn:ec2'><reservationSet><item><instancesSet>"
            "<item>{}</item></instancesSet></item></reservationSet><nextToken>{}</nextToken>"
            "</DescribeInstancesResponse>",
            instance, next);
    }

    const std::string aws_ =
        "provider=aws tag_key=role tag_value=\"a b\" access_key_id=id secret_access_key=s";
    testing::FakeApi api_;
};

TEST_F(DiscoverTest, Ec2) {
    EXPECT_EQ(find(aws_), "region is not set: metadata service: bad response code: 404");
    api_.on({"/latest/meta-data/placement/region "}, "eu-west-1");
    api_.on({"Filter.1.Name=tag%3Arole&Filter.1.Value.1=a%20b&", "=running&", "Credential=id/",
             "/eu-west-1/ec2/"},
            ec2_page("<privateIpAddress>10.0.0.1</privateIpAddress><ipAddress>192.0.2.1</ipAddress>", "a+b"));
    api_.on(
        {"NextToken=a%2Bb&"},
        ec2_page("<privateIpAddress>10.0.0.2</privateIpAddress><networkInterfaceSet><item><ipv6AddressesSet>"
                 "<item><ipv6Address>2001:db8::2</ipv6Address></item></ipv6AddressesSet></item></"
                 "networkInterfaceSet>",
                 ""));
    EXPECT_EQ(find(aws_), "10.0.0.1 10.0.0.2");
    EXPECT_EQ(find(aws_ + " addr_type=public_v4"), "192.0.2.1");
    EXPECT_EQ(find(aws_ + " addr_type=public_v6"), "2001:db8::2");

    api_.on({"NextToken"},
            "<Response><Errors><Error><Code>RequestLimitExceeded</Code><Message>slow</Message></Error></"
            "Errors></Response>",
            "503 Unavailable");
    EXPECT_EQ(find(aws_),
              "list EC2 instances: bad response code: 503: RequestLimitExceeded: slow (after 6 attempts)");
    api_.on({"NextToken"}, ec2_page("", "a+b"));
    EXPECT_EQ(find(aws_), "list EC2 instances: the API returned the same page twice");
    api_.on({"NextToken"}, "<html/>");
    EXPECT_EQ(find(aws_),
              "list EC2 instances: malformed document: expected <DescribeInstancesResponse> in XML");
    api_.on({"NextToken"}, ec2_page("<privateIpAddress>name</privateIpAddress>", ""));
    EXPECT_EQ(find(aws_), "the API returned \"name\", expected an IP address");
}

TEST_F(DiscoverTest, ComputeEngine) {
    api_.on({"/project/project-id "}, "p");
    api_.on({"/default/token "}, R"({"access_token": "t"})");
    api_.on({"/projects/p/aggregated/instances?", "Bearer t"}, R"({"nextPageToken": "2", "items": {
        "zones/down-a": {"warning": {"code": "UNREACHABLE"}},
        "zones/eu-a": {"instances": [
            {"status": "RUNNING", "tags": {"items": ["web", "server"]},
             "networkInterfaces": [{"networkIP": "10.0.0.1"}, {"networkIP": "10.1.0.1"}]},
            {"status": "TERMINATED", "tags": {"items": ["server"]},
             "networkInterfaces": [{"networkIP": "10.0.0.8"}]},
            {"status": "RUNNING", "networkInterfaces": [{"networkIP": "10.0.0.9"}]}]}}})");
    api_.on({"pageToken=2"}, R"({"items": {"zones/us-a": {"instances": [
        {"status": "RUNNING", "tags": {"items": ["server"]}, "labels": {"k": "v"},
         "networkInterfaces": [{"networkIP": "10.0.0.2"}]}]}}})");
    const std::string query = "provider=gce tag_value=server";
    EXPECT_EQ(find(query), "10.0.0.1 10.0.0.2");
    EXPECT_EQ(find(query + " zone_pattern=eu-.*|us"), "10.0.0.1");
    EXPECT_EQ(find("provider=gce label_key=k label_value=v"), "10.0.0.2");

    api_.on({"/projects/q/"}, R"({"error": {"code": 403, "message": "denied"}})", "403 Forbidden");
    EXPECT_EQ(find(query + " project_name=q"),
              "list Compute Engine instances: bad response code: 403: denied");
    api_.on({"pageToken"}, "{\"items\":" + std::string(100'000, '[') + std::string(100'000, ']') + "}");
    EXPECT_TRUE(find(query).ends_with("expected a JSON object"));
}

TEST_F(DiscoverTest, ComputeEngineFiltersOnTheServer) {
    api_.on({"/default/token "}, R"({"access_token": "t"})");
    api_.on({"/instances?"}, R"({"items": {"zones/a": {"instances": [
        {"status": "RUNNING", "tags": {"items": ["srv"]}, "labels": {"k": "v"},
         "networkInterfaces": [{"networkIP": "10.0.0.1"}]}]}}})");
    const auto sent = [&](const std::string& name, const std::string& value) {
        return api_.last_request().find(encode_parameters({{name, value}}) + "&") != std::string::npos;
    };
    const std::string query = "provider=gce project_name=p tag_value=srv label_key=k label_value=v";
    const std::string fields =
        "items/*/instances(labels,networkInterfaces/networkIP,status,tags/items),nextPageToken";
    EXPECT_EQ(find(query), "10.0.0.1");
    EXPECT_TRUE(sent("filter", R"((status="RUNNING") AND (tags.items:"srv") AND (labels.k="v"))"));
    EXPECT_TRUE(sent("fields", fields));
    api_.on({"filter="}, R"({"error": {"message": "invalid filter"}})", "400 Bad Request");
    EXPECT_EQ(find(query), "10.0.0.1");
    EXPECT_TRUE(sent("fields", fields));
}

TEST_F(DiscoverTest, AFailingMetadataServiceDoesNotSelectAnotherRegion) {
    api_.environment.variables["AWS_REGION"] = "eu-west-2";
    api_.on({"/eu-west-2/ec2/"}, ec2_page("<privateIpAddress>10.0.0.1</privateIpAddress>", ""));
    EXPECT_EQ(find(aws_), "10.0.0.1");
    api_.on({"/placement/region "}, "", "503 Unavailable");
    EXPECT_EQ(find(aws_), "region is not set: metadata service: bad response code: 503 (after 6 attempts)");
}

TEST_F(DiscoverTest, Azure) {
    const auto page = [](const std::string& role, const std::string& address, const std::string& next) {
        return R"({"value": [{"tags": {"Role": ")" + role +
               R"("}, "properties": {"ipConfigurations": [{"properties": {"privateIPAddress": ")" + address +
               R"("}}]}}], "nextLink": )" + (next.empty() ? "null" : '"' + next + '"') + "}";
    };
    api_.on({"/compute/subscriptionId?", "Metadata: true"}, "s");
    api_.on({"/identity/oauth2/token?", "resource=https%3A%2F%2Fmanagement.azure.com%2F"},
            R"({"access_token": "managed"})");
    api_.on({"/subscriptions/s/providers/Microsoft.Network/networkInterfaces?", "Bearer managed"},
            page("client", "10.0.0.1", api_.url() + "/second"));
    api_.on({"/second ", "Bearer managed"}, page("server", "10.0.0.2", ""));
    const std::string tagged = "provider=azure tag_name=role tag_value=server";
    EXPECT_EQ(find(tagged), "10.0.0.2");

    testing::FakeApi other;
    api_.on({"/second "}, page("server", "10.0.0.2", other.url()));
    EXPECT_TRUE(find(tagged).starts_with("list Azure network interfaces: nextLink leads to "));
    EXPECT_EQ(other.last_request(), "");

    const std::string scale_set =
        "provider=azure resource_group=g vm_scale_set=v tenant_id=t client_id=c secret_access_key=";
    api_.on({"POST "}, R"({"error": "invalid_client", "error_description": "wrong secret"})",
            "401 Unauthorized");
    api_.on({"POST /t/oauth2/v2.0/token ", "client_id=c&client_secret=a%2B&"}, R"({"access_token": "app"})");
    api_.on({"/resourceGroups/g/", "/virtualMachineScaleSets/v/networkInterfaces?", "Bearer app"},
            page("", "10.0.0.3", ""));
    EXPECT_EQ(find(scale_set + "a+"), "10.0.0.3");
    EXPECT_EQ(find(scale_set + "b"), "request a token: bad response code: 401: invalid_client: wrong secret");
}

TEST_F(DiscoverTest, CancellationInterruptsAStalledRequest) {
    const http::testing::Server stalled([&](http::testing::Peer& peer) {
        peer.read_request();
        api_.canceller.cancel();
        peer.read();
    });
    EXPECT_EQ(find(aws_ + " region=r endpoint=" + stalled.url()), "list EC2 instances: cancelled");
}

}  // namespace
}  // namespace drover::cloud
