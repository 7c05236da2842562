// SPDX-License-Identifier: Apache-2.0
// ProcessTask against the real shim: real processes, cgroups and signals (root). Every test ends with a look for what
// may have been left behind: processes, groups, directories.
#pragma once
#include <fcntl.h>
#include <gtest/gtest.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"
#include "base/sys/proc.h"
#include "base/sys/shim_wire.h"
#include "base/uuid.h"
#include "drover/process_task.h"
#include "plugin-sdk/process/shim_client.h"
#include "plugin-sdk/process/spec_writer.h"
#include "tests/support/eventually.h"
#include "tests/support/privileges.h"

namespace drover::sdk {

using test_support::eventually;

inline bool process_alive(pid_t pid) {
    sys::ProcStat stat = sys::read_proc_stat(pid);
    return stat.found && stat.state != 'Z' && stat.state != 'X';
}

class ProcessTaskTest : public ::testing::Test {
 protected:
    void SetUp() override {
        SKIP_UNLESS_PRIVILEGED();
        char name[] = "/tmp/drover-process-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
        ::chmod(name, 0755);
        parent_ = "drover-test-" + short_id(new_uuid());
        reopen();
    }
    void TearDown() override {
        if (dir_.empty()) return;
        for (const std::string& id : host_->list().value_or(std::vector<std::string>())) {
            auto task = host_->recover(id);
            if (task) {
                EXPECT_TRUE((*task)->destroy(true)) << id;
            }
        }
        EXPECT_EQ(host_->list().value(), std::vector<std::string>());
        host_.reset();
        if (has_cgroups()) {
            auto group = cgroup::Cgroup::open(parent_);
            ASSERT_TRUE(group);
            EXPECT_TRUE(eventually([&] { return group->procs()->empty(); }))
                << "a shim or task is left in " << parent_;
            Status removed = group->remove(5 * kSecond);
            EXPECT_TRUE(removed) << removed.error().message();
        }
        EXPECT_TRUE(remove_tree(dir_));
    }
    static bool has_cgroups() { return cgroup::mounted().version != cgroup::Version::None; }
    // As a plugin that was killed and started again: all it knew in memory is gone.
    void reopen() {
        host_.reset();
        auto host = ProcessHost::open({dir_ + "/tasks", parent_, ""});
        ASSERT_TRUE(host) << host.error().message();
        host_ = std::move(*host);
    }
    ProcessSpec shell(const std::string& script) {
        ProcessSpec spec;
        spec.task_id = "alloc/web/" + std::to_string(++count_);
        spec.command = "/bin/sh";
        spec.args = {"-c", script};
        spec.env = {"PATH=/usr/bin:/bin"};
        if (has_cgroups()) spec.cgroup = parent_ + "/task/" + task_dir_name(spec.task_id);
        spec.stdout_path = dir_ + "/out";
        spec.stderr_path = dir_ + "/out";
        EXPECT_TRUE(write_file(spec.stdout_path, ""));
        return spec;
    }
    std::shared_ptr<ProcessTask> start(const ProcessSpec& spec) {
        auto task = host_->start(spec);
        EXPECT_TRUE(task) << task.error().message();
        return task ? *task : nullptr;
    }
    std::string output() { return read_file(dir_ + "/out").value_or("?"); }
    // The pid of whichever shim lives for the task now.
    pid_t live_shim(const std::string& dir) {
        int fd = ::open(dir.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        auto record = read_record(fd);
        ::close(fd);
        return record ? record->shim_pid : 0;
    }
    ProcessStatus end_of(const std::shared_ptr<ProcessTask>& task) {
        auto status = task->wait(20 * kSecond);
        EXPECT_TRUE(status.has_value()) << "the task did not end";
        return status.value_or(ProcessStatus());
    }

    std::string dir_, parent_;
    std::unique_ptr<ProcessHost> host_;
    int count_ = 0;
};

}  // namespace drover::sdk
