// SPDX-License-Identifier: Apache-2.0
#include "agent/artifacts/source.h"

#include <gtest/gtest.h>

namespace drover::agent {
namespace {

using Options = std::map<std::string, std::string>;

// Formats the result as "kind url //folder name format checksum parameters", omitting empty parts.
std::string meaning(const std::string& text, const Options& options = {}) {
    const auto source = parse_source(text, options);
    if (!source) return source.error().message();
    constexpr const char* kKinds[] = {"http", "s3", "git", "gcs"};
    std::string out = fmt::format("{} {}", kKinds[static_cast<int>(source->kind)], source->url);
    if (!source->folder.empty()) out += " //" + source->folder;
    for (const std::string& part : {source->name, source->format, source->checksum})
        if (!part.empty()) out += " " + part;
    for (const auto& [name, value] : source->parameters) out += fmt::format(" {}={}", name, value);
    return out;
}

TEST(ArtifactSource, CredentialsAreNotDisplayed) {
    for (const char* text :
         {"http://h/file?token=secret", "http://me:secret@h/file", "http://me:se/cret@h/file",
          "http://me:se?cret@h/file?a", "http://me:se#cret@h/file"})
        EXPECT_EQ(display_source(text), "http://h/file") << text;
    for (const char* text : {"http://h:80/@scope/a", "http://[::1]/@scope/a", "http://h:${port}/@scope/a"})
        EXPECT_EQ(display_source(text), text);
    EXPECT_EQ(display_source("b.s3.amazonaws.com/k?checksum=file:http://me:secret@h/s"),
              "b.s3.amazonaws.com/k");
    EXPECT_EQ(meaning("http://me:se/cret@h/file"),
              "the URL has an invalid port, or a password that must be percent-encoded");
}

TEST(ArtifactSource, FilesFromTheWeb) {
    EXPECT_EQ(meaning("https://example.com/a/app"), "http https://example.com/a/app app");
    EXPECT_EQ(meaning("http://u:p@example.com/a%20b.tar.gz"),
              "http http://u:p@example.com/a%20b.tar.gz a b.tar.gz tar");
    EXPECT_EQ(meaning("http::https://example.com/x.zip//bin/*"),
              "http https://example.com/x.zip //bin/* x.zip zip");
    EXPECT_EQ(meaning("https://example.com/get?id=1&checksum=sha256:ab&archive=tgz&filename=x"),
              "http https://example.com/get?id=1 x tar sha256:ab");
    EXPECT_EQ(meaning("https://example.com/a.zip", {{"archive", "false"}, {"b", "1 2"}, {"a", "&"}}),
              "http https://example.com/a.zip?a=%26&b=1%202 a.zip");
    EXPECT_EQ(meaning("https://example.com/log.gz"), "http https://example.com/log.gz log.gz raw");
    EXPECT_EQ(meaning("https://example.com"), "http https://example.com");
    EXPECT_EQ(meaning("https://example.com/%2e%2e"), "http https://example.com/%2e%2e");
}

TEST(ArtifactSource, Repositories) {
    EXPECT_EQ(meaning("github.com/hashicorp/go-getter"),
              "git https://github.com/hashicorp/go-getter.git go-getter.git");
    EXPECT_EQ(meaning("github.com/u/r/a/b?ref=v1"), "git https://github.com/u/r.git //a/b r.git ref=v1");
    EXPECT_EQ(meaning("git@github.com:u/r.git//a"), "git ssh://git@github.com/u/r.git //a r.git");
    EXPECT_EQ(meaning("git::git@github.com:u/r.git"), "git ssh://git@github.com/u/r.git r.git");
    EXPECT_EQ(meaning("git::https://h/r.git", {{"ref", "main"}, {"depth", "1"}}),
              "git https://h/r.git r.git depth=1 ref=main");
    EXPECT_EQ(meaning("git::ssh://git@h:22/r.git?sshkey=a%2Bb%3D"),
              "git ssh://git@h:22/r.git r.git sshkey=a+b=");
}

TEST(ArtifactSource, Buckets) {
    EXPECT_EQ(meaning("s3://h/b/k"), "s3 https://h/b/k k");
    EXPECT_EQ(meaning("www.googleapis.com/storage/v1/b/k?archive=zip#7"),
              "gcs https://www.googleapis.com/storage/v1/b/k k zip generation=7");
    EXPECT_EQ(meaning("s3::https://s3-eu-west-1.amazonaws.com/b/k.tgz"),
              "s3 https://s3-eu-west-1.amazonaws.com/b/k.tgz k.tgz tar");
    EXPECT_EQ(meaning("b.s3.eu-west-1.amazonaws.com/dir/k"),
              "s3 https://b.s3.eu-west-1.amazonaws.com/dir/k k");
    EXPECT_EQ(meaning("s3::http://127.0.0.1:9000/b/k?region=x&aws_access_key_id=i",
                      {{"aws_access_key_secret", "s"}}),
              "s3 http://127.0.0.1:9000/b/k k aws_access_key_id=i aws_access_key_secret=s region=x");
}

TEST(ArtifactSource, ErrorsExplainTheRejection) {
    const std::string expected =
        ": expected an address that begins with http://, https://, s3://, git::, s3:: or gcs::";
    EXPECT_EQ(meaning("/etc/passwd"), "local paths are not supported" + expected);
    EXPECT_EQ(meaning("file:///etc/passwd"), "file:// is not supported" + expected);
    EXPECT_EQ(meaning("git::file:///srv/r.git"), "git over file:// is not allowed" + expected);
    EXPECT_EQ(meaning("git::ext::sh -c x"), "local paths are not supported" + expected);
    EXPECT_EQ(meaning("hg::http://h/r"), "hg:: is not supported" + expected);
    EXPECT_EQ(meaning(""), "local paths are not supported" + expected);
    EXPECT_EQ(meaning("github.com/u"), "expected github.com/USER/PROJECT");
    for (const char* no_path : {"git@h:", "git@h:/"}) EXPECT_EQ(meaning(no_path), "expected USER@HOST:PATH");
    EXPECT_EQ(meaning("https://h/a.zip//../x"), "folder \"../x\": \"..\" is not allowed");
    EXPECT_EQ(meaning("https://h/a", {{"filename", "../x"}}), "filename \"../x\" is not a valid file name");
}

}  // namespace
}  // namespace drover::agent
