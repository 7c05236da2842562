// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/s3.h"

#include <gtest/gtest.h>

#include "base/clock.h"

namespace drover::agent {
namespace {

constexpr int64_t kThen = 1369353600 * kSecond;  // 2013-05-24 00:00

std::string signature(const http::Headers& headers) {
    const auto all = http::find_header(headers, "authorization");
    return std::string(all.substr(all.rfind('=') + 1));
}

// Uses the test vectors from the S3 documentation.
TEST(ArtifactS3, SignsAsAmazonDoes) {
    const AwsKeys keys{"AKIAIOSFODNN7EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", ""};
    AwsRequest object{.host = "examplebucket.s3.amazonaws.com", .path = "/test.txt"};
    object.headers = {{"Range", "bytes=0-9"}};
    EXPECT_EQ(signature(aws_signature(object, keys, "us-east-1", kThen)),
              "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
    const AwsRequest list{
        .host = "examplebucket.s3.amazonaws.com", .path = "/", .query = {{"prefix", "J"}, {"max-keys", "2"}}};
    EXPECT_EQ(signature(aws_signature(list, keys, "us-east-1", kThen)),
              "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
    EXPECT_EQ(aws_target(list), "/?max-keys=2&prefix=J");
}

std::string place(const std::string& text) {
    const auto source = parse_source(text, {});
    if (!source) return source.error().message();
    const auto found = parse_s3(*source, {{"AWS_ACCESS_KEY_ID", "own"}});
    if (!found) return found.error().message();
    return fmt::format("{} {} {} {} {}", s3_get(*found, found->key, kThen).url, found->region, found->bucket,
                       found->key, found->keys.id);
}

TEST(ArtifactS3, AddressesNameRegionBucketAndKey) {
    EXPECT_EQ(place("s3::https://s3-eu-west-1.amazonaws.com/b/d/k"),
              "https://s3-eu-west-1.amazonaws.com/b/d/k eu-west-1 b d/k own");
    EXPECT_EQ(place("s3::https://s3.amazonaws.com/b/k"), "https://s3.amazonaws.com/b/k us-east-1 b k own");
    EXPECT_EQ(place("my.s3.bucket.s3.eu-west-1.amazonaws.com/a%20b+c?version=7"),
              "https://my.s3.bucket.s3.eu-west-1.amazonaws.com/a%20b%2Bc?versionId=7 eu-west-1  a b+c own");
    EXPECT_EQ(place("s3::http://127.0.0.1:9000/b/k?region=here&aws_access_key_id=i"),
              "http://127.0.0.1:9000/b/k here b k i");
    EXPECT_EQ(place("s3::https://s3.amazonaws.com/"), "the address names no bucket");
}

TEST(ArtifactS3, FoldersAreListedPageByPage) {
    const auto found = parse_s3(*parse_source("s3::http://h/b/dir", {}), {});
    ASSERT_TRUE(found);
    EXPECT_EQ(s3_list(*found, "a/b", kThen).url,
              "http://h/b?continuation-token=a%2Fb&list-type=2&prefix=dir%2F");
    EXPECT_TRUE(s3_list(*found, "", kThen).headers.empty());  // requests without credentials are unsigned
    const auto page = parse_s3_page(
        "<?xml version=\"1.0\"?><ListBucketResult xmlns=\"x\"><IsTruncated>true</IsTruncated>"
        "<NextContinuationToken>t</NextContinuationToken><Contents><Key>dir/a&amp;b</Key></Contents>"
        "<Contents><Key>dir/c</Key></Contents></ListBucketResult>");
    ASSERT_TRUE(page) << page.error().message();
    EXPECT_EQ(page->keys, (std::vector<std::string>{"dir/a&b", "dir/c"}));
    EXPECT_EQ(page->next, "t");
    EXPECT_FALSE(parse_s3_page("<html>no</html>"));
    EXPECT_FALSE(parse_s3_page("<ListBucketResult>"));
    EXPECT_FALSE(parse_s3_page("<ListBucketResult><Contents/></ListBucketResult>"));
    EXPECT_FALSE(parse_s3_page("<!DOCTYPE x [<!ENTITY a 'b'>]><ListBucketResult>&a;</ListBucketResult>"));
    for (const char* opening : {"<a>", "<a b='/>'>", "<a><!-- </a> -->"}) {
        std::string deep;
        for (int i = 0; i < 1'000'000; ++i) deep += opening;
        EXPECT_FALSE(parse_s3_page(deep)) << opening;
    }
}

}  // namespace
}  // namespace drover::agent
