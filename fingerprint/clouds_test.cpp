// SPDX-License-Identifier: Apache-2.0
// Tests cloud detection with a local fake metadata service and a fake /sys.
#include <gtest/gtest.h>

#include "base/files.h"
#include "base/strings.h"
#include "fingerprint/detector.h"
#include "http/testing/server.h"

namespace drover::fingerprint {
namespace {

class Cloud : public testing::Test {
 protected:
    Cloud() {
        char name[] = "/tmp/drover-cloud-XXXXXX";
        root_ = ::mkdtemp(name);
        EXPECT_TRUE(make_dirs(root_ + "/sys/class/dmi/id"));
        for (const char* variable : {"AWS_ENV_URL", "GCE_ENV_URL", "AZURE_ENV_URL", "DO_ENV_URL"})
            ::setenv(variable, service_.url().c_str(), 1);
        for (const char* variable : {"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"})
            ::setenv(variable, "/nonexistent", 1);
    }
    ~Cloud() override { EXPECT_TRUE(remove_tree(root_)); }

    void firmware(const char* file, const char* text) {
        EXPECT_TRUE(write_file(root_ + "/sys/class/dmi/id/" + file, text));
    }
    std::string found(Clouds clouds = Clouds::Ask) {
        const agentconfig::AgentConfig config;
        model::Node node;
        for (auto* detect : {detect_aws, detect_gce, detect_azure, detect_digitalocean})
            if (const auto done = detect({config, "", root_, clouds}, node); !done)
                return done.error().message();
        std::set<std::string> lines;
        for (const auto* map : {&node.attributes(), &node.links()})
            for (const auto& [key, value] : *map) lines.insert(key + "=" + value);
        return join({lines.begin(), lines.end()}, " ");
    }

    // Replaces the next response for a path. An empty status closes the connection.
    void fail_once(const std::string& path, const std::string& status) {
        const std::lock_guard lock(failures_mutex_);
        failures_[path] = status;
    }
    std::optional<std::string> take_failure(const std::string& path) {
        const std::lock_guard lock(failures_mutex_);
        const auto entry = failures_.extract(path);
        return entry ? std::optional(entry.mapped()) : std::nullopt;
    }

    std::string retry_after_ = "0";
    std::string root_, header_;  // every request must contain header_
    std::map<std::string, std::string> responses_;
    std::map<std::string, std::string> failures_;
    std::mutex failures_mutex_;
    http::testing::Server service_{[this](http::testing::Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            const auto target = split(request, ' ').at(1), path = target.substr(1, target.find('?') - 1);
            if (const auto failure = take_failure(path)) {
                if (failure->empty()) return;
                peer.answer("", *failure, "Retry-After: " + retry_after_ + "\r\n");
                continue;
            }
            const bool known = responses_.contains(path) &&
                               (request.starts_with("PUT") || request.find(header_) != request.npos);
            peer.answer(known ? responses_.at(path) : "", known ? "200 OK" : "404 Not Found");
        }
    }};
};

TEST_F(Cloud, QueriesOnlyIfEnabledAndTheFirmwareMatches) {
    firmware("sys_vendor", "Supermicro\n");
    EXPECT_EQ(found(), "");
    firmware("sys_vendor", "Amazon EC2\n");
    EXPECT_EQ(found(Clouds::Skip), "");
    EXPECT_EQ(service_.connections(), 0);
    ::setenv("AWS_ENV_URL", "http://127.0.0.1:1", 1);
    EXPECT_TRUE(found().starts_with("http://127.0.0.1:1/: ")) << found();
}

TEST(CloudRetries, FollowTheFingerprintBlock) {
    const Detector third_time{"env_aws", [](const Input&, model::Node& node) -> Status {
                                  if (node.mutable_name()->append("x").size() == 3) return {};
                                  return Error(Code::Unavailable, "no response");
                              }};
    const auto outcome = [&](const char* name, int retries, bool exit_on_failure) {
        agentconfig::AgentConfig config;
        auto& block = *config.mutable_client()->add_fingerprint();
        block.set_name(name);
        block.set_retry_interval(1);
        block.set_retry_attempts(retries);
        block.set_exit_on_failure(exit_on_failure);
        model::Node node;
        const auto found = run_with_retries(third_time, {config, "", ""}, node);
        return found ? Code::Ok : found.error().code();
    };
    EXPECT_EQ(outcome("env_aws", 2, true), Code::Ok);
    EXPECT_EQ(outcome("env_aws", -1, true), Code::Ok);
    EXPECT_EQ(outcome("env_aws", 1, false), Code::Unavailable);
    EXPECT_EQ(outcome("env_aws", 1, true), Code::InvalidArgument);
    EXPECT_EQ(outcome("env_gce", 2, true), Code::Unavailable);
}

TEST_F(Cloud, Aws) {
    firmware("sys_vendor", "Amazon EC2\n");
    header_ = "X-aws-ec2-metadata-token: t1";
    responses_ = {{"api/token", "t1"},
                  {"meta-data/instance-type", "p5.48xlarge"},
                  {"meta-data/instance-id", "i-1"},
                  {"meta-data/placement/availability-zone", "eu-west-1a"}};
    EXPECT_EQ(found(),
              "aws.ec2=eu-west-1a.i-1 platform.aws.instance-type=p5.48xlarge "
              "platform.aws.placement.availability-zone=eu-west-1a unique.platform.aws.instance-id=i-1");
}

TEST_F(Cloud, AwsReportsTheFirstIpv6Address) {
    firmware("sys_vendor", "Amazon EC2\n");
    responses_ = {{"meta-data/mac", "0a:01"},
                  {"meta-data/network/interfaces/macs/0a:01/ipv6s", "2001:db8::1\n2001:db8::2"}};
    EXPECT_EQ(found(), "unique.platform.aws.mac=0a:01 unique.platform.aws.public-ipv6=2001:db8::1");
}

TEST_F(Cloud, AwsUsesTheMetadataEndpointOfTheSdks) {
    firmware("sys_vendor", "Amazon EC2\n");
    responses_ = {{"latest/meta-data/ami-id", "ami-1"}};
    ::setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", service_.url().c_str(), 1);
    ::unsetenv("AWS_ENV_URL");
    EXPECT_EQ(found(), "platform.aws.ami-id=ami-1");
    ::setenv("AWS_ENV_URL", service_.url().c_str(), 1);
    ::unsetenv("AWS_EC2_METADATA_SERVICE_ENDPOINT");
}

TEST_F(Cloud, TransientFailuresAreRetried) {
    firmware("sys_vendor", "Amazon EC2\n");
    header_ = "X-aws-ec2-metadata-token: t1";
    responses_ = {{"api/token", "t1"}, {"meta-data/ami-id", "ami-1"}};
    fail_once("api/token", "");
    fail_once("meta-data/ami-id", "503 Unavailable");
    EXPECT_EQ(found(), "platform.aws.ami-id=ami-1");
}

// The error lets the fingerprint block retry, or stop the agent.
TEST_F(Cloud, OnlyNotFoundMeansAbsent) {
    firmware("sys_vendor", "DigitalOcean\n");
    retry_after_ = "3600";
    for (const std::string status : {"403", "429", "503"}) {
        fail_once("region", status + " Failure");
        const std::string error = found();
        EXPECT_NE(error.find("bad response code: " + status), std::string::npos) << error;
    }
}

TEST_F(Cloud, Gce) {
    firmware("product_name", "Google Compute Engine\n");
    header_ = "Metadata-Flavor: Google";
    responses_ = {
        {"id", "7"},
        {"zone", "projects/1/zones/us-east1-b"},
        {"tags", R"(["gpu", "unique.x", 3])"},
        {"attributes/", R"({"team": "ml", "startup-script": "secret"})"},
        {"network-interfaces/",
         R"([1, {"network": "a/net", "ip": "192.0.2.1", "accessConfigs": [{"externalIp": "192.0.2.2"}]}])"}};
    EXPECT_EQ(found(),
              "gce=7 platform.gce.attr.team=ml platform.gce.network.net=true platform.gce.tag.gpu=true "
              "platform.gce.zone=us-east1-b unique.platform.gce.id=7 "
              "unique.platform.gce.network.net.external-ip.0=192.0.2.2 "
              "unique.platform.gce.network.net.ip=192.0.2.1 unique.platform.gce.tag.x=true");
}

TEST_F(Cloud, AzureWithMalformedJson) {
    firmware("chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77\n");
    header_ = "Metadata: true";
    responses_ = {{"compute/vmId", "v"}, {"compute/vmSize", "ND96"}, {"compute/tagsList", "[{"}};
    EXPECT_EQ(found(), "azure=v platform.azure.vm-size=ND96 unique.platform.azure.id=v");
}

TEST_F(Cloud, DigitalOcean) {
    firmware("sys_vendor", "DigitalOcean\n");
    responses_ = {{"region", "ams3"}, {"interfaces/public/0/ipv4/address", "192.0.2.3"}};
    EXPECT_EQ(found(),
              "platform.digitalocean.region=ams3 unique.platform.digitalocean.public-ipv4=192.0.2.3");
}

}  // namespace
}  // namespace drover::fingerprint
