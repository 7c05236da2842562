// SPDX-License-Identifier: Apache-2.0
// Finds Azure network interfaces by tag or by scale set, with the Resource Manager API.
#include <algorithm>

#include "base/escape.h"
#include "base/strings.h"
#include "cloud/credentials.h"
#include "cloud/metadata.h"
#include "cloud/providers.h"

namespace drover::cloud {
namespace {

struct AzureCloud {
    std::string authority, resource_manager;
};

Result<AzureCloud> azure_cloud(const DiscoverQuery& query) {
    const std::string name = to_lower(query.get("environment", "AzurePublicCloud"));
    if (name == "azurepubliccloud")
        return AzureCloud{"https://login.microsoftonline.com", "https://management.azure.com"};
    if (name == "azureusgovernmentcloud")
        return AzureCloud{"https://login.microsoftonline.us", "https://management.usgovcloudapi.net"};
    if (name == "azurechinacloud")
        return AzureCloud{"https://login.chinacloudapi.cn", "https://management.chinacloudapi.cn"};
    return make_error(
        Code::InvalidArgument,
        "environment is \"{}\", expected AzurePublicCloud, AzureUSGovernmentCloud or AzureChinaCloud",
        visible(query.get("environment")));
}

Result<std::string> interfaces_path(const DiscoverQuery& query, const Session& session) {
    std::string id = query.get("subscription_id", session.environment().get({"ARM_SUBSCRIPTION_ID"}));
    if (id.empty()) {
        DROVER_TRY(
            id, azure_metadata(session, "instance/compute/subscriptionId?api-version=2021-02-01&format=text")
                    .context("subscription_id is not set"));
    }
    const std::string subscription = "/subscriptions/" + http::escape_segment(id);
    if (query.has("tag_name"))
        return subscription + "/providers/Microsoft.Network/networkInterfaces?api-version=2023-09-01";
    return fmt::format(
        "{}/resourceGroups/{}/providers/Microsoft.Compute/virtualMachineScaleSets/{}"
        "/networkInterfaces?api-version=2018-10-01",
        subscription, http::escape_segment(query.get("resource_group")),
        http::escape_segment(query.get("vm_scale_set")));
}

// Azure's tag names are case-insensitive, but its tag values are not.
bool is_wanted_interface(const Document& interface, const DiscoverQuery& query) {
    const std::string name = to_lower(query.get("tag_name")), value = query.get("tag_value");
    return name.empty() || std::ranges::any_of(interface["tags"].children, [&](const Document& tag) {
               return to_lower(tag.name) == name && tag.text == value;
           });
}

}  // namespace

Status validate_azure(const DiscoverQuery& query) {
    const bool tag = query.has("tag_name"), scale_set = query.has("vm_scale_set");
    if (tag == scale_set || tag != query.has("tag_value") || scale_set != query.has("resource_group"))
        return make_error(Code::InvalidArgument,
                          "expected either tag_name and tag_value, or resource_group and vm_scale_set");
    DROVER_CHECK(azure_cloud(query));
    return {};
}

Result<Addresses> discover_azure(const DiscoverQuery& query, const Session& session) {
    const Environment& environment = session.environment();
    DROVER_TRY(const AzureCloud cloud, azure_cloud(query));
    DROVER_TRY(const std::string path, interfaces_path(query, session));
    DROVER_TRY(const http::Url first,
               http::parse_url(environment.url({"ARM_ENDPOINT"}, cloud.resource_manager) + path));
    const AzureIdentity identity{
        .authority = environment.url({"AZURE_AUTHORITY_HOST"}, cloud.authority),
        .tenant_id = query.get("tenant_id", environment.get({"ARM_TENANT_ID", "AZURE_TENANT_ID"})),
        .client_id = query.get("client_id", environment.get({"ARM_CLIENT_ID", "AZURE_CLIENT_ID"})),
        .client_secret =
            query.get("secret_access_key", environment.get({"ARM_CLIENT_SECRET", "AZURE_CLIENT_SECRET"})),
        .federated_token_file = environment.get({"AZURE_FEDERATED_TOKEN_FILE"})};
    DROVER_TRY(const auto credentials, azure_credentials(session, identity, cloud.resource_manager));
    Addresses addresses;
    const auto read_page = [&](const std::string& link) -> Result<std::string> {
        DROVER_TRY(const http::Url url, http::parse_url(link.empty() ? first.text() : link));
        if (url.origin() != first.origin())  // the token must not reach another host
            return make_error(Code::DataLoss, "nextLink leads to {}, expected {}", url.origin(),
                              first.origin());
        const http::Request request{.url = url.text(),
                                    .headers = {{"Authorization", "Bearer " + credentials.token}}};
        DROVER_TRY(const Document page, session.call_json(request));
        for (const Document* interface : page.all("value")) {
            if (!is_wanted_interface(*interface, query)) continue;
            for (const Document* configuration : (*interface)["properties"].all("ipConfigurations"))
                addresses.push_back((*configuration)["properties"]["privateIPAddress"].text);
        }
        return page["nextLink"].text;
    };
    DROVER_CHECK(for_each_page(read_page).context("list Azure network interfaces"));
    return addresses;
}

}  // namespace drover::cloud
