// SPDX-License-Identifier: Apache-2.0
// Buckets in Amazon S3 and compatible storage.
#include "agent/artifacts/bucket.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/regex.h"
#include "base/strings.h"
#include "cloud/aws_request.h"

namespace drover::agent {
namespace {

constexpr const char* kDefaultRegion = "us-east-1";  // for host names without a region

// The parts of an AWS host name, such as "bucket.s3.eu-west-1.amazonaws.com" or "s3-eu-west-1.amazonaws.com".
struct AmazonHost {
    std::string bucket;  // empty if the path names it
    std::string region;  // empty if the host names none
    bool is_s3 = false;
    bool is_standard = false;  // selects no variant, such as FIPS or transfer acceleration
};

AmazonHost read_host(const std::string& host) {
    AmazonHost out;
    const std::string front = cloud::strip_aws_domain(host).value_or("");
    // Bucket names may contain ".s3", so use the last occurrence.
    const size_t s3 =
        starts_with(front, "s3") && front.find(".s3") == std::string::npos ? 0 : front.rfind(".s3");
    if (s3 == std::string::npos) return out;
    out.bucket = front.substr(0, s3);
    const std::string service = front.substr(s3 > 0 ? s3 + 1 : 0);
    for (std::string label : split(service, '.')) {
        for (const std::string_view prefix : {"s3-fips-", "s3-"})
            if (label.starts_with(prefix)) label.erase(0, prefix.size());
        if (cloud::is_aws_region(label)) out.region = label;
    }
    // The domain alone proves nothing: customers control other hosts in it, such as load balancers.
    static const Regex kService = *Regex::compile(
        R"(^s3(-fips|-accelerate|-external-1)?(\.dualstack)?([.-][a-z]{2,4}(-[a-z]+)+-[0-9]+)?$)");
    out.is_s3 = kService.matches(service).value_or(false);
    out.is_standard =
        out.is_s3 && (service == "s3" || service == "s3." + out.region || service == "s3-" + out.region);
    return out;
}

struct S3Location {
    http::Url endpoint;
    bool trusted = false;
    std::string bucket;  // empty if the endpoint's host name includes the bucket
    std::string key, version, ca_file;
    std::string region;  // empty if the source names none

    std::string signing_region() const { return region.empty() ? kDefaultRegion : region; }
};

// Replaces a standard host name with the region's endpoint. Most regions have no host like "s3-REGION".
Status use_regional_endpoint(S3Location& at, std::string host_bucket, const cloud::AwsSettings& settings) {
    DROVER_TRY(const http::Url endpoint, settings.endpoint("s3", at.signing_region()));
    // FIPS endpoints need the bucket in the host name.
    if (settings.fips && host_bucket.empty() &&
        at.bucket.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string::npos)
        host_bucket = std::exchange(at.bucket, "");
    at.endpoint.host = host_bucket.empty() ? endpoint.host : host_bucket + "." + endpoint.host;
    return {};
}

class S3Bucket final : public Bucket {
 public:
    explicit S3Bucket(S3Location location) : at_(std::move(location)) {}

    const std::string& key() const override { return at_.key; }
    bool has_trusted_endpoint() const override { return at_.trusted; }
    std::string region() const override { return cloud::is_aws_region(at_.region) ? at_.region : ""; }
    std::string ca_file() const override { return at_.ca_file; }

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
            page.objects.push_back({(*object)["Key"].text, (*object)["ETag"].text});
            if (page.objects.back().key.empty()) return make_error(Code::DataLoss, "expected a Key element");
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
                                        .region = at_.signing_region(),
                                        .endpoint = at_.endpoint,
                                        .path = "/" + path,
                                        .query = std::move(query)},
                                       credentials, unix_now());
    }

    const S3Location at_;
};

}  // namespace

Result<std::shared_ptr<const Bucket>> s3_bucket(const Source& source, const cloud::AwsSettings& settings) {
    DROVER_TRY(const http::Url url, http::parse_url(source.url));
    const std::string escaped = url.target.substr(0, url.target.find('?'));
    const auto path = percent_decode(escaped);
    if (!path)
        return make_error(Code::InvalidArgument, "in \"{}\", % must be followed by two hex digits", escaped);
    const AmazonHost host = read_host(url.host);
    S3Location at{.endpoint = url,
                  .key = path->substr(1),
                  .version = source.parameter("version"),
                  .ca_file = settings.client_options.tls.ca_file,
                  .region = host.region};
    if (host.bucket.empty()) {
        const size_t slash = at.key.find('/');
        at.bucket = at.key.substr(0, slash);
        at.key.erase(0, slash == std::string::npos ? slash : slash + 1);
        if (at.bucket.empty()) return make_error(Code::InvalidArgument, "the address has no bucket name");
    }
    if (const std::string region = source.parameter("region"); !region.empty()) at.region = region;

    at.trusted = host.is_s3 && url.tls && url.port == 443;
    if (const std::string configured = settings.endpoint_override("s3"); !configured.empty()) {
        DROVER_TRY(const http::Url endpoint, http::parse_url(configured).context("the agent's S3 endpoint"));
        if (host.is_s3) at.endpoint = endpoint;
        if (host.is_s3 && at.bucket.empty()) at.bucket = host.bucket;
        at.trusted = at.endpoint.origin() == endpoint.origin();
    } else if (host.is_standard && (!at.region.empty() || settings.fips || settings.dual_stack)) {
        DROVER_CHECK(use_regional_endpoint(at, host.bucket, settings));
    }
    return std::make_shared<const S3Bucket>(std::move(at));
}

}  // namespace drover::agent
