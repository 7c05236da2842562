// SPDX-License-Identifier: Apache-2.0
// Runs shell scripts as plugins. Tests the arguments and environment that they receive, and that error
// messages are clear and contain no secrets.
#include "oneshot/plugins.h"

#include <gtest/gtest.h>

#include "base/files.h"

namespace drover::oneshot {
namespace {

class OneShot : public testing::Test {
 protected:
    void SetUp() override { ASSERT_NE(::mkdtemp(folder_.data()), nullptr); }
    void TearDown() override { EXPECT_TRUE(remove_tree(folder_)); }

    Call plugin(const std::string& script, const std::string& name = "p", mode_t mode = 0700) {
        EXPECT_TRUE(write_file(join_path(folder_, name), "#!/bin/sh\n" + script + "\n", mode));
        return {.folder = folder_, .plugin = name};
    }
    template <class T>
    static std::string error_of(const Result<T>& result) {
        return result ? "no error" : result.error().message();
    }

    std::string folder_ = testing::TempDir() + "oneshot-XXXXXX";
};

TEST_F(OneShot, FingerprintsEachExecutable) {
    plugin(
        R"([ "$1 $CPI_OPERATION" = "fingerprint fingerprint" ] && echo '{"type":"secrets","version":"1.2.3"}')",
        "good");
    plugin(R"(echo '{"Version":"v2"}')", "untyped");
    plugin(R"(echo '{"type":"secrets","version":"new"}')", "vague");
    plugin("", "notes", 0600);
    const auto found = versions(Kind::Secrets, folder_);
    EXPECT_EQ(found.size(), 3u);
    EXPECT_EQ(found.at("good").value_or(""), "1.2.3");
    EXPECT_EQ(error_of(found.at("untyped")),
              R"(secrets plugin "untyped", fingerprint: "type" in its output is missing; )"
              R"(expected {"type": "secrets", "version": "1.0.0"})");
    EXPECT_FALSE(found.at("vague"));
    EXPECT_EQ(versions(Kind::HostVolume, folder_).at("untyped").value_or(""), "v2");
    EXPECT_TRUE(versions(Kind::Secrets, folder_ + "/none").empty());
}

TEST_F(OneShot, ASecretIsFetchedByItsPath) {
    auto call = plugin(R"(printf '{"result":{"seen":"%s"},"error":""}' "$1|$2|$CPI_OPERATION|$A|$HOME")");
    call.environment = {{"A", "b"}, {"CPI_OPERATION", "other"}};
    EXPECT_EQ(fetch_secret(call, "a b;$x").value_or(StringMap())["seen"], "fetch|a b;$x|fetch|b|");
    call.plugin = "../" + folder_.substr(folder_.rfind('/') + 1) + "/p";
    EXPECT_NE(error_of(fetch_secret(call, "x")).find("no executable file"), std::string::npos);
}

TEST_F(OneShot, ErrorsDoNotLeakSecrets) {
    const std::pair<const char*, const char*> cases[] = {
        {"true", "it printed nothing; expected {\"result\""},
        {"echo hunter2", "it printed 8 bytes that are not JSON"},
        {R"(echo '["hunter2"]')", "it printed a JSON array"},
        {R"(echo '{"password":"hunter2"}')", R"("result" in its output is missing)"},
        {R"(echo '{"result":{"a":["hunter2"]}}')",
         R"("result.a" in its output is a JSON array; expected a string)"},
        {R"(echo '{"result":{"a":"hunter2"},"error":"sealed"}')", "it reported: sealed"},
        {R"(echo '{"error":"sealed"}'; exit 2)", "it exited with code 2 and reported: sealed"},
        {"echo hunter2; echo hunter2 >&2; exit 3", "it exited with code 3; its stderr may hold secrets"},
        {"head -c 2000000 /dev/zero", "it printed 1048576 bytes or more"}};
    for (const auto& [script, wanted] : cases) {
        const auto error = error_of(fetch_secret(plugin(script), "x"));
        EXPECT_TRUE(error.starts_with(std::string("secrets plugin \"p\", fetch: ") + wanted)) << error;
        EXPECT_EQ(error.find("hunter2"), std::string::npos) << error;
    }
}

TEST_F(OneShot, TerminatesHungPlugin) {
    auto call = plugin("exec sleep 600");
    call.timeout_ns = 50 * kMillisecond;
    EXPECT_NE(error_of(fetch_secret(call, "x")).find("timed out after 50ms"), std::string::npos);

    call = plugin(R"(trap 'echo > "$0.told"; exit 1' TERM; echo > "$0.runs"; while :; do sleep 0.05; done)");
    call.given_up = [&] { return path_exists(folder_ + "/p.runs"); };
    EXPECT_NE(error_of(fetch_secret(call, "x")).find(": cancelled"), std::string::npos);
    EXPECT_TRUE(path_exists(folder_ + "/p.told"));
}

TEST_F(OneShot, AVolumeHasAPathAndASize) {
    const auto made = create_volume(plugin(R"(echo "{\"path\":\"/$1/$DHV_OPERATION\",\"bytes\":5}")"));
    ASSERT_TRUE(made) << error_of(made);
    EXPECT_EQ(made->path, "/create/create");
    EXPECT_EQ(made->bytes, 5);
    EXPECT_TRUE(read_created_volume(R"({"path":"/x"})"));
    for (const char* wrong :
         {"{}", R"({"path":"x"})", R"({"path":"/x","bytes":-1})", R"({"path":"/x","bytes":"1"})"})
        EXPECT_FALSE(read_created_volume(wrong)) << wrong;
    EXPECT_TRUE(delete_volume(plugin("echo anything")));
    EXPECT_EQ(error_of(delete_volume(plugin("echo busy >&2; exit 1"))),
              R"(host volume plugin "p", delete: it exited with code 1; its stderr ends in "busy")");
}

}  // namespace
}  // namespace drover::oneshot
