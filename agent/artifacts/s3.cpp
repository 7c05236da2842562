// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/s3.h"

#include <libxml/parser.h>

#include <memory>
#include <mutex>

#include "base/escape.h"
#include "base/strings.h"
#include "http/url.h"

namespace drover::agent {
namespace {

constexpr const char* kDefaultRegion = "us-east-1";  // for host names without a region

// The parts of an AWS host name, such as "bucket.s3.eu-west-1.amazonaws.com" or "s3-eu-west-1.amazonaws.com".
struct AmazonHost {
    bool amazon = false;
    bool has_bucket = false;
    std::string region = kDefaultRegion;
};

AmazonHost read_host(const std::string& host) {
    AmazonHost out;
    const size_t end = host.rfind(".amazonaws.com");
    if (end == std::string::npos) return out;
    out.amazon = true;
    const std::string front = host.substr(0, end);
    // Bucket names may contain ".s3", so use the last occurrence.
    const size_t s3 =
        starts_with(front, "s3") && front.find(".s3") == std::string::npos ? 0 : front.rfind(".s3");
    if (s3 == std::string::npos) return out;
    out.has_bucket = s3 > 0;
    std::string service = front.substr(s3 > 0 ? s3 + 1 : 0);
    if (const size_t dot = service.rfind('.'); dot != std::string::npos)
        out.region = service.substr(dot + 1);
    else if (starts_with(service, "s3-"))
        out.region = service.substr(3);
    return out;
}

using XmlDocument = std::unique_ptr<xmlDoc, decltype(&xmlFreeDoc)>;

// Returns null for malformed or deeply nested input, and for a DTD, whose entities could expand without
// limit.
XmlDocument parse_xml(const std::string& xml) {
    static std::once_flag initialized;
    std::call_once(initialized, xmlInitParser);
    if (xml.find("<!DOCTYPE") != std::string::npos) return {nullptr, xmlFreeDoc};
    constexpr int kOptions = XML_PARSE_NONET | XML_PARSE_IGNORE_ENC | XML_PARSE_NOERROR | XML_PARSE_NOWARNING;
    return {xmlReadMemory(xml.data(), static_cast<int>(xml.size()), nullptr, "UTF-8", kOptions), xmlFreeDoc};
}

bool is_element(const xmlNode& node, std::string_view name) {
    return node.type == XML_ELEMENT_NODE && name == reinterpret_cast<const char*>(node.name);
}

Result<std::string> child_text(const xmlNode& parent, std::string_view name) {
    for (const xmlNode* child = parent.children; child != nullptr; child = child->next) {
        if (!is_element(*child, name)) continue;
        const std::unique_ptr<xmlChar, xmlFreeFunc> text(xmlNodeGetContent(child), xmlFree);
        if (text) return std::string(reinterpret_cast<const char*>(text.get()));
    }
    return make_error(Code::DataLoss, "the list of objects cannot be read: expected a {} element", name);
}

http::Request signed_get(const S3Location& place, AwsRequest request, int64_t now_ns) {
    request.host = place.host;
    http::Request out{.url = place.origin + aws_target(request)};
    if (!place.keys.id.empty()) out.headers = aws_signature(request, place.keys, place.region, now_ns);
    return out;
}

}  // namespace

Result<S3Location> parse_s3(const Source& source, const std::map<std::string, std::string>& environment) {
    DROVER_TRY(const http::Url url, http::parse_url(source.url));
    S3Location place;
    place.host = url.authority();
    place.origin = fmt::format("{}://{}", url.tls ? "https" : "http", place.host);
    const std::string escaped = url.target.substr(0, url.target.find('?'));
    const auto path = percent_decode(escaped);
    if (!path)
        return make_error(Code::InvalidArgument, "in \"{}\", % must be followed by two hex digits", escaped);
    const AmazonHost host = read_host(url.host);
    place.region = host.region;
    place.key = path->substr(1);
    if (!host.has_bucket) {
        const size_t slash = place.key.find('/');
        place.bucket = place.key.substr(0, slash);
        place.key.erase(0, slash == std::string::npos ? slash : slash + 1);
        if (place.bucket.empty()) return make_error(Code::InvalidArgument, "the address names no bucket");
    }
    if (const std::string region = source.parameter("region"); !region.empty()) place.region = region;
    place.version = source.parameter("version");
    if (!source.parameter("aws_profile").empty())
        return make_error(Code::Unimplemented,
                          "aws_profile is not supported: set aws_access_key_id and aws_access_key_secret");
    place.keys = {source.parameter("aws_access_key_id"), source.parameter("aws_access_key_secret"),
                  source.parameter("aws_access_token")};
    if (!place.keys.id.empty()) return place;
    const auto own = [&](const char* name) {
        const auto found = environment.find(name);
        return found == environment.end() ? std::string() : found->second;
    };
    place.keys = {own("AWS_ACCESS_KEY_ID"), own("AWS_SECRET_ACCESS_KEY"), own("AWS_SESSION_TOKEN")};
    return place;
}

http::Request s3_get(const S3Location& place, const std::string& key, int64_t now_ns) {
    AwsRequest request{.path = place.bucket.empty() ? "/" + key : fmt::format("/{}/{}", place.bucket, key)};
    if (!place.version.empty()) request.query.emplace_back("versionId", place.version);
    return signed_get(place, std::move(request), now_ns);
}

http::Request s3_list(const S3Location& place, const std::string& token, int64_t now_ns) {
    AwsRequest request{.path = "/" + place.bucket};
    const bool whole = place.key.empty() || ends_with(place.key, "/");
    request.query = {{"list-type", "2"}, {"prefix", whole ? place.key : place.key + "/"}};
    if (!token.empty()) request.query.emplace_back("continuation-token", token);
    return signed_get(place, std::move(request), now_ns);
}

Result<S3Page> parse_s3_page(const std::string& xml) {
    const XmlDocument document = parse_xml(xml);
    const xmlNode* list = xmlDocGetRootElement(document.get());
    if (list == nullptr || !is_element(*list, "ListBucketResult"))
        return make_error(Code::DataLoss,
                          "the list of objects cannot be read: expected a ListBucketResult in XML");
    S3Page page;
    for (const xmlNode* child = list->children; child != nullptr; child = child->next) {
        if (!is_element(*child, "Contents")) continue;
        DROVER_TRY(auto key, child_text(*child, "Key"));
        page.keys.push_back(std::move(key));
    }
    if (child_text(*list, "IsTruncated").value_or("") == "true") {
        DROVER_TRY(page.next, child_text(*list, "NextContinuationToken"));
    }
    return page;
}

}  // namespace drover::agent
