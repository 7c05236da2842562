// SPDX-License-Identifier: Apache-2.0
// What a real daemon does too rarely to wait for: answers that come late or say no, from one that is made up, and a
// disk that is full.
#include <gtest/gtest.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <atomic>
#include <future>
#include <list>
#include <thread>

#include "base/files.h"
#include "base/strings.h"
#include "drivers/docker/docker_driver.h"
#include "drivers/docker/image_store.h"
#include "drivers/docker/log_spool.h"
#include "plugin-sdk/wire/msgpack.h"

namespace drover::drivers {
namespace {

class TroubleTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-trouble-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    std::string dir_;
};

// Speaks as much of the API as a test says, each request on a thread of its own.
class FakeDaemon {
 public:
    struct Answer {
        int status = 404;
        std::string body = "{}";
    };
    // Of a request's first line without the version: "GET /images/x/json HTTP/1.1".
    using Answers = std::function<Answer(const std::string& line)>;

    FakeDaemon(const std::string& path, Answers answers) : answers_(std::move(answers)) {
        sockaddr_un address{};
        address.sun_family = AF_UNIX;
        path.copy(address.sun_path, sizeof address.sun_path - 1);
        listener_.reset(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
        if (::bind(listener_.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
            ::listen(listener_.get(), 16) != 0)
            ADD_FAILURE() << "cannot listen at " << path;
        thread_ = std::thread([this] {
            for (int fd; (fd = ::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)) >= 0;)
                calls_.push_back(std::async(std::launch::async, [this, fd] { serve(UniqueFd(fd)); }));
        });
    }
    ~FakeDaemon() {
        ::shutdown(listener_.get(), SHUT_RDWR);
        thread_.join();
    }

 private:
    void serve(UniqueFd fd) const {
        std::string request;
        char buffer[4096];
        for (ssize_t n; request.find("\r\n\r\n") == std::string::npos; request.append(buffer, static_cast<size_t>(n)))
            if ((n = ::read(fd.get(), buffer, sizeof buffer)) <= 0) return;
        std::string line = request.substr(0, request.find("\r\n"));
        if (const size_t at = line.find("/v1.41/"); at != std::string::npos) line.erase(at, 6);
        const Answer answer = starts_with(line, "GET /version ")
                                  ? Answer{200, R"({"MinAPIVersion":"1.25","ApiVersion":"1.41"})"}
                                  : answers_(line);
        const std::string text = fmt::format("HTTP/1.1 {} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{}",
                                             answer.status, answer.body.size(), answer.body);
        (void)!::send(fd.get(), text.data(), text.size(), MSG_NOSIGNAL);
    }

    const Answers answers_;
    UniqueFd listener_;
    std::list<std::future<void>> calls_;
    std::thread thread_;
};

TEST_F(TroubleTest, ATaskThatIsStoppedLeavesAPullThatOthersWaitFor) {
    std::promise<void> begun, joined, arrived;
    std::shared_future<void> arrival = arrived.get_future().share();
    std::atomic<bool> here = false;
    FakeDaemon daemon(dir_ + "/sock", [&](const std::string& line) -> FakeDaemon::Answer {
        if (starts_with(line, "POST /images/create")) {
            arrival.wait();
            here = true;
            return {200, "{}\n"};
        }
        if (here && starts_with(line, "GET /images/")) return {200, R"({"Id":"sha256:1"})"};
        return {};
    });
    Engine engine(dir_ + "/sock");
    ImageStore store(engine, dir_ + "/images");
    auto acquire = [&](const std::string& id, const std::string& awaited, std::promise<void>& told) {
        return std::async(std::launch::async, [&, id, awaited] {
            sdk::TaskConfig task;
            task.id = id;
            DockerTaskConfig config;
            config.image = "app:1";
            return store.acquire(task, config, {}, [&told, awaited](const std::string& message, const StringMap&) {
                if (starts_with(message, awaited)) told.set_value();
            });
        });
    };
    auto first = acquire("first", "Downloading image", begun);
    begun.get_future().wait();
    auto second = acquire("second", "Waiting for another task's pull", joined);
    joined.get_future().wait();
    store.give_up("first");
    EXPECT_EQ(first.wait_for(std::chrono::seconds(20)), std::future_status::ready) << "it waits for the image";
    arrived.set_value();
    auto given_up = first.get(), got = second.get();
    ASSERT_FALSE(given_up) << "it would start after its end";
    EXPECT_EQ(given_up.error().code(), Code::Cancelled);
    ASSERT_TRUE(got) << got.error().message();
    EXPECT_EQ(*got, "sha256:1");
}

// One that has ended is left to the search for dangling ones: its task may start again meanwhile.
TEST_F(TroubleTest, ABusyContainerHoldsUpItsTaskOnlyWhileItRuns) {
    std::atomic<int> asked = 0;
    std::atomic<const char*> state = "running";
    FakeDaemon daemon(dir_ + "/sock", [&](const std::string& line) -> FakeDaemon::Answer {
        if (starts_with(line, "GET /containers/json"))
            return {200, fmt::format(R"([{{"Id":"c1","State":"{}","Labels":{{}}}}])", state.load())};
        if (!starts_with(line, "DELETE /containers/c1")) return {};
        ++asked;
        return {500, R"({"message":"unable to remove filesystem: device or resource busy"})"};
    });
    DockerDriver driver;
    ASSERT_TRUE(driver.set_config(
        sdk::msgpack_encode(sdk::Value::Map{{"endpoint", "unix://" + dir_ + "/sock"}, {"state_dir", dir_}}),
        std::nullopt));
    Status removed = driver.destroy_task("alloc/web/1", sdk::Force::Yes);
    ASSERT_FALSE(removed);
    EXPECT_EQ(removed.error().retry(), Retry::Yes) << removed.error().message();
    state = "exited";
    removed = driver.destroy_task("alloc/web/1", sdk::Force::Yes);
    EXPECT_TRUE(removed) << removed.error().message();
    EXPECT_EQ(asked, 2);
}

TEST_F(TroubleTest, CountsTheFilesOfALayerThatTheDaemonDoesNotReport) {
    for (const char* name : {"/lower", "/the layer/a/b/c", "/work", "/root"})
        ASSERT_TRUE(make_dirs(dir_ + name));
    FakeDaemon daemon(dir_ + "/sock", [](const std::string& line) -> FakeDaemon::Answer {
        const std::string pid = split(line, '/').at(2);  // used as the container's ID
        return {200, R"({"GraphDriver":{"Data":null},"State":{"Pid":)" + pid + "}}"};
    });
    // This thread takes the place of the container's process.
    std::promise<pid_t> entered;
    std::promise<void> measured;
    std::thread container([&] {
        const std::string root = dir_ + "/root";
        const auto options = fmt::format("lowerdir={0}/lower,upperdir={0}/the layer,workdir={0}/work", dir_);
        const bool ready = ::unshare(CLONE_NEWNS) == 0 &&
                           ::mount("", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
                           ::mount("overlay", root.c_str(), "overlay", 0, options.c_str()) == 0 &&
                           ::chroot(root.c_str()) == 0;
        entered.set_value(ready ? ::gettid() : 0);
        measured.get_future().wait();
    });
    const pid_t pid = entered.get_future().get();
    const auto used = Engine(dir_ + "/sock").disk_usage(std::to_string(pid));
    measured.set_value();
    container.join();
    if (pid == 0) GTEST_SKIP() << "cannot mount an overlay";
    ASSERT_TRUE(used) << used.error().message();
    EXPECT_GE(used->inodes, 3u);
}

TEST_F(TroubleTest, AFullDiskIsAnErrorForALogNotTheProcesssEnd) {
    if (::mount("none", dir_.c_str(), "tmpfs", 0, "size=4096") != 0) GTEST_SKIP() << "may not mount";
    EXPECT_TRUE(write_file(dir_ + "/all", std::string(4096, 'x')));
    auto spool = LogSpool::open(dir_);
    EXPECT_FALSE(spool);
    if (!spool) {
        EXPECT_EQ(spool.error().code(), Code::ResourceExhausted) << spool.error().message();
    }
    ::unlink((dir_ + "/all").c_str());
    spool = LogSpool::open(dir_);
    EXPECT_TRUE(spool);
    EXPECT_EQ(::umount2(dir_.c_str(), MNT_DETACH), 0);
}

}  // namespace
}  // namespace drover::drivers
