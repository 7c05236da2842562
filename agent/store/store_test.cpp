// SPDX-License-Identifier: Apache-2.0
// Goal: what was acknowledged is there after a kill -9 at any moment; files that cannot be used are kept
// aside. Method: a child process writes and reports each acknowledged write through a pipe until it is
// killed.
#include "agent/store/store.h"

#include <gtest/gtest.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>
#include <csignal>
#include <future>

#include "base/clock.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

class StoreTest : public testing::Test {
 protected:
    void SetUp() override {
        log::set_level(log::Level::Off);
        dir_ = fmt::format("/tmp/drover-store-{}", new_uuid());
        ASSERT_TRUE(make_dirs(dir_));
        path_ = dir_ + "/state.db";
    }
    void TearDown() override { ASSERT_TRUE(remove_tree(dir_)); }

    std::unique_ptr<Store> open() {
        auto store = Store::open(path_, Durability::Power);
        EXPECT_TRUE(store) << store.error().message();
        return std::move(*store);
    }

    static model::Allocation alloc(const std::string& id, const std::string& status) {
        model::Allocation alloc;
        alloc.set_id(id);
        alloc.set_client_status(status);
        return alloc;
    }
    static client::TaskRecord task(const std::string& task_id) {
        client::TaskRecord record;
        record.set_format(1);
        record.set_task_id(task_id);
        return record;
    }

    std::string dir_;
    std::string path_;
};

TEST_F(StoreTest, KeepsTheLastOfEachRecordAcrossReopening) {
    {
        auto store = open();
        store->put_alloc({}, alloc("a", "pending"));
        store->put_task("a", "web", task("1"));
        store->put_task("a", "web", task("2"));
        store->put_alloc({}, alloc("a", "running"));
        store->put_alloc({}, alloc("gone", "complete"));
        store->put_task("gone", "web", task("9"));
        store->erase_alloc("gone");
        ASSERT_TRUE(store->flush(60 * kSecond));
    }
    auto contents = open()->take_contents();
    ASSERT_EQ(contents.allocs.size(), 1u);
    EXPECT_EQ(contents.allocs["a"].alloc->alloc().client_status(), "running");
    EXPECT_EQ(contents.allocs["a"].tasks.at("web")->task_id(), "2");
    EXPECT_EQ(contents.set_aside, "");
}

TEST_F(StoreTest, AcknowledgedWritesSurviveKill) {
    for (int round = 0; round < 5; ++round) {
        int pipe_fds[2];
        ASSERT_EQ(::pipe(pipe_fds), 0);
        const pid_t child = ::fork();
        if (child == 0) {
            auto store = Store::open(path_, Durability::Power);
            if (!store) ::_exit(1);
            for (int i = 0; i < 1000000; ++i) {
                (*store)->put_alloc({}, alloc(fmt::format("r{}-{}", round, i), "running"),
                                    [i, &pipe_fds] { (void)!::write(pipe_fds[1], &i, sizeof i); });
                if (i % 50 == 0) (void)(*store)->flush(kSecond);
            }
            ::_exit(0);
        }
        ::close(pipe_fds[1]);
        int last = -1;
        int value = 0;
        while (last < 200 + round * 37 && ::read(pipe_fds[0], &value, sizeof value) == sizeof value)
            last = value;
        ASSERT_GE(last, 0);
        ::kill(child, SIGKILL);
        while (::read(pipe_fds[0], &value, sizeof value) == sizeof value) last = value;
        ::close(pipe_fds[0]);
        int status = 0;
        ASSERT_EQ(::waitpid(child, &status, 0), child);
        const auto contents = open()->take_contents();
        EXPECT_EQ(contents.set_aside, "");
        for (int i = 0; i <= last; ++i) {
            ASSERT_TRUE(contents.allocs.contains(fmt::format("r{}-{}", round, i))) << i << " of " << last;
        }
    }
}

TEST_F(StoreTest, ACorruptFileIsKeptAsideWithAReason) {
    { open()->put_alloc({}, alloc("a", "running")); }
    auto bytes = *read_file(path_);
    for (size_t i = 0; i < bytes.size(); i += 7) bytes[i] = static_cast<char>(bytes[i] ^ 0x5a);
    ASSERT_TRUE(write_file(path_, bytes));
    auto store = open();
    const auto contents = store->take_contents();
    EXPECT_TRUE(contents.allocs.empty());
    EXPECT_NE(contents.set_aside.find(path_ + ".corrupt-"), std::string::npos) << contents.set_aside;
    const auto files = *list_dir(dir_);
    EXPECT_TRUE(std::any_of(files.begin(), files.end(),
                            [](const auto& f) { return starts_with(f, "state.db.corrupt-"); }));
    store->put_alloc({}, alloc("b", "running"));
    EXPECT_TRUE(store->flush(60 * kSecond));
}

TEST_F(StoreTest, ARecordThatCannotBeReadCostsItsAllocationAlone) {
    {
        auto store = open();
        auto broken = task("1");
        broken.set_last_error("K\xf6ln");  // no UTF-8: written without a word, refused by each reader
        for (const char* id : {"a", "b"}) store->put_alloc({}, alloc(id, "running"));
        store->put_task("a", "web", broken);
        store->put_task("b", "web", task("2"));
    }
    const auto contents = open()->take_contents();
    EXPECT_EQ(contents.set_aside, "");
    EXPECT_FALSE(contents.allocs.contains("a"));
    ASSERT_TRUE(contents.allocs.contains("b"));
    EXPECT_TRUE(contents.allocs.at("b").tasks.contains("web"));
}

TEST_F(StoreTest, AFileOfANewerAgentIsKeptAside) {
    {
        auto store = open();
        auto record = task("1");
        record.set_format(99);
        store->put_alloc({}, alloc("a", "running"));
        store->put_task("a", "web", record);
    }
    const auto contents = open()->take_contents();
    EXPECT_TRUE(contents.allocs.empty());
    EXPECT_NE(contents.set_aside.find(".newer-"), std::string::npos) << contents.set_aside;
    EXPECT_NE(contents.set_aside.find("format 99"), std::string::npos) << contents.set_aside;
}

TEST_F(StoreTest, GarbageInsteadOfADatabaseIsKeptAside) {
    ASSERT_TRUE(write_file(path_, std::string(5000, 'x')));
    EXPECT_NE(open()->take_contents().set_aside, "");
}

// A job has filled the disk: its end must still be written, by this agent and by the next.
TEST_F(StoreTest, GoesOnForAWhileOnAFullDisk) {
    if (::mount("tmpfs", dir_.c_str(), "tmpfs", 0, "size=12m") != 0) GTEST_SKIP() << "no mounts here";
    const auto write_some = [&](const std::string& word) {
        auto store = open();
        for (int i = 0; i < 200; ++i) {
            store->put_task("a", fmt::format("t{}", i % 10), task(fmt::format("{}{}", word, i)));
            ASSERT_TRUE(store->flush(60 * kSecond)) << word << i;
        }
    };
    {
        auto store = open();
        store->put_alloc({}, alloc("a", "running"));
        ASSERT_TRUE(store->flush(60 * kSecond));
        ASSERT_FALSE(write_file(dir_ + "/ballast", std::string(16 << 20, 'b')));  // as much as there is room for
        store->put_alloc({}, alloc("a", "complete"));
        EXPECT_TRUE(store->flush(60 * kSecond));
    }
    write_some("x");
    write_some("y");
    auto contents = open()->take_contents();
    EXPECT_EQ(contents.allocs["a"].alloc->alloc().client_status(), "complete");
    EXPECT_EQ(contents.allocs["a"].tasks.at("t9")->task_id(), "y199");
    EXPECT_EQ(::umount2(dir_.c_str(), MNT_DETACH), 0);
}

TEST_F(StoreTest, ABrokenDiskDelaysNoCallbackAndLosesNoWrite) {
    auto store = open();
    rlimit usual{};
    ASSERT_EQ(::getrlimit(RLIMIT_FSIZE, &usual), 0);
    const rlimit nothing{0, usual.rlim_max};
    const auto handler = std::signal(SIGXFSZ, SIG_IGN);
    ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &nothing), 0);
    std::vector<std::string> faults;
    for (const char* status : {"running", "complete"}) {
        const auto done = std::make_shared<std::promise<void>>();
        store->put_alloc({}, alloc("a", status), [done] { done->set_value(); });
        if (done->get_future().wait_for(std::chrono::seconds(30)) == std::future_status::ready)
            faults.push_back(store->fault());
    }
    ::setrlimit(RLIMIT_FSIZE, &usual);
    static_cast<void>(std::signal(SIGXFSZ, handler));
    ASSERT_EQ(faults.size(), 2U);
    EXPECT_TRUE(faults[0].starts_with(path_)) << faults[0];
    ASSERT_TRUE(store->flush(60 * kSecond));
    EXPECT_EQ(store->fault(), "");
    store.reset();
    EXPECT_EQ(open()->take_contents().allocs["a"].alloc->alloc().client_status(), "complete");
}

TEST_F(StoreTest, TheNextAgentCommitsWhatABrokenDiskRefused) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    auto store = open();
    for (const char* id : {"a", "b"}) store->put_alloc({}, alloc(id, "running"));
    ASSERT_TRUE(store->flush(60 * kSecond));
    rlimit usual{};
    ASSERT_EQ(::getrlimit(RLIMIT_FSIZE, &usual), 0);
    const rlimit less_than_a_page{1000, usual.rlim_max};
    const auto handler = std::signal(SIGXFSZ, SIG_IGN);
    ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &less_than_a_page), 0);
    std::promise<void> done;
    store->put_task("a", "t", task("signalled"));
    store->erase_alloc("b", [&] { done.set_value(); });
    done.get_future().wait();
    store.reset();
    ::setrlimit(RLIMIT_FSIZE, &usual);
    static_cast<void>(std::signal(SIGXFSZ, handler));
    EXPECT_TRUE(Store::read(path_)->allocs.contains("b"));

    store = open();
    auto contents = store->take_contents();
    EXPECT_FALSE(contents.allocs.contains("b"));
    ASSERT_TRUE(contents.allocs["a"].tasks.contains("t"));
    EXPECT_EQ(contents.allocs["a"].tasks.at("t")->task_id(), "signalled");
    store->put_task("a", "t", task("later"));
    store.reset();
    EXPECT_EQ(open()->take_contents().allocs["a"].tasks.at("t")->task_id(), "later");
}

TEST_F(StoreTest, AMissingDirectoryIsAnErrorThatNamesIt) {
    const auto store = Store::open(dir_ + "/nowhere/state.db", Durability::Power);
    ASSERT_FALSE(store);
    EXPECT_NE(store.error().message().find("/nowhere/state.db"), std::string::npos);
}

}  // namespace
}  // namespace drover::agent
