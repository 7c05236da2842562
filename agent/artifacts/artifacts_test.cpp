// SPDX-License-Identifier: Apache-2.0
// Fetches artifacts from a local server into an allocation directory, using the real drover-confined and git.
#include "agent/artifacts/artifacts.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <future>

#include "agent/allocdir/user_pool.h"
#include "agent/artifacts/place.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/subprocess.h"
#include "cloud/testing/fake_api.h"
#include "http/testing/server.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

namespace fs = std::filesystem;
using http::testing::Peer;
using http::testing::Server;

// A Python script that creates valid and malicious archives.
constexpr const char* kMakeArchives = R"(
import io, os, sys, tarfile, zipfile
os.chdir(sys.argv[1])
def tar(name, *entries, mode="w"):
    with tarfile.open(name, mode) as out:
        for path, kind, value in entries:
            entry = tarfile.TarInfo(path)
            entry.type, entry.mode = kind, 0o4755
            if kind == tarfile.REGTYPE:
                entry.size = len(value)
                out.addfile(entry, io.BytesIO(value))
            else:
                entry.linkname = value
                out.addfile(entry)
file, link, hard, device = tarfile.REGTYPE, tarfile.SYMTYPE, tarfile.LNKTYPE, tarfile.CHRTYPE
good = [("app-1/bin/run", file, b"run"), ("app-1/start", link, "bin/run"), ("app-1/same", hard, "app-1/bin/run")]
for ending in ("gz", "bz2", "xz"):
    tar("good.tar." + ending, *good, mode="w:" + ending)
tar("up.tar", ("../up", file, b"x"))
tar("through.tar", ("out", link, "/tmp"), ("out/x", file, b"x"))
tar("link.tar", ("a", file, b"x"), ("out", link, sys.argv[1]), ("file", link, sys.argv[1] + "/plain"))
tar("deep.tar", ("d/" * 201 + "f", file, b""))
tar("wide.tar", *[(f"{i}/" * 150 + "f", file, b"") for i in range(3)])
tar("sum.tar.gz", *[(name, file, bytes(1100000)) for name in "ab"], mode="w:gz")
tar("device.tar", ("null", device, ""))
tar("one.tar", ("a", file, b"one"))
tar("large.tar.gz", ("zeros", file, bytes(3000000)), mode="w:gz")
tar("many.tar", *[(str(i), file, b"") for i in range(21)])
with zipfile.ZipFile("good.zip", "w") as out:
    out.writestr("bin/run", "run")
open("broken.tar.gz", "wb").write(open("good.tar.gz", "rb").read()[:60])
open("plain", "w").write("plain")
)";

class ArtifactsTest : public ::testing::Test {
 protected:
    void SetUp() override {
        ASSERT_TRUE(created_);
        ASSERT_EQ(::chmod(dir_.c_str(), 0711), 0);
        ASSERT_TRUE(make_dirs(dir_ + "/web", 0755));
        ASSERT_TRUE(make_dirs(dir_ + "/alloc/a1/task/local", 0755));
        run({"/usr/bin/python3", "-c", kMakeArchives, dir_ + "/web"});
        client_.set_state_dir(dir_ + "/state");
        client_.set_alloc_dir(dir_ + "/alloc");
        auto& config = *client_.mutable_artifact();
        for (auto set :
             {&agentconfig::Artifact::set_http_read_timeout, &agentconfig::Artifact::set_git_timeout,
              &agentconfig::Artifact::set_s3_timeout, &agentconfig::Artifact::set_gcs_timeout})
            (config.*set)(kMinute);
        config.set_http_max_size("1GB");
        config.set_decompression_size_limit("2MB");
        config.set_decompression_file_count_limit(20);
        ::setenv("STORAGE_EMULATOR_HOST", gcs_.url().c_str(), 1);
        const char* build = std::getenv("DROVER_BUILD_DIR");
        ASSERT_TRUE(build) << "run by ctest, or set DROVER_BUILD_DIR";
        artifacts_ = std::make_unique<Artifacts>(
            client_, users_, std::string(build) + "/libexec/drover/drover-confined", "b1");
    }
    void TearDown() override {
        artifacts_.reset();
        EXPECT_EQ(list_dir(dir_ + "/alloc/.artifacts").value_or(std::vector<std::string>()),
                  std::vector<std::string>());
        EXPECT_TRUE(remove_tree(dir_));
    }
    static void run(const std::vector<std::string>& argv) {
        const auto done = run_command(argv, {.timeout_ns = kMinute});
        ASSERT_TRUE(done) << done.error().message();
        ASSERT_EQ(done->exit_code, 0) << done->both();
    }

    // Serves the files in web/.
    void serve(Peer& peer) const {
        for (std::string request; !(request = peer.read_request()).empty();) {
            const std::string path = split(request, ' ')[1];
            const auto file = read_file(dir_ + "/web" + path.substr(0, path.find('?')));
            file ? peer.answer(*file) : peer.answer("", "404 Not Found");
        }
    }
    Artifact artifact(const std::string& source, const std::string& destination = "local/",
                      const std::string& mode = "any") {
        Artifact out{.source = replace_all(source, "SERVER", "127.0.0.1:" + std::to_string(server_.port())),
                     .mode = mode};
        out.path = *path_in_alloc("task", destination);
        out.name = "artifact";
        return out;
    }
    std::string fetch(std::vector<Artifact> artifacts, std::set<size_t> placed = {}) {
        std::promise<std::string> answer;
        TaskArtifacts wanted{
            .alloc_dir = dir_ + "/alloc/a1", .owner = {1234, 1234}, .artifacts = std::move(artifacts)};
        wanted.placed = std::move(placed);
        wanted.on_placed = [](size_t) {};
        wanted.on_progress = [](const std::string&) {};
        const auto handle = artifacts_->fetch(std::move(wanted), [&](const Status& status) {
            answer.set_value(status ? "ok" : status.error().message());
        });
        return answer.get_future().get();
    }
    std::string fetch(const std::string& source, const std::string& destination = "local/",
                      const std::string& mode = "any") {
        return fetch({artifact(source, destination, mode)});
    }
    std::string there(const std::string& path) const {
        return read_file(dir_ + "/alloc/a1/task/local/" + path).value_or("(none)");
    }

    // The name is final before the server's thread starts.
    std::string dir_ = "/tmp/drover-artifacts-XXXXXX";
    const bool created_ = ::mkdtemp(dir_.data()) != nullptr;
    Server server_{[this](Peer& peer) { serve(peer); }};
    cloud::testing::FakeApi gcs_;
    agentconfig::Client client_;
    UserPool users_{80'000, 80'100};
    std::unique_ptr<Artifacts> artifacts_;
};

TEST_F(ArtifactsTest, FilesAndArchivesOfAllKinds) {
    EXPECT_EQ(fetch("http://SERVER/plain"), "ok");
    EXPECT_EQ(there("plain"), "plain");
    EXPECT_EQ(fetch("http://SERVER/plain", "local/conf/app.ini", "file"), "ok");
    EXPECT_EQ(there("conf/app.ini"), "plain");
    for (const char* ending : {"tar.gz", "tar.bz2", "tar.xz"}) {
        EXPECT_EQ(fetch(fmt::format("http://SERVER/good.{}", ending), fmt::format("local/{}", ending)), "ok");
        for (const char* name : {"bin/run", "start", "same"})
            EXPECT_EQ(there(fmt::format("{}/app-1/{}", ending, name)), "run") << ending << " " << name;
    }
    EXPECT_EQ(fetch("http://SERVER/good.zip"), "ok");
    EXPECT_EQ(there("bin/run"), "run");
    EXPECT_EQ(fetch("http://SERVER/good.tar.gz//app-*/bin", "local/only"), "ok");
    EXPECT_EQ(there("only/run"), "run");
    EXPECT_EQ(fetch("http://SERVER/one.tar", "local/one", "file"), "ok");
    EXPECT_EQ(there("one"), "one");
    EXPECT_EQ(fetch("http://SERVER/good.zip?archive=false", "local/packed"), "ok");
    EXPECT_TRUE(starts_with(there("packed/good.zip"), "PK"));
    struct stat st {};
    ASSERT_EQ(::stat((dir_ + "/alloc/a1/task/local/tar.gz/app-1/bin/run").c_str(), &st), 0);
    EXPECT_EQ(st.st_mode & 07777, 0755u);  // setuid was cleared
    EXPECT_EQ(st.st_uid, ::geteuid());
}

TEST_F(ArtifactsTest, RejectsMaliciousArchivesAndNamesTheEntry) {
    const std::pair<const char*, const char*> cases[] = {
        {"up.tar", "entry \"../up\" escapes the destination directory"},
        {"through.tar", "entry \"out/x\": Cannot extract through symlink out/x"},
        {"link.tar//out", "\"out\" is not a regular file"},
        {"link.tar//file", "\"file\" is not a regular file"},
        {"link.tar//out/plain", "no path matches \"out/plain\""},
        {"sum.tar.gz", "entry \"b\": the unpacked size exceeds 2000000 bytes"},
        {"device.tar",
         "entry \"null\" is a device, pipe or socket: only files, directories and links are unpacked"},
        {"large.tar.gz", "entry \"zeros\": the unpacked size exceeds 2000000 bytes"},
        {"many.tar", "the archive has more than 20 files"},
        {"none", "bad response code: 404"},
    };
    for (const auto& [file, why] : cases)
        EXPECT_EQ(fetch(fmt::format("http://SERVER/{}", file)), fmt::format("artifact: {}", why));
    EXPECT_TRUE(fetch("http://SERVER/deep.tar").ends_with("it is more than 200 directories deep"));
    EXPECT_TRUE(fetch("http://SERVER/wide.tar").ends_with("the archive has more than 320 directories"));
    EXPECT_NE(fetch("http://SERVER/broken.tar.gz"), "ok");
    EXPECT_EQ(fetch("file:///etc/passwd"),
              "artifact: file:// is not supported: expected an address that begins with http://, https://, "
              "s3://, git::, s3:: or gcs::");
    EXPECT_FALSE(path_exists(dir_ + "/alloc/a1/task/local/zeros"));
}

TEST_F(ArtifactsTest, VerifiesChecksumsBeforeUnpacking) {
    run({"/bin/sh", "-c", "cd " + dir_ + "/web && sha256sum good.zip plain > SUMS"});
    EXPECT_EQ(fetch("http://SERVER/good.zip?checksum=file:http://SERVER/SUMS"), "ok");
    Artifact wrong = artifact("http://SERVER/plain");
    wrong.options["checksum"] = "md5:900150983cd24fb0d6963f7d28e17f72";
    EXPECT_TRUE(starts_with(fetch({wrong}), "artifact: checksum mismatch: expected md5:9001"));
    EXPECT_EQ(there("plain"), "(none)");
}

TEST_F(ArtifactsTest, AppliesHeadersAndTlsOptions) {
    const http::testing::Authority unknown;
    Server server(
        [](Peer& peer) {
            const std::string request = peer.read_request();
            peer.answer(request.find("X-Token: t\r\n") == request.npos ? "no token" : "token");
        },
        {.tls = unknown.issue({"127.0.0.1"})});
    Artifact wanted = artifact(server.url("/private"));
    wanted.headers["X-Token"] = "t";
    EXPECT_NE(fetch({wanted}), "ok");
    wanted.insecure = true;
    EXPECT_EQ(fetch({wanted}), "ok");
    EXPECT_EQ(there("private"), "token");

    // An artifact with a checksum is served from the cache without a request. A file fetched without TLS
    // verification must not be served to a task that requires verification.
    wanted.options["checksum"] = "md5:94a08da1fecbb6e8b46990538c7b50b2";
    EXPECT_EQ(fetch({wanted}), "ok");
    wanted.insecure = false;
    EXPECT_NE(fetch({wanted}), "ok");
}

TEST_F(ArtifactsTest, SkipsPlacedArtifacts) {
    EXPECT_EQ(fetch({artifact("http://SERVER/none"), artifact("http://SERVER/plain")}, {0}), "ok");
    EXPECT_EQ(there("plain"), "plain");
}

TEST_F(ArtifactsTest, Repositories) {
    const std::string git =
        "cd " + dir_ + "/web && export HOME=" + dir_ +
        " GIT_CONFIG_NOSYSTEM=1 && "
        "git config --global user.name x && git config --global user.email x && "
        "git init -q -b main r && cd r && mkdir sub && echo one >sub/file && git add . && "
        "git commit -qm one && git tag v1 && echo two >sub/file && git commit -qam two && "
        "git checkout -q -b other && echo three >sub/file && git commit -qam three && git checkout -q main "
        "&& "
        "cd .. && git clone -q --bare r r.git && cd r.git && git update-server-info";
    run({"/bin/sh", "-c", git});
    EXPECT_EQ(fetch("git::http://SERVER/r.git", "local/main"), "ok");
    EXPECT_EQ(there("main/sub/file"), "two\n");
    // Fetch into the same place again, as after a crash before the placement was recorded.
    EXPECT_EQ(fetch("git::http://SERVER/r.git", "local/main"), "ok");
    run({"/usr/bin/git", "-c", "safe.directory=*", "-C", dir_ + "/alloc/a1/task/local/main", "fsck",
         "--strict"});
    EXPECT_EQ(fetch("git::http://SERVER/r.git?ref=v1", "local/tag"), "ok");
    EXPECT_EQ(there("tag/sub/file"), "one\n");
    EXPECT_EQ(fetch("git::http://SERVER/r.git//sub?ref=other", "local/sub"), "ok");
    EXPECT_EQ(there("sub/file"), "three\n");
    EXPECT_FALSE(path_exists(dir_ + "/alloc/a1/task/local/sub/.git"));
    const std::string missing = fetch("git::http://me:secret@SERVER/none.git", "local/none");
    EXPECT_NE(missing.find("not found"), std::string::npos) << missing;
    EXPECT_EQ(missing.find("secret"), std::string::npos) << missing;
}

TEST_F(ArtifactsTest, FoldersOfBuckets) {
    std::string asked;
    Server bucket([&](Peer& peer) {
        for (std::string request; !(request = peer.read_request()).empty();) {
            const std::string target = split(request, ' ')[1];
            if (request.find("Credential=me/") == std::string::npos) return peer.answer("", "403 Forbidden");
            if (target == "/b/dir") peer.answer("", "404 Not Found");
            if (target == "/b?list-type=2&prefix=dir%2F")
                peer.answer(
                    "<ListBucketResult><Contents><Key>dir/a</Key></Contents><Contents><Key>dir/sub/b c</Key>"
                    "</Contents></ListBucketResult>");
            if (target == "/b/dir/a") peer.answer("first");
            if (target == "/b/dir/sub/b%20c") peer.answer("second");
        }
    });
    Artifact wanted = artifact(fmt::format("s3::http://127.0.0.1:{}/b/dir", bucket.port()));
    wanted.options = {{"aws_access_key_id", "me"}, {"aws_access_key_secret", "x"}};
    EXPECT_EQ(fetch({wanted}), "ok");
    EXPECT_EQ(there("a"), "first");
    EXPECT_EQ(there("sub/b c"), "second");
}

TEST_F(ArtifactsTest, ObjectsAndFoldersInGoogleCloudStorage) {
    gcs_.on({}, R"({"error": {"message": "no token"}})", "401 Unauthorized");
    gcs_.on({"Bearer t"}, "", "404 Not Found");
    gcs_.on({"Bearer t", "/storage/v1/b/b/o?", "prefix=dir%2F "},
            R"({"items": [{"name": "dir/"}, {"name": "dir/a"}], "nextPageToken": "2"})");
    gcs_.on({"Bearer t", "pageToken=2"}, R"({"items": [{"name": "dir/sub/b"}]})");
    gcs_.on({"Bearer t", "/o/dir%2Fa?alt=media "}, "first");
    gcs_.on({"Bearer t", "/o/dir%2Fa?alt=media&generation=1 "}, "older");
    gcs_.on({"Bearer t", "/o/dir%2Fsub%2Fb?alt=media "}, "second");
    Artifact wanted = artifact("gcs::https://www.googleapis.com/storage/v1/b/dir");
    EXPECT_TRUE(fetch({wanted}).starts_with("artifact: bad response code: 401: no token (anonymous request"));
    wanted.headers["Authorization"] = "Bearer t";
    EXPECT_EQ(fetch({wanted}), "ok");
    EXPECT_EQ(there("a") + there("sub/b"), "firstsecond");
    wanted.source += "/a#1";
    EXPECT_EQ(fetch({wanted}), "ok");
    EXPECT_EQ(there("a"), "older");
}

TEST_F(ArtifactsTest, FileModeNeedsExactlyOneFile) {
    EXPECT_EQ(fetch("http://SERVER/good.zip", "local/run", "file"), "ok");
    EXPECT_EQ(there("run"), "run");
    EXPECT_TRUE(fetch("http://SERVER/good.tar.gz", "local/x", "file").ends_with("found several"));
}

TEST_F(ArtifactsTest, DecodesGzipContentEncoding) {
    run({"/bin/sh", "-c",
         "cd " + dir_ +
             "/web && gzip -c plain plain >twice && head -c 20 twice >cut && "
             "head -c 3000000 /dev/zero | gzip >large && sha256sum good.tar.gz >SUMS"});
    Server server([&](Peer& peer) {
        const auto content = read_file(dir_ + "/web" + split(peer.read_request(), ' ')[1]);
        peer.answer(*content, "200 OK", "Content-Encoding: gzip\r\nConnection: close\r\n");
    });
    EXPECT_EQ(fetch(server.url("/twice")), "ok");
    EXPECT_EQ(there("twice"), "plainplain");
    EXPECT_EQ(fetch(server.url("/large")), "ok");
    EXPECT_EQ(there("large").size(), 3'000'000u);
    EXPECT_EQ(fetch(server.url("/good.tar.gz?checksum=file:http://SERVER/SUMS")), "ok");
    EXPECT_EQ(fetch(server.url("/cut")), "artifact: the gzip body is truncated");
    EXPECT_TRUE(fetch(server.url("/plain")).ends_with("not valid gzip data"));
    client_.mutable_artifact()->set_http_max_size("1MB");
    EXPECT_EQ(fetch(server.url("/large")), "artifact: the download has more than 1000000 bytes");
}

TEST_F(ArtifactsTest, CancelAbortsAStalledDownload) {
    for (const char* source : {"http://127.0.0.1:{}/x", "git::http://127.0.0.1:{}/x.git"}) {
        std::promise<void> begun;
        const Server silent([&](Peer& peer) {
            peer.read_request();
            begun.set_value();
            peer.read();
        });
        std::promise<std::string> answer;
        TaskArtifacts wanted{.alloc_dir = dir_ + "/alloc/a1",
                             .artifacts = {artifact(fmt::format(fmt::runtime(source), silent.port()))}};
        wanted.on_progress = [](const std::string&) {};
        const auto handle = artifacts_->fetch(
            std::move(wanted), [&](const Status& status) { answer.set_value(status.error().message()); });
        begun.get_future().wait();
        handle->cancel();
        EXPECT_EQ(answer.get_future().get(), "cancelled") << source;
    }
}

}  // namespace
}  // namespace drover::agent
