// SPDX-License-Identifier: Apache-2.0
// Tests how settings become endpoints. No request is sent.
#include "cloud/aws_settings.h"

#include <gtest/gtest.h>

namespace drover::cloud {
namespace {

// The hosts agree with botocore 1.43.
TEST(AwsEndpoints, DependOnPartitionFipsAndDualStack) {
    struct Case {
        const char *service, *region;
        bool fips, dual_stack;
        const char* expected;
    };
    const std::vector<Case> cases = {
        {"s3", "us-east-1", false, false, "s3.us-east-1.amazonaws.com"},
        {"s3", "us-gov-west-1", true, false, "s3-fips.us-gov-west-1.amazonaws.com"},
        {"s3", "eusc-de-east-1", true, true, "s3-fips.dualstack.eusc-de-east-1.amazonaws.eu"},
        {"s3", "cn-north-1", false, true, "s3.dualstack.cn-north-1.amazonaws.com.cn"},
        {"s3", "cn-north-1", true, false,
         "S3 has no FIPS endpoint in cn-north-1: unset AWS_USE_FIPS_ENDPOINT or use_fips_endpoint"},
        {"sts", "us-gov-west-1", true, false, "sts.us-gov-west-1.amazonaws.com"},
        {"sts", "us-gov-west-1", true, true, "sts-fips.us-gov-west-1.api.aws"},
        {"sts", "cn-north-1", false, true, "sts.cn-north-1.api.amazonwebservices.com.cn"},
        {"ec2", "us-iso-east-1", true, false, "ec2-fips.us-iso-east-1.c2s.ic.gov"},
        {"ec2", "us-isob-east-1", false, false, "ec2.us-isob-east-1.sc2s.sgov.gov"},
        {"ec2", "eu-isoe-west-1", false, true, "ec2.eu-isoe-west-1.api.cloud-aws.adc-e.uk"},
        {"ec2", "us-isof-south-1", false, false, "ec2.us-isof-south-1.csp.hci.ic.gov"},
        {"sts", "s3-eu-west-1", false, false,
         R"(region is "s3-eu-west-1", expected a name like "eu-west-1")"},
    };
    for (const Case& one : cases) {
        AwsSettings settings;
        settings.fips = one.fips;
        settings.dual_stack = one.dual_stack;
        const auto url = settings.endpoint(one.service, one.region);
        EXPECT_EQ(url ? url->host : url.error().message(), one.expected);
    }
}

TEST(AwsEndpoints, DomainsOfAllPartitionsAreRecognized) {
    for (const std::string domain : {"amazonaws.com", "amazonaws.com.cn", "amazonaws.eu", "c2s.ic.gov"})
        EXPECT_EQ(strip_aws_domain("b.s3." + domain), "b.s3");
    for (const char* host : {"s3.amazonaws.com.test", "s3.notamazonaws.com", "amazonaws.com"})
        EXPECT_EQ(strip_aws_domain(host), std::nullopt) << host;
}

TEST(AwsEndpoints, TheMetadataServiceHasAnIpv6Mode) {
    Environment environment{.variables = {{"HOME", "/nonexistent"}}};
    const auto url = [&] {
        const auto settings = AwsSettings::load(environment);
        return settings ? settings->metadata_url : settings.error().message();
    };
    EXPECT_EQ(url(), "http://169.254.169.254");
    environment.variables["AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE"] = "ipv6";
    EXPECT_EQ(url(), "http://[fd00:ec2::254]");
    EXPECT_EQ(http::parse_url(url())->host, "fd00:ec2::254");
    environment.variables["AWS_EC2_METADATA_SERVICE_ENDPOINT"] = "http://[::1]:1/";
    EXPECT_EQ(url(), "http://[::1]:1");
    environment.variables["AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE"] = "6";
    EXPECT_TRUE(url().ends_with("is \"6\", expected IPv6 or IPv4")) << url();
}

}  // namespace
}  // namespace drover::cloud
