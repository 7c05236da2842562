// SPDX-License-Identifier: Apache-2.0
#include "cloud/aws_settings.h"

#include <algorithm>
#include <array>

#include "base/escape.h"
#include "base/regex.h"
#include "base/strings.h"
#include "cloud/aws_profile.h"

namespace drover::cloud {
namespace {

struct Partition {
    std::string_view region_prefix, domain, dual_stack_domain;
};

// The first match applies.
constexpr auto kPartitions = std::to_array<Partition>({
    {"cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"},
    {"eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"},
    {"eusc-", "amazonaws.eu", "api.amazonwebservices.eu"},
    {"us-iso-", "c2s.ic.gov", "api.aws.ic.gov"},
    {"us-isob-", "sc2s.sgov.gov", "api.aws.scloud"},
    {"us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"},
    {"", "amazonaws.com", "api.aws"},  // includes GovCloud
});

// Looks up a setting whose variable is its key in upper case, with the prefix "AWS_".
struct SettingSources {
    const Environment& environment;
    AwsProfile profile;

    std::string text(const std::string& key) {
        return environment.get({"AWS_" + to_upper(key)}, profile[key]);
    }

    // Returns true for `on`, and false for `off` or no value. Ignores case.
    Result<bool> choice(const std::string& key, std::string_view on = "true",
                        std::string_view off = "false") {
        const std::string value = text(key);
        if (to_lower(value) == to_lower(on)) return true;
        if (value.empty() || to_lower(value) == to_lower(off)) return false;
        return make_error(Code::InvalidArgument, R"(AWS_{} or the profile's {} is "{}", expected {} or {})",
                          to_upper(key), key, visible(value), on, off);
    }
};

Result<std::map<std::string, std::string>> read_endpoint_overrides(SettingSources& sources) {
    std::map<std::string, std::string> urls;
    DROVER_TRY(const bool ignored, sources.choice("ignore_configured_endpoint_urls"));
    if (ignored) return urls;
    AwsProfile services;
    if (const std::string name = sources.profile["services"]; !name.empty()) {
        DROVER_TRY(services, read_aws_services(sources.environment, name));
    }
    for (const std::string service : {"ec2", "s3", "sts"}) {
        const std::string& own = services[service + ".endpoint_url"];
        urls[service] = sources.environment.url({"AWS_ENDPOINT_URL_" + to_upper(service), "AWS_ENDPOINT_URL"},
                                                own.empty() ? sources.profile["endpoint_url"] : own);
    }
    return urls;
}

}  // namespace

Result<AwsSettings> AwsSettings::load(const Environment& environment, const std::string& profile) {
    DROVER_TRY(const auto found,
               read_aws_profile(environment, profile.empty() ? selected_aws_profile(environment) : profile));
    SettingSources sources{environment, found.value_or(AwsProfile())};
    AwsSettings settings;
    settings.default_region =
        environment.get({"AWS_REGION", "AWS_DEFAULT_REGION"}, sources.profile["region"]);
    DROVER_TRY(settings.fips, sources.choice("use_fips_endpoint"));
    DROVER_TRY(settings.dual_stack, sources.choice("use_dualstack_endpoint"));
    DROVER_TRY(settings.endpoint_overrides, read_endpoint_overrides(sources));

    DROVER_TRY(const bool ipv6, sources.choice("ec2_metadata_service_endpoint_mode", "IPv6", "IPv4"));
    std::string metadata = sources.profile["ec2_metadata_service_endpoint"];
    if (metadata.empty()) metadata = ipv6 ? "[fd00:ec2::254]" : "169.254.169.254";
    settings.metadata_url = environment.url({"AWS_EC2_METADATA_SERVICE_ENDPOINT"}, metadata, "http");
    settings.metadata_disabled = to_lower(environment.get({"AWS_EC2_METADATA_DISABLED"})) == "true";

    settings.client_options.proxy = environment.proxy();
    settings.client_options.tls.ca_file = sources.text("ca_bundle");
    return settings;
}

std::string AwsSettings::endpoint_override(const std::string& service) const {
    const auto found = endpoint_overrides.find(service);
    return found == endpoint_overrides.end() ? "" : found->second;
}

Result<http::Url> AwsSettings::endpoint(const std::string& service, const std::string& region) const {
    if (const std::string url = endpoint_override(service); !url.empty())
        return http::parse_url(url).context(fmt::format("the agent's {} endpoint", to_upper(service)));
    // Jobs choose regions, and other names could lead to a customer's host: "sts.s3.amazonaws.com" is a
    // bucket.
    if (!is_aws_region(region))
        return make_error(Code::InvalidArgument, R"(region is "{}", expected a name like "eu-west-1")",
                          visible(region));
    const Partition& partition = *std::ranges::find_if(
        kPartitions, [&](const Partition& candidate) { return region.starts_with(candidate.region_prefix); });
    if (service == "s3") {
        if (fips && region.starts_with("cn-"))
            return make_error(
                Code::InvalidArgument,
                "S3 has no FIPS endpoint in {}: unset AWS_USE_FIPS_ENDPOINT or use_fips_endpoint", region);
        return http::parse_url(fmt::format("https://s3{}{}.{}.{}", fips ? "-fips" : "",
                                           dual_stack ? ".dualstack" : "", region, partition.domain));
    }
    // GovCloud's ordinary IPv4 endpoints are its FIPS endpoints.
    const bool fips_host = fips && (dual_stack || !region.starts_with("us-gov-"));
    return http::parse_url(fmt::format("https://{}{}.{}.{}", service, fips_host ? "-fips" : "", region,
                                       dual_stack ? partition.dual_stack_domain : partition.domain));
}

bool is_aws_region(const std::string& name) {
    static const Regex kPattern = *Regex::compile(R"(\A[a-z]{2,4}(-[a-z]+)+-[0-9]+\z)");
    return kPattern.matches(name).value_or(false);
}

std::optional<std::string> strip_aws_domain(std::string_view host) {
    for (const Partition& partition : kPartitions)
        if (const std::string suffix = fmt::format(".{}", partition.domain); host.ends_with(suffix))
            return std::string(host.substr(0, host.size() - suffix.size()));
    return std::nullopt;
}

}  // namespace drover::cloud
