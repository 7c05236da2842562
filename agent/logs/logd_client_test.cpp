// SPDX-License-Identifier: Apache-2.0
// LogdClient against the real drover-logd: draining, rotation, links, full disks.
#include <gtest/gtest.h>
#include <sys/mount.h>
#include <sys/stat.h>

#include <thread>

#include "agent/testing/logd_fixture.h"
#include "base/sys/logd_wire.h"

namespace drover::agent {
namespace {

TEST_F(LogdTest, DrainsIntoTheFirstFileAndLinksIt) {
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    ASSERT_TRUE(write_all(fd.get(), "one\ntwo\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(file("web.stdout.0"), "one\ntwo\n");
    EXPECT_EQ(link("web.stdout"), "web.stdout.0");
    EXPECT_EQ(file("web.stdout"), "one\ntwo\n");
    EXPECT_EQ(client_->streams(), std::vector<LogStream>{out});
    auto status = client_->status();
    ASSERT_TRUE(status);
    ASSERT_EQ(status->size(), 1u);
    EXPECT_EQ((*status)[0].waiting_bytes, 0u);
    ASSERT_TRUE(client_->remove({out.id}));
    ASSERT_TRUE(client_->remove({out.id}));  // again: fine
    EXPECT_TRUE(client_->flush(out.id, kSecond));
    EXPECT_TRUE(client_->streams().empty());
    ::signal(SIGPIPE, SIG_IGN);
    EXPECT_FALSE(write_all(fd.get(), "nobody holds it any more"));
}

TEST_F(LogdTest, RotatesAtLineEndsAndKeepsTheNewest) {
    LogStream out = stream();
    out.max_files = 3;
    out.max_file_bytes = 1000;
    add(out);
    UniqueFd fd = writer(out);
    std::string all;
    for (int i = 0; i < 500; ++i) all += fmt::format("line {:05}\n", i);  // 11 bytes each: 90 in a file
    ASSERT_TRUE(write_all(fd.get(), all));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(*list_dir(logs_),
              (std::vector<std::string>{"web.stdout", "web.stdout.3", "web.stdout.4", "web.stdout.5"}));
    EXPECT_EQ(link("web.stdout"), "web.stdout.5");
    EXPECT_EQ(file("web.stdout.3") + file("web.stdout.4") + file("web.stdout.5"), all.substr(3 * 90 * 11));
    EXPECT_EQ(file("web.stdout.3").size(), 990u);
}

TEST_F(LogdTest, KeepsALineWholeThatComesInPieces) {
    LogStream out = stream();
    out.max_file_bytes = 100;
    add(out);
    UniqueFd fd = writer(out);
    const std::string first(80, 'a'), piece(40, 'b'), rest(10, 'c');
    ASSERT_TRUE(write_all(fd.get(), first + "\n" + piece));  // does not fit: the piece is the next file's
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    ASSERT_TRUE(write_all(fd.get(), rest + std::string(70, 'd') + "\nnext\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(file("web.stdout.0"), first + "\n");
    EXPECT_EQ(file("web.stdout.1"), piece + rest + std::string(70, 'd') + "\n");
    EXPECT_EQ(file("web.stdout.2"), "next\n");
}

TEST_F(LogdTest, CutsALineThatNeverEnds) {
    LogStream out = stream();
    out.max_file_bytes = 1000;
    out.max_files = 1000;
    add(out);
    UniqueFd fd = writer(out);
    const std::string endless(300'000, 'x');
    ASSERT_TRUE(write_all(fd.get(), endless));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    std::string got;
    for (int i = 0; path_exists(join_path(logs_, fmt::format("web.stdout.{}", i))); ++i) {
        std::string part = file(fmt::format("web.stdout.{}", i));
        EXPECT_LE(part.size(), 1000u + 16384u);
        got += part;
    }
    EXPECT_EQ(got.size(), endless.size());
}

TEST_F(LogdTest, IsNotLedAstrayByWhatATaskPutsIntoTheDirectory) {
    ASSERT_TRUE(write_file(dir_ + "/victim", "precious\n"));
    ASSERT_EQ(::symlink((dir_ + "/victim").c_str(), (logs_ + "/web.stdout.0").c_str()), 0);
    ASSERT_EQ(::link((dir_ + "/victim").c_str(), (logs_ + "/web.stdout.1").c_str()), 0);
    ASSERT_EQ(::mkfifo((logs_ + "/web.stdout.2").c_str(), 0666), 0);
    ASSERT_TRUE(make_dirs(logs_ + "/web.stdout.3"));
    ASSERT_TRUE(write_file(logs_ + "/web.stdout.99999999999999999999", ""));
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    ASSERT_TRUE(write_all(fd.get(), "text\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(*read_file(dir_ + "/victim"), "precious\n");
    EXPECT_EQ(file("web.stdout.4"), "text\n");
    EXPECT_EQ(link("web.stdout"), "web.stdout.4");
    // The whole directory swapped for a link: refused, nothing is written, the writer waits.
    std::atomic<bool> told = false;
    client_->on_event([&](const LogEvent& event) {
        EXPECT_TRUE(event.full && !event.no_room()) << event.message;
        told = true;
    });
    LogStream other = stream("db.stdout");
    other.dir = dir_ + "/swapped";
    ASSERT_EQ(::symlink(dir_.c_str(), other.dir.c_str()), 0);
    add(other);
    UniqueFd other_fd = writer(other);
    ASSERT_TRUE(write_all(other_fd.get(), "text\n"));
    EXPECT_EQ(client_->flush(other.id, 300 * kMillisecond).error().code(), Code::DeadlineExceeded);
    EXPECT_FALSE(path_exists(dir_ + "/db.stdout.0"));
    EXPECT_TRUE(eventually([&] { return told.load(); }));
}

TEST_F(LogdTest, GoesOnWhenSomebodyRemovesOrEmptiesTheFile) {
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    ASSERT_TRUE(write_all(fd.get(), "one\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    ASSERT_EQ(::truncate((logs_ + "/web.stdout.0").c_str(), 0), 0);
    ASSERT_TRUE(write_all(fd.get(), "two\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(file("web.stdout.0"), "two\n");
    ASSERT_EQ(::unlink((logs_ + "/web.stdout.0").c_str()), 0);
    ASSERT_TRUE(write_all(fd.get(), "three\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(file("web.stdout"), "three\n");
}

TEST_F(LogdTest, SkipsAFileThatATaskHoldsALeaseOn) {
    const UniqueFd leased(::open((logs_ + "/web.stdout.0").c_str(), O_RDONLY | O_CREAT | O_CLOEXEC, 0644));
    ASSERT_EQ(::fcntl(leased.get(), F_SETSIG, SIGURG), 0);  // ignored by default
    ASSERT_EQ(::fcntl(leased.get(), F_SETLEASE, F_RDLCK), 0);
    LogStream out = stream();
    add(out);
    ASSERT_TRUE(write_all(writer(out).get(), "one\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(file("web.stdout.1"), "one\n");
}

// `rm -rf $NOMAD_ALLOC_DIR/*`
TEST_F(LogdTest, MakesTheDirectoryAgainThatATaskRemoved) {
    std::atomic<int> events = 0;
    client_->on_event([&](const LogEvent&) { ++events; });
    LogStream out = stream();
    out.max_file_bytes = 100;
    add(out);
    UniqueFd fd = writer(out);
    ASSERT_TRUE(write_all(fd.get(), "one\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    ASSERT_TRUE(remove_tree(logs_));
    ASSERT_TRUE(write_all(fd.get(), "two\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(file("web.stdout"), "two\n");
    struct stat st {};
    ASSERT_EQ(::stat(logs_.c_str(), &st), 0);
    EXPECT_EQ(st.st_mode, S_IFDIR | 0777u);
    EXPECT_EQ(st.st_uid, ::geteuid());
    // The file saved elsewhere, the directory gone: found out when the next file is made.
    ASSERT_EQ(::rename((logs_ + "/web.stdout.0").c_str(), (dir_ + "/saved").c_str()), 0);
    ASSERT_TRUE(remove_tree(logs_));
    const std::string line(99, 'x');
    ASSERT_TRUE(write_all(fd.get(), line + "\n"));
    ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(*read_file(dir_ + "/saved"), "two\n");
    EXPECT_EQ(file("web.stdout"), line + "\n");
    EXPECT_EQ(events, 0);
}

TEST_F(LogdTest, RefusesStreamsThatMakeNoSense) {
    LogStream bad = stream();
    bad.fifo = "relative";
    EXPECT_EQ(client_->add({bad}).error().code(), Code::InvalidArgument);
    bad = stream();
    bad.name = "../x";
    EXPECT_EQ(client_->add({bad}).error().code(), Code::InvalidArgument);
    bad = stream();
    bad.fifo = dir_ + "/file";
    ASSERT_TRUE(write_file(bad.fifo, ""));
    EXPECT_NE(client_->add({bad}).error().message().find("is not a FIFO"), std::string::npos);
    EXPECT_TRUE(client_->streams().empty());
}

// Opening alone does something to a FIFO or a device, and tasks can put them where their logs are.
TEST_F(LogdTest, OpensNothingThatIsNoFile) {
    const std::string pipe = logs_ + "/web.stdout.7";
    ASSERT_EQ(::mkfifo(pipe.c_str(), 0666), 0);
    std::atomic<bool> let_in = false;
    std::thread peer([&] {
        UniqueFd fd(::open(pipe.c_str(), O_WRONLY | O_CLOEXEC));  // waits for a reader
        let_in = true;
    });
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    EXPECT_TRUE(write_all(fd.get(), "text\n"));
    EXPECT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(file("web.stdout.8"), "text\n");
    EXPECT_FALSE(let_in);
    while (!let_in) {  // it may come only now
        UniqueFd reader(::open(pipe.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC));
        ::usleep(1000);
    }
    peer.join();
}

TEST_F(LogdTest, FindsAFifoAgainWhosePathIsGone) {
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    ASSERT_EQ(::unlink(out.fifo.c_str()), 0);
    const pid_t keeper = client_->keeper_pid();
    ASSERT_GT(keeper, 1);
    kill_worker();  // the next takes it from the keeper,
    ASSERT_TRUE(write_all(fd.get(), "one\n"));
    ASSERT_TRUE(eventually([&] { return file("web.stdout.0") == "one\n"; }));
    ASSERT_EQ(::kill(keeper, SIGKILL), 0);  // and the next keeper from the worker
    ASSERT_TRUE(eventually([&] { return client_->keeper_pid() != 0 && client_->keeper_pid() != keeper; }));
    kill_worker();
    ASSERT_TRUE(write_all(fd.get(), "two\n"));
    ASSERT_TRUE(eventually([&] { return file("web.stdout.0") == "one\ntwo\n"; })) << file("web.stdout.0");
}

TEST_F(LogdTest, UsesTheSlotsOfRemovedStreamsAgain) {
    auto slots = [&] {
        const UniqueFd file(::open((dir_ + "/state/stream-slots").c_str(), O_RDONLY | O_CLOEXEC));
        return logd::stream_slots(file.get());
    };
    for (int round = 0; round < 3; ++round) {
        LogStream first = stream(), second = stream();
        second.id += "-2", second.fifo += "-2", second.name += "-2";
        add(first);
        add(second);
        EXPECT_EQ(client_->streams().size(), 2u);
        ASSERT_EQ(slots(), 2u);
        for (const LogStream& one : {first, second}) {
            ASSERT_TRUE(client_->remove({one.id}));
            ASSERT_EQ(::unlink(one.fifo.c_str()), 0);
        }
        EXPECT_TRUE(client_->streams().empty());
        if (round == 1) reopen();
    }
    EXPECT_EQ(slots(), 2u);
}

// The end of a task and that of its allocation may both ask; the next task gets the slot at once.
TEST_F(LogdTest, ARemovalThatIsAskedForTwiceTakesNoOthersStream) {
    const LogStream first = stream(), second = stream("web.stderr");
    std::vector<LogStream> all;
    std::vector<std::string> ids;
    for (int i = 0; i < 20; ++i) {
        all.push_back(stream(fmt::format("many{}", i)));
        ids.push_back(all.back().id);
    }
    all.push_back(first);  // the last that the long removal comes to
    ids.push_back(first.id);
    for (int round = 0; round < 50; ++round) {
        ASSERT_TRUE(client_->add(all));
        std::thread whole([&] { EXPECT_TRUE(client_->remove(ids)); });
        std::thread one([&] { EXPECT_TRUE(client_->remove({first.id})); });
        one.join();
        add(second);
        whole.join();
        const auto drained = client_->status();
        ASSERT_TRUE(drained) << drained.error().message();
        ASSERT_EQ(drained->size(), 1u) << "in round " << round;
        ASSERT_TRUE(client_->remove({second.id}));
    }
}

TEST_F(LogdTest, ForgetsASlotThatIsDamagedAndKeepsTheOthers) {
    const LogStream first = stream(), second = stream("web.stderr");
    add(first);
    add(second);
    const UniqueFd file(::open((dir_ + "/state/stream-slots").c_str(), O_WRONLY | O_CLOEXEC));
    ASSERT_EQ(::pwrite(file.get(), "x", 1, logd::stream_offset(0) + 60), 1);
    reopen();
    EXPECT_EQ(client_->streams(), std::vector<LogStream>{second});
    add(first);
    EXPECT_EQ(client_->streams().size(), 2u);
}

TEST_F(LogdTest, ForgetsStreamsRemovedByAnAgentThatDied) {
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    ASSERT_EQ(::truncate((dir_ + "/state/stream-slots").c_str(), 0), 0);
    reopen();
    ::signal(SIGPIPE, SIG_IGN);
    EXPECT_TRUE(eventually([&] { return !write_all(fd.get(), "x"); }));
}

TEST_F(LogdTest, WaitsForRoomOnAFullDisk) {
    if (::mount("tmpfs", logs_.c_str(), "tmpfs", 0, "size=256k") != 0) GTEST_SKIP() << "cannot mount a tmpfs";
    mounted_ = true;
    LogStream out = stream();
    std::mutex mutex;
    std::vector<std::pair<bool, int>> events;
    auto seen = [&] {
        std::lock_guard lock(mutex);
        return events;
    };
    auto note = [&](const LogEvent& event) {
        std::lock_guard lock(mutex);
        EXPECT_EQ(event.stream_id, out.id);
        events.emplace_back(event.full, event.error_number);
    };
    client_->on_event(note);
    ASSERT_TRUE(write_file(logs_ + "/ballast", std::string(200 << 10, 'b')));
    add(out);
    UniqueFd fd = writer(out);
    std::string all;
    while (all.size() < (180 << 10)) all += fmt::format("line {}\n", all.size());
    std::atomic<bool> written{false};
    std::thread task([&] {
        EXPECT_TRUE(write_all(fd.get(), all));
        written = true;
    });
    ASSERT_TRUE(eventually([&] { return seen().size() == 1; }));
    EXPECT_EQ(seen()[0], (std::pair<bool, int>(true, ENOSPC)));
    EXPECT_EQ(client_->flush(out.id, 50 * kMillisecond).error().code(), Code::DeadlineExceeded);
    // A new worker on the same full disk is no news, a new agent hears of it.
    kill_worker();
    EXPECT_EQ(client_->flush(out.id, 300 * kMillisecond).error().code(), Code::DeadlineExceeded);
    EXPECT_EQ(seen().size(), 1u);
    reopen();
    client_->on_event(note);
    ASSERT_TRUE(eventually([&] { return seen().size() == 2; }));
    EXPECT_TRUE(seen()[1].first);
    ASSERT_EQ(::unlink((logs_ + "/ballast").c_str()), 0);
    ASSERT_TRUE(eventually([&] { return seen().size() == 3; }));
    EXPECT_FALSE(seen()[2].first);
    task.join();
    EXPECT_TRUE(client_->flush(out.id, 60 * kSecond));
    EXPECT_EQ(file("web.stdout.0"), all);
}

TEST_F(LogdTest, OnlyTheFirstFullStreamOfATaskAndTheLastThatGoesOnAreNews) {
    if (::mount("tmpfs", logs_.c_str(), "tmpfs", 0, "size=256k") != 0) GTEST_SKIP() << "cannot mount a tmpfs";
    mounted_ = true;
    std::atomic<int> all = 0, first = 0, last = 0;
    client_->on_event([&](const LogEvent& event) {
        if (!event.other_full) ++(event.full ? first : last);
        ++all;
    });
    ASSERT_TRUE(write_file(logs_ + "/ballast", std::string(200 << 10, 'b')));
    for (const char* name : {"web.stdout", "web.stderr"}) {
        const LogStream one = stream(name);
        add(one);
        ASSERT_TRUE(write_all(writer(one).get(), std::string(100 << 10, 'x') + "\n"));
    }
    ASSERT_TRUE(eventually([&] { return all == 2; }));
    EXPECT_EQ(first, 1);
    ASSERT_EQ(::unlink((logs_ + "/ballast").c_str()), 0);
    ASSERT_TRUE(eventually([&] { return all == 4; }));
    EXPECT_EQ(last, 1) << "that the task goes on is told when both of them do";
}

TEST_F(LogdTest, TellsOfRoomThatCameWhileNoWorkerLived) {
    if (::mount("tmpfs", logs_.c_str(), "tmpfs", 0, "size=256k") != 0) GTEST_SKIP() << "cannot mount a tmpfs";
    mounted_ = true;
    std::atomic<int> full = 0, room = 0;
    client_->on_event([&](const LogEvent& event) { ++(event.full ? full : room); });
    LogStream out = stream();
    add(out);
    UniqueFd fd = writer(out);
    for (int round = 1; round <= 2; ++round) {
        ASSERT_TRUE(write_file(logs_ + "/ballast", std::string(200 << 10, 'b')));
        ASSERT_TRUE(write_all(fd.get(), std::string(100 << 10, 'x') + "\n"));
        ASSERT_TRUE(eventually([&] { return full == round; }));
        const pid_t keeper = client_->keeper_pid();
        ASSERT_GT(keeper, 1);
        ASSERT_EQ(::kill(keeper, SIGSTOP), 0);  // no next worker yet
        kill_worker();
        EXPECT_EQ(::unlink((logs_ + "/ballast").c_str()), 0);
        ASSERT_EQ(::kill(keeper, SIGCONT), 0);
        ASSERT_TRUE(eventually([&] { return room == round; }));
        ASSERT_TRUE(client_->flush(out.id, 60 * kSecond));
        ASSERT_EQ(::truncate((logs_ + "/web.stdout.0").c_str(), 0), 0);
    }
}

}  // namespace
}  // namespace drover::agent
