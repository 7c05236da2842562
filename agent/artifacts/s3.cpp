// SPDX-License-Identifier: Apache-2.0
// Buckets in Amazon S3 and compatible storage.
#include "agent/artifacts/bucket.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/regex.h"
#include "base/strings.h"
#include "cloud/aws_request.h"
#include "cloud/aws_settings.h"

namespace drover::agent {
namespace {

constexpr const char* kDefaultRegion = "us-east-1";  // for host names without a region

// The parts of an AWS host name, such as "bucket.s3.eu-west-1.amazonaws.com" or "s3-eu-west-1.amazonaws.com".
struct AmazonHost {
    std::string bucket;  // empty if the path names it
    std::string region = kDefaultRegion;
};

AmazonHost read_host(const std::string& host) {
    AmazonHost out;
    const size_t end = host.rfind(".amazonaws.com");
    if (end == std::string::npos) return out;
    const std::string front = host.substr(0, end);
    // Bucket names may contain ".s3", so use the last occurrence.
    const size_t s3 =
        starts_with(front, "s3") && front.find(".s3") == std::string::npos ? 0 : front.rfind(".s3");
    if (s3 == std::string::npos) return out;
    out.bucket = front.substr(0, s3);
    std::string service = front.substr(s3 > 0 ? s3 + 1 : 0);
    if (const size_t dot = service.rfind('.'); dot != std::string::npos)
        out.region = service.substr(dot + 1);
    else if (starts_with(service, "s3-"))
        out.region = service.substr(3);
    return out;
}

// The domain alone proves nothing: customers control other hosts in it, such as instances and load balancers.
bool is_amazon_s3(const std::string& host) {
    static const Regex pattern =
        *Regex::compile(R"(^([a-z0-9._-]+\.)?s3(-fips|-accelerate|-external-1)?(\.dualstack)?)"
                        R"(([.-][a-z]{2}(-[a-z]+)+-[0-9]+)?\.amazonaws\.com(\.cn)?$)");
    return pattern.matches(host).value_or(false);
}

struct S3Location {
    http::Url endpoint;
    bool trusted = false;
    std::string bucket;  // empty if the endpoint's host name includes the bucket
    std::string key, region, version;
};

class S3Bucket final : public Bucket {
 public:
    explicit S3Bucket(S3Location location) : at_(std::move(location)) {}

    const std::string& key() const override { return at_.key; }
    bool has_trusted_endpoint() const override { return at_.trusted; }

    http::Request get(const std::string& object, const cloud::Credentials& credentials) const override {
        return request(at_.bucket.empty() ? object : at_.bucket + "/" + object, {{"versionId", at_.version}},
                       credentials);
    }
    http::Request list(const std::string& token, const cloud::Credentials& credentials) const override {
        return request(at_.bucket, {{"list-type", "2"}, {"prefix", prefix()}, {"continuation-token", token}},
                       credentials);
    }
    Result<ObjectPage> parse_page(const std::string& body) const override {
        DROVER_TRY(const cloud::Document listing, cloud::parse_xml(body, "ListBucketResult"));
        ObjectPage page;
        for (const cloud::Document* object : listing.all("Contents")) {
            page.keys.push_back((*object)["Key"].text);
            if (page.keys.back().empty()) return make_error(Code::DataLoss, "expected a Key element");
        }
        if (listing["IsTruncated"].text != "true") return page;
        page.next = listing["NextContinuationToken"].text;
        if (page.next.empty()) return make_error(Code::DataLoss, "expected a NextContinuationToken element");
        return page;
    }

 private:
    http::Request request(const std::string& path, cloud::Parameters query,
                          const cloud::Credentials& credentials) const {
        return cloud::sign_aws_request({.service = "s3",
                                        .region = at_.region,
                                        .endpoint = at_.endpoint,
                                        .path = "/" + path,
                                        .query = std::move(query)},
                                       credentials, unix_now());
    }

    const S3Location at_;
};

}  // namespace

Result<std::shared_ptr<const Bucket>> s3_bucket(const Source& source, const cloud::Environment& environment) {
    DROVER_TRY(const http::Url url, http::parse_url(source.url));
    const std::string escaped = url.target.substr(0, url.target.find('?'));
    const auto path = percent_decode(escaped);
    if (!path)
        return make_error(Code::InvalidArgument, "in \"{}\", % must be followed by two hex digits", escaped);
    const AmazonHost host = read_host(url.host);
    S3Location at{.endpoint = url,
                  .key = path->substr(1),
                  .region = host.region,
                  .version = source.parameter("version")};
    if (host.bucket.empty()) {
        const size_t slash = at.key.find('/');
        at.bucket = at.key.substr(0, slash);
        at.key.erase(0, slash == std::string::npos ? slash : slash + 1);
        if (at.bucket.empty()) return make_error(Code::InvalidArgument, "the address names no bucket");
    }
    if (const std::string region = source.parameter("region"); !region.empty()) at.region = region;

    const bool amazon = is_amazon_s3(url.host);
    at.trusted = amazon && url.tls && url.port == 443;
    DROVER_TRY(const auto settings, cloud::AwsSettings::load(environment));
    if (const std::string configured = settings.endpoint_override("s3"); !configured.empty()) {
        DROVER_TRY(const http::Url endpoint, http::parse_url(configured).context("the agent's S3 endpoint"));
        if (amazon) at.endpoint = endpoint;
        if (amazon && at.bucket.empty()) at.bucket = host.bucket;
        at.trusted = at.endpoint.origin() == endpoint.origin();
    }
    return std::make_shared<const S3Bucket>(std::move(at));
}

}  // namespace drover::agent
