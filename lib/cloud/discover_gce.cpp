// SPDX-License-Identifier: Apache-2.0
// Finds running Compute Engine instances by network tag or label, with instances.aggregatedList.
#include <algorithm>

#include "base/regex.h"
#include "cloud/credentials.h"
#include "cloud/metadata.h"
#include "cloud/providers.h"
#include "http/service_error.h"

namespace drover::cloud {
namespace {

constexpr const char* kInstanceFields =
    "items/*/instances(labels,networkInterfaces/networkIP,status,tags/items),nextPageToken";

// Matches the keys of the aggregated list, such as "zones/europe-west1-b".
Result<Regex> zone_matcher(const DiscoverQuery& query) {
    const std::string pattern = query.get("zone_pattern", ".*");
    DROVER_CHECK(Regex::compile(pattern).context("zone_pattern"));
    return Regex::compile("^zones/(?:" + pattern + ")$");
}

std::string instance_filter(const DiscoverQuery& query) {
    std::string filter = R"((status="RUNNING"))";
    if (query.has("tag_value")) filter += fmt::format(" AND (tags.items:{:?})", query.get("tag_value"));
    if (query.has("label_key"))
        filter += fmt::format(" AND (labels.{}={:?})", query.get("label_key"), query.get("label_value"));
    return filter;
}

// Repeats the filter, which the API may have rejected and whose match of tags need not be exact.
bool is_wanted_instance(const Document& instance, const DiscoverQuery& query) {
    if (instance["status"].text != "RUNNING") return false;
    if (query.has("label_key") && instance["labels"][query.get("label_key")].text != query.get("label_value"))
        return false;
    const std::string tag = query.get("tag_value");
    return tag.empty() || std::ranges::count(instance["tags"].all("items"), tag, &Document::text) > 0;
}

}  // namespace

Status validate_gce(const DiscoverQuery& query) {
    if (query.has("label_key") != query.has("label_value"))
        return make_error(Code::InvalidArgument, "label_key and label_value must be set together");
    if (!query.has("tag_value") && !query.has("label_key"))
        return make_error(Code::InvalidArgument, "expected tag_value, or label_key and label_value");
    DROVER_CHECK(zone_matcher(query));
    return {};
}

Result<Addresses> discover_gce(const DiscoverQuery& query, const Session& session) {
    DROVER_TRY(const Regex zones, zone_matcher(query));
    std::string project = query.get("project_name");
    if (project.empty()) {
        DROVER_TRY(project,
                   google_metadata(session, "project/project-id").context("project_name is not set"));
    }
    DROVER_TRY(const auto credentials,
               google_credentials(session, "compute.readonly", query.get("credentials_file")));
    const std::string api = session.environment().url({"CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE"},
                                                      "https://compute.googleapis.com/compute/v1");
    const std::string url =
        fmt::format("{}/projects/{}/aggregated/instances?", api, http::escape_segment(project));
    Addresses addresses;
    std::string filter = instance_filter(query);
    const auto read_page = [&](const std::string& token) -> Result<std::string> {
        const Parameters parameters{{"returnPartialSuccess", "true"},  // a zone's outage must not hide others
                                    {"fields", kInstanceFields},
                                    {"filter", filter},
                                    {"maxResults", "500"},
                                    {"pageToken", token}};
        const http::Request request{.url = url + encode_parameters(parameters),
                                    .headers = {{"Authorization", "Bearer " + credentials.token}}};
        DROVER_TRY(const Document page, session.call_json(request));
        for (const Document& zone : page["items"].children) {
            DROVER_TRY(const bool selected, zones.matches(zone.name));
            if (!selected) continue;
            for (const Document* instance : zone.all("instances"))
                if (is_wanted_instance(*instance, query))
                    addresses.push_back((*instance)["networkInterfaces"]["networkIP"].text);
        }
        return page["nextPageToken"].text;
    };
    Status listed = for_each_page(read_page);
    // Google does not document filters on lists, such as the tags.
    const auto* refusal = listed ? nullptr : listed.error().detail<http::ServiceStatus>();
    if (refusal && refusal->status == 400) {
        filter.clear();
        listed = for_each_page(read_page);
    }
    DROVER_CHECK(std::move(listed).context("list Compute Engine instances"));
    return addresses;
}

}  // namespace drover::cloud
