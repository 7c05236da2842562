// SPDX-License-Identifier: Apache-2.0
// Buckets in Google Cloud Storage, through its JSON API.
#include "agent/artifacts/bucket.h"
#include "base/escape.h"
#include "http/url.h"

namespace drover::agent {
namespace {

class GcsBucket final : public Bucket {
 public:
    GcsBucket(std::string objects_url, std::string key, std::string generation)
        : objects_url_(std::move(objects_url)), key_(std::move(key)), generation_(std::move(generation)) {}

    const std::string& key() const override { return key_; }
    bool has_trusted_endpoint() const override { return true; }  // the source's host is never contacted

    http::Request get(const std::string& object, const cloud::Credentials& credentials) const override {
        return request("/" + percent_encode(object, "-._~"), {{"alt", "media"}, {"generation", generation_}},
                       credentials);
    }
    http::Request list(const std::string& token, const cloud::Credentials& credentials) const override {
        return request(
            "",
            {{"prefix", prefix()}, {"pageToken", token}, {"fields", "items(name,generation),nextPageToken"}},
            credentials);
    }
    Result<ObjectPage> parse_page(const std::string& body) const override {
        DROVER_TRY(const cloud::Document listing, cloud::parse_json(body));
        ObjectPage page{.next = listing["nextPageToken"].text};
        for (const cloud::Document* object : listing.all("items"))
            page.objects.push_back({(*object)["name"].text, (*object)["generation"].text});
        return page;
    }

 private:
    http::Request request(const std::string& path, cloud::Parameters query,
                          const cloud::Credentials& credentials) const {
        http::Request out{.url = objects_url_ + path + "?" + cloud::encode_parameters(std::move(query))};
        if (!credentials.token.empty())
            out.headers.emplace_back("Authorization", "Bearer " + credentials.token);
        return out;
    }

    const std::string objects_url_, key_, generation_;
};

}  // namespace

Result<std::shared_ptr<const Bucket>> gcs_bucket(const Source& source,
                                                 const cloud::Environment& environment) {
    constexpr std::string_view kApi = "/storage/v1/";
    const Error invalid(Code::InvalidArgument,
                        "expected gcs::https://www.googleapis.com/storage/v1/BUCKET/OBJECT");
    DROVER_TRY(const http::Url url, http::parse_url(source.url));
    std::string path = percent_decode(url.target.substr(0, url.target.find('?'))).value_or("");
    if (!url.host.ends_with(".googleapis.com") || !path.starts_with(kApi)) return invalid;
    path.erase(0, kApi.size());
    const size_t slash = path.find('/');
    const std::string name = path.substr(0, slash), key = slash == path.npos ? "" : path.substr(slash + 1);
    if (name.empty() || name.starts_with('.') || key == "." || key == "..") return invalid;
    const std::string endpoint =
        environment.url({"STORAGE_EMULATOR_HOST"}, "https://storage.googleapis.com", "http");
    return std::make_shared<const GcsBucket>(
        fmt::format("{}{}b/{}/o", endpoint, kApi, percent_encode(name, "-._")), key,
        source.parameter("generation"));
}

}  // namespace drover::agent
