// SPDX-License-Identifier: Apache-2.0
// Finds running EC2 instances by tag, with DescribeInstances.
#include "base/escape.h"
#include "cloud/aws_request.h"
#include "cloud/aws_settings.h"
#include "cloud/metadata.h"
#include "cloud/providers.h"

namespace drover::cloud {
namespace {

Result<http::Url> parse_ec2_endpoint(const std::string& text) {
    return http::parse_url(text.find("://") == text.npos ? "https://" + text : text).context("endpoint");
}

// Prefers the instance's region to AWS_REGION, which may be set for another service.
Result<std::string> ec2_region(const DiscoverQuery& query, const Session& session,
                               const AwsSettings& settings) {
    if (query.has("region")) return query.get("region");
    auto region = aws_instance_region(session, settings);
    if (!region && region.error().retry() == Retry::No && !settings.default_region.empty())
        return settings.default_region;
    return std::move(region).context("region is not set");
}

void add_ec2_addresses(const Document& instance, const std::string& type, Addresses& out) {
    if (type != "public_v6")
        return out.push_back(instance[type == "public_v4" ? "ipAddress" : "privateIpAddress"].text);
    for (const Document* interface : instance["networkInterfaceSet"].all("item"))
        for (const Document* address : (*interface)["ipv6AddressesSet"].all("item"))
            out.push_back((*address)["ipv6Address"].text);
}

}  // namespace

Status validate_aws(const DiscoverQuery& query) {
    if (!query.has("tag_key") || !query.has("tag_value"))
        return make_error(Code::InvalidArgument, "tag_key and tag_value are required");
    const std::string type = query.get("addr_type", "private_v4");
    if (type != "private_v4" && type != "public_v4" && type != "public_v6")
        return make_error(Code::InvalidArgument,
                          "addr_type is \"{}\", expected private_v4, public_v4 or public_v6", visible(type));
    if (const std::string service = query.get("service", "ec2"); service != "ec2")
        return make_error(Code::InvalidArgument,
                          "service is \"{}\", expected ec2; use exec= for other services", visible(service));
    if (query.has("access_key_id") != query.has("secret_access_key"))
        return make_error(Code::InvalidArgument, "access_key_id and secret_access_key must be set together");
    // Other implementations of the API have region names of their own.
    if (const std::string region = query.get("region"); percent_encode(region, "-") != region)
        return make_error(Code::InvalidArgument, R"(region is "{}", expected a name like "eu-west-1")",
                          visible(region));
    if (query.has("endpoint")) DROVER_CHECK(parse_ec2_endpoint(query.get("endpoint")));
    return {};
}

Result<Addresses> discover_aws(const DiscoverQuery& query, const Session& session) {
    DROVER_TRY(const AwsSettings settings, AwsSettings::load(session.environment()));
    const Session ec2(session, settings.client_options);
    AwsRequest request{.service = "ec2"};
    DROVER_TRY(request.region, ec2_region(query, session, settings));
    DROVER_TRY(request.endpoint, query.has("endpoint") ? parse_ec2_endpoint(query.get("endpoint"))
                                                       : settings.endpoint(request.service, request.region));
    Credentials keys{query.get("access_key_id"), query.get("secret_access_key"), query.get("session_token")};
    if (keys.key_id.empty()) {
        DROVER_TRY(keys, aws_credentials(session, "", request.region));
    }
    Addresses addresses;
    const auto read_page = [&](const std::string& token) -> Result<std::string> {
        request.query = {{"Action", "DescribeInstances"},
                         {"Version", "2016-11-15"},
                         {"Filter.1.Name", "tag:" + query.get("tag_key")},
                         {"Filter.1.Value.1", query.get("tag_value")},
                         {"Filter.2.Name", "instance-state-name"},
                         {"Filter.2.Value.1", "running"},
                         {"MaxResults", "500"},
                         {"NextToken", token}};
        DROVER_TRY(const std::string body, ec2.call(sign_aws_request(request, keys, unix_now())));
        DROVER_TRY(const Document page, parse_xml(body, "DescribeInstancesResponse"));
        for (const Document* reservation : page["reservationSet"].all("item"))
            for (const Document* instance : (*reservation)["instancesSet"].all("item"))
                add_ec2_addresses(*instance, query.get("addr_type"), addresses);
        return page["nextToken"].text;
    };
    DROVER_CHECK(for_each_page(read_page).context("list EC2 instances"));
    return addresses;
}

}  // namespace drover::cloud
