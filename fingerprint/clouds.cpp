// SPDX-License-Identifier: Apache-2.0
// Reads cloud instance metadata into Nomad's node attributes. A metadata service is queried only if the
// firmware (DMI) identifies its cloud, because elsewhere anyone could own that address.
#include "base/clock.h"
#include "base/json.h"
#include "base/strings.h"
#include "cloud/metadata.h"
#include "fingerprint/detector.h"

namespace drover::fingerprint {
namespace {

bool firmware_matches(const Input& input, const char* file, std::string_view text) {
    return input.clouds == Clouds::Ask &&
           to_lower(read_line(input, fmt::format("/sys/class/dmi/id/{}", file))).find(text) !=
               std::string::npos;
}

// Returns the URL that the environment variable sets, or else `base` followed by `path`.
std::string metadata_url(const char* variable, const char* path,
                         const std::string& base = "http://169.254.169.254") {
    const char* other = std::getenv(variable);
    std::string url = other != nullptr && *other != '\0' ? other : fmt::format("{}/{}", base, path);
    if (!url.ends_with('/')) url += '/';
    return url;
}

class Metadata {
 public:
    using Service = cloud::MetadataService;

    Metadata(model::Node& node, std::string cloud, std::string url, http::Headers headers = {},
             Service::Protocol protocol = Service::Protocol::Plain)
        : node_(node),
          cloud_(std::move(cloud)),
          url_(std::move(url)),
          service_(session_, {url_, std::move(headers), protocol, Service::Presence::Expected}) {}

    // Returns an empty string for a missing value, and after a failure, which it records in `status`. Once
    // the service is unavailable, later calls send nothing.
    std::string get(const std::string& path) {
        if (unavailable_) return "";
        const auto value = service_.get(path);
        if (value) return std::string(trim(*value));
        if (value.error().code() == Code::NotFound) return "";
        unavailable_ = value.error().retry() == Retry::Yes;
        if (status) status = make_error(Code::Unavailable, "{}: {}", url_, value.error().message());
        return "";
    }
    nlohmann::json get_json(const std::string& path) { return try_parse_json(get(path)); }

    std::string set(std::string_view key, const std::string& value, std::string_view kind = "") {
        constexpr size_t kValueBytesMax = 1024;  // longer values, such as scripts or key lists, are skipped
        constexpr int kAttributesMax = 512;
        constexpr std::string_view kUnique = "unique.";
        const bool unique = key.starts_with(kUnique);
        if (!value.empty() && value.size() <= kValueBytesMax && ++count_ <= kAttributesMax)
            set_attribute(node_,
                          valid_utf8(fmt::format("{}platform.{}.{}{}", unique ? kUnique : "", cloud_, kind,
                                                 key.substr(unique ? kUnique.size() : 0))),
                          valid_utf8(value));
        return value;
    }
    void link(const char* name, const std::string& id) {
        if (!id.empty()) (*node_.mutable_links())[name] = valid_utf8(id);
    }

    Status status;

 private:
    model::Node& node_;
    const std::string cloud_, url_;
    const cloud::Environment environment_;
    http::Canceller canceller_;
    const cloud::Session session_{environment_, canceller_, {.deadline = mono_now() + 5 * kSecond}};
    Service service_;
    bool unavailable_ = false;
    int count_ = 0;
};

std::string last_segment(const std::string& path) {
    return path.substr(path.rfind('/') + 1);
}

}  // namespace

Status detect_aws(const Input& input, model::Node& node) {
    if (!firmware_matches(input, "sys_vendor", "amazon") &&
        !firmware_matches(input, "bios_version", "amazon"))
        return {};
    const auto settings = cloud::AwsSettings::load(cloud::Environment::of_process());
    if (!settings) return Error(Code::FailedPrecondition, settings.error().message());
    Metadata aws(node, "aws", metadata_url("AWS_ENV_URL", "latest/", settings->metadata_url), {},
                 Metadata::Service::Protocol::Aws);
    const auto take = [&aws](const std::string& key, std::string_view unique = "") {
        return aws.set(fmt::format("{}{}", unique, replace_all(key, "/", ".")), aws.get("meta-data/" + key));
    };
    for (const char* key : {"ami-id", "instance-life-cycle", "instance-type"}) take(key);
    for (const char* key : {"hostname", "local-hostname", "local-ipv4", "public-hostname", "public-ipv4"})
        take(key, "unique.");
    if (const auto mac = take("mac", "unique."); !mac.empty()) {
        const auto addresses = aws.get(fmt::format("meta-data/network/interfaces/macs/{}/ipv6s", mac));
        aws.set("unique.public-ipv6", addresses.substr(0, addresses.find('\n')));
    }
    const auto zone = take("placement/availability-zone"), id = take("instance-id", "unique.");
    if (!id.empty()) aws.link("aws.ec2", zone + "." + id);
    return aws.status;
}

Status detect_gce(const Input& input, model::Node& node) {
    if (!firmware_matches(input, "product_name", "google compute engine")) return {};
    Metadata gce(node, "gce", metadata_url("GCE_ENV_URL", "computeMetadata/v1/instance/"),
                 {{"Metadata-Flavor", "Google"}});
    gce.link("gce", gce.set("unique.id", gce.get("id")));
    gce.set("unique.hostname", gce.get("hostname"));
    for (const char* key : {"cpu-platform", "scheduling/automatic-restart", "scheduling/on-host-maintenance",
                            "scheduling/preemptible"})
        gce.set(replace_all(key, "/", "."), gce.get(key));
    for (const char* key : {"machine-type", "zone"}) gce.set(key, last_segment(gce.get(key)));
    for (const auto& interface : gce.get_json("network-interfaces/?recursive=true")) {
        const auto network = last_segment(text_at(interface, "network"));
        if (network.empty()) continue;
        gce.set("network." + network, "true");
        gce.set(fmt::format("unique.network.{}.ip", network), text_at(interface, "ip"));
        int number = 0;
        for (const auto& access : interface.value("accessConfigs", nlohmann::json()))
            gce.set(fmt::format("unique.network.{}.external-ip.{}", network, number++),
                    text_at(access, "externalIp"));
    }
    for (const auto& tag : gce.get_json("tags"))
        if (tag.is_string()) gce.set(tag.get<std::string>(), "true", "tag.");
    if (const auto attributes = gce.get_json("attributes/?recursive=true"); attributes.is_object())
        for (const auto& item : attributes.items())
            if (item.value().is_string() && item.key().find("script") == std::string::npos &&
                item.key() != "user-data")
                gce.set(item.key(), std::string(trim(item.value().get<std::string>())), "attr.");
    return gce.status;
}

Status detect_azure(const Input& input, model::Node& node) {
    if (!firmware_matches(input, "chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77")) return {};
    Metadata azure(node, "azure", metadata_url("AZURE_ENV_URL", "metadata/instance/"),
                   {{"Metadata", "true"}});
    const auto take = [&azure](const char* key, const std::string& path) {
        return azure.set(key, azure.get(path + "?api-version=2019-06-04&format=text"));
    };
    azure.link("azure", take("unique.id", "compute/vmId"));
    take("unique.name", "compute/name");
    take("location", "compute/location");
    take("resource-group", "compute/resourceGroupName");
    take("scale-set", "compute/vmScaleSetName");
    take("vm-size", "compute/vmSize");
    take("zone", "compute/zone");
    const std::string first = "network/interface/0/";
    take("unique.local-ipv4", first + "ipv4/ipAddress/0/privateIpAddress");
    take("unique.public-ipv4", first + "ipv4/ipAddress/0/publicIpAddress");
    take("unique.local-ipv6", first + "ipv6/ipAddress/0/privateIpAddress");
    take("unique.public-ipv6", first + "ipv6/ipAddress/0/publicIpAddress");
    take("unique.mac", first + "macAddress");
    for (const auto& tag : azure.get_json("compute/tagsList?api-version=2019-06-04&format=json"))
        azure.set(text_at(tag, "name"), text_at(tag, "value"), "tag.");
    return azure.status;
}

Status detect_digitalocean(const Input& input, model::Node& node) {
    if (!firmware_matches(input, "sys_vendor", "digitalocean")) return {};
    Metadata ocean(node, "digitalocean", metadata_url("DO_ENV_URL", "metadata/v1/"));
    ocean.link("digitalocean", ocean.set("unique.id", ocean.get("id")));
    ocean.set("unique.hostname", ocean.get("hostname"));
    ocean.set("region", ocean.get("region"));
    ocean.set("unique.mac", ocean.get("interfaces/public/0/mac"));
    for (const char* side : {"private", "public"})
        for (const char* family : {"ipv4", "ipv6"})
            ocean.set(fmt::format("unique.{}-{}", side, family),
                      ocean.get(fmt::format("interfaces/{}/0/{}/address", side, family)));
    return ocean.status;
}

}  // namespace drover::fingerprint
