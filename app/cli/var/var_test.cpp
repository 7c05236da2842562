// SPDX-License-Identifier: Apache-2.0
// Tests the `var` and `operator root keyring` commands against a real server and HTTP API.
#include <gtest/gtest.h>
#include <unistd.h>

#include "api/server/http_server.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "cli/testing/console.h"
#include "server-lite/server.h"
#include "server-lite/testing/testing.h"

namespace drover::cli {
namespace {

class VarTest : public ::testing::Test {
 protected:
    void SetUp() override {
        log::configure({.level = log::Level::Off});
        char name[] = "/tmp/drover-var-test-XXXXXX";
        dir_ = ::mkdtemp(name);
        auto cluster = server::Server::start(server::testing::options());
        ASSERT_TRUE(cluster) << cluster.error().message();
        cluster_ = std::move(*cluster);
        api::HttpOptions options;
        options.bind = {"127.0.0.1:0"};
        options.cluster = &cluster_->port();
        options.server = true;
        auto http = api::HttpServer::start(std::move(options));
        ASSERT_TRUE(http) << http.error().message();
        http_ = std::move(*http);
        ::setenv("NOMAD_ADDR", ("http://" + http_->addresses()[0]).c_str(), 1);
    }
    void TearDown() override {
        ::unsetenv("NOMAD_ADDR");
        http_.reset();
        (void)remove_tree(dir_);
    }

    // Runs a command, expects the exit code `exit`, and returns its stdout.
    std::string run(const std::vector<std::string>& line, int exit = kExitOk, const std::string& input = "") {
        testing::Console console;
        console.input.str(input);
        console.streams.clock = unix_now;  // must match the server's clock
        EXPECT_EQ(run_command_line(line, console.streams), exit) << join(line, " ") << "\n" << console.both;
        error_ = console.err;
        return console.out;
    }
    std::string file(const std::string& name, std::string_view text) {
        EXPECT_TRUE(write_file(join_path(dir_, name), text));
        return "@" + join_path(dir_, name);
    }
    std::string item(const std::string& path, const std::string& name) {
        return run({"var", "get", "-item", name, path});
    }

    std::string dir_, error_;
    std::unique_ptr<server::Server> cluster_;
    std::unique_ptr<api::HttpServer> http_;
};

void shows(const std::string& text, const std::string& part) {
    EXPECT_PRED_FORMAT2(::testing::IsSubstring, part, text);
}

TEST_F(VarTest, ItemsComeFromArgumentsFilesAndInput) {
    run({"var", "put", "app", "user=alice", "motto=a=b", "key=" + file("key", "line\n${x}\n"), "pass=-"}, 0,
        "s3cret\n");
    EXPECT_EQ(item("app", "user"), "alice");
    EXPECT_EQ(item("app", "motto"), "a=b");
    EXPECT_EQ(item("app", "key"), "line\n${x}\n");
    EXPECT_EQ(item("app", "pass"), "s3cret\n");
    run({"var", "get", "-item", "nosuch", "app"}, kExitError);
    run({"var", "put", "b", "x=" + file("bytes", "\xff\xfe")}, kExitError);
    shows(error_, "not valid UTF-8");
    run({"var", "put", "b", "x"}, kExitError);
    run({"var", "put", "b"}, kExitError);
    shows(error_, "no items");
    run({"var", "get", "b"}, kExitError);
    EXPECT_EQ(error_, "Variable not found\n");
}

TEST_F(VarTest, SpecificationsAreHclOrJson) {
    run({"var", "put", file("a.hcl", "path = \"from/hcl\"\nitems {\n  a = \"${x}\"\n  \"b.c\" = 5\n}\n"),
         "a=", "d=4"});
    EXPECT_EQ(item("from/hcl", "b.c"), "5");
    EXPECT_EQ(item("from/hcl", "d"), "4");
    run({"var", "get", "-item", "a", "from/hcl"}, kExitError);
    run({"var", "put", "from/json", "-"}, 0, R"({"Path":"other","Items":{"a":"1"}})");
    EXPECT_EQ(item("from/json", "a"), "1");
    run({"var", "put", "-in", "hcl", "from/stdin", "-"}, 0, "items = { a = \"2\" }");
    EXPECT_EQ(item("from/stdin", "a"), "2");
    run({"var", "put", "x", file("bad.hcl", "items {\n  a = foo()\n}\n")}, kExitError);
    shows(error_, "bad.hcl:2");
    run({"var", "put", "x", file("bad.json", "{")}, kExitError);
    shows(error_, "bad.json is read as JSON");
    run({"var", "put", "x", file("number.json", R"({"Items":{"pin":4711}})")}, kExitError);
    shows(error_, "pin: expected a string\n");
    // The output of `var init` and `var get` is a valid specification.
    const auto example = join_path(dir_, "new.hcl");
    run({"var", "init", example});
    run({"var", "init", example}, kExitError);
    run({"var", "put", "example", "@" + example});
    const std::string hard = "\"quoted\" \\ ${x} %{y} $${z} \t\n\x01 \xc3\xa9";
    run({"var", "put", "hard", "a=" + file("hard", hard), "b.c=${"});
    run({"var", "put", "copy", file("copy.hcl", run({"var", "get", "-out", "hcl", "hard"})), "-check-index",
         "0"});
    EXPECT_EQ(item("copy", "a"), hard);
    EXPECT_EQ(item("copy", "b.c"), "${");
}

TEST_F(VarTest, CheckAndSetPreventsLostUpdates) {
    const auto first =
        run({"var", "put", "-out", "go-template", "-template", "{{.ModifyIndex}}", "a", "x=1"});
    run({"var", "put", "a", "x=2"}, kExitError);
    shows(error_, "Check-and-Set conflict");
    shows(error_, "-check-index=" + std::string(trim(first)));
    run({"var", "put", "-check-index", std::string(trim(first)), "a", "x=2"});
    run({"var", "purge", "-check-index", std::string(trim(first)), "a"}, kExitError);
    EXPECT_EQ(item("a", "x"), "2");
    run({"var", "put", "-force", "a", "x=3"});
    EXPECT_EQ(run({"var", "purge", "a"}), "Successfully purged variable \"a\"!\n");
    run({"var", "purge", "a"});
    run({"var", "put", "nomad/bad", "x=1"}, kExitError);
    shows(error_, "Unexpected response code: 400 (invalid path \"nomad/bad\"");
}

TEST_F(VarTest, ListsAndVariablesInEveryFormat) {
    EXPECT_EQ(run({"var", "list"}), "[]\n");
    for (const std::string path : {"b", "a/2", "a/1"}) run({"var", "put", path, "k=secret"});
    EXPECT_EQ(run({"var", "list", "-out", "terse"}), "a/1\na/2\nb\n");
    shows(run({"var", "list", "-out", "table", "a/"}), "default    a/1   20");
    const auto page = run({"var", "list", "-per-page", "1", "a/"});
    shows(page, "\"NextToken\": \"default.a/2\"");
    EXPECT_EQ(run({"var", "list", "-out", "terse", "-page-token", "default.a/2", "a/"}), "a/2\n");
    EXPECT_EQ(run({"var", "list", "-template", "{{range .}}{{.Path}} {{end}}"}), "a/1 a/2 b \n");
    const auto json = run({"var", "get", "b"});
    shows(json, "{\n  \"Namespace\": \"default\",\n  \"Path\": \"b\",\n  \"CreateIndex\": ");
    shows(json, "  \"Items\": {\n    \"k\": \"secret\"\n  }\n}\n");
    shows(run({"var", "get", "-out", "table", "b"}), "Items\nk = secret\n");
    EXPECT_EQ(run({"var", "get", "-out", "none", "b"}), "");
    run({"var", "get", "-out", "xml", "b"}, kExitError);
    run({"var", "get", "-out", "go-template", "b"}, kExitError);
}

TEST_F(VarTest, OneCommandAtATimeHoldsALock) {
    const auto log = join_path(dir_, "log");
    EXPECT_EQ(run({"var", "lock", "leader", fmt::format("echo 1 >> {}; exit 7", log)}, 7), "");
    // Two commands compete for the released lock and must not overlap.
    const auto both = fmt::format("echo in >> {0}; sleep 0.2; echo out >> {0}", log);
    std::thread other([&] {
        testing::Console console;
        EXPECT_EQ(run_command_line({"var", "lock", "leader", both}, console.streams), 0) << console.both;
    });
    run({"var", "lock", "leader", both});
    other.join();
    EXPECT_EQ(*read_file(log), "1\nin\nout\nin\nout\n");
    run({"var", "lock", "-shell=false", "leader", "/nosuch/program", "-x"}, kExitError);
    shows(error_, "/nosuch/program");
    run({"var", "lock", "-early-return", "-shell=false", "leader", "test", "-d", dir_});
    run({"var", "lock", "leader"}, kExitError);
}

TEST_F(VarTest, KeysAreListedRotatedAndRemoved) {
    shows(run({"operator", "root", "keyring", "list"}), "active");
    run({"var", "put", "a", "x=1"});
    const auto old_key = run({"operator", "root", "keyring", "list"}).substr(0, 200);
    shows(old_key, "Key       State   Create Time           Publish Time\n");
    const auto id = split(old_key, '\n')[1].substr(0, 8);
    run({"operator", "root", "keyring", "remove", id}, kExitError);
    shows(error_, "rotate the keyring first");
    shows(run({"operator", "root", "keyring", "rotate", "-now"}), "active");
    run({"operator", "root", "keyring", "remove", id}, kExitError);
    shows(error_, "is in use");
    shows(run({"operator", "root", "keyring", "rotate", "-prepublish", "1h"}), "prepublished");
    run({"operator", "root", "keyring", "rotate", "-full", "-prepublish", "1h"}, kExitError);
    run({"operator", "root", "keyring", "remove", "-force", id});
    run({"var", "get", "a"}, kExitError);
    shows(error_, "is not on this server");
}

}  // namespace
}  // namespace drover::cli
