// SPDX-License-Identifier: Apache-2.0
#include "agent/host/install_probe.h"

#include <fcntl.h>

#include <boost/asio/executor_work_guard.hpp>
#include <csignal>
#include <future>

#include "agent/host/plugin_process.h"
#include "agent/host/plugin_rpc.h"
#include "agent/host/plugin_setup.h"
#include "agent/host/spawn.h"
#include "base/files.h"
#include "base/launch.h"

namespace drover::agent {
namespace {

// Runs a private io_context on the calling thread.
class ProbeSession {
 public:
    explicit ProbeSession(const HostLimits& limits) : limits_(limits) {}
    ProbeSession(const ProbeSession&) = delete;
    ProbeSession& operator=(const ProbeSession&) = delete;

    ~ProbeSession() {
        if (rpc_) {
            rpc_->shutdown([](const Status&) {});
            run_until(limits_.shutdown_ns, [&] { return exit_.has_value(); });
            rpc_->close();
            run_until(limits_.kill_ns, [&] { return rpc_->idle(); });
        }
        if (!process_) return;
        process_->kill(PluginProcess::Reach::Group);
        run_until(limits_.kill_ns, [&] { return exit_.has_value(); });
        process_->detach();
    }

    Status start(Launch how) {
        PluginProcess::Streams streams;
        UniqueFd out, err;
        DROVER_CHECK(make_pipe(streams.stdout_read, out));
        DROVER_CHECK(make_pipe(streams.stderr_read, err));
        how.descriptors = {-1, out.get(), err.get()};
        how.death_signal = SIGKILL;
        int exec_errno = 0;
        auto child = launch(how, &exec_errno);
        if (exec_errno == ENOEXEC)
            return Error(Code::InvalidArgument,
                         "it is neither a program for this machine nor a script that begins with #!; if it "
                         "is an archive, unpack it first");
        if (exec_errno == ENOENT) return Error(Code::NotFound, "its interpreter is not installed");
        if (!child) return child.error();
        process_ = std::make_shared<PluginProcess>(boost::asio::make_strand(io_), "install", child->pid,
                                                   std::move(child->pidfd), std::move(streams));
        process_->watch([this](std::string line) { handshake_ = std::move(line); },
                        [this](std::string reason) { exit_ = std::move(reason); });
        if (!run_until(limits_.launch_ns, [&] { return handshake_ || exit_; }))
            return make_error(Code::DeadlineExceeded, "no handshake in {}",
                              format_duration(limits_.launch_ns));
        if (!handshake_) return Error(Code::FailedPrecondition, *exit_);
        DROVER_TRY(const auto address, parse_handshake(*handshake_));
        DROVER_TRY(rpc_, PluginRpc::connect(address, limits_, io_));
        process_->served_by(rpc_->peer_pid());
        return {};
    }

    template <class T>
    Result<T> call(const std::function<void(PluginRpc&, Done<T>)>& send) {
        const auto promise = std::make_shared<std::promise<Result<T>>>();
        auto future = promise->get_future();
        send(*rpc_, [promise](Result<T> result) { promise->set_value(std::move(result)); });
        const auto answered = [&] {
            return future.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
        };
        if (!run_until(2 * limits_.call_ns, answered)) return Error(Code::DeadlineExceeded, "no response");
        auto result = future.get();
        // The exit status is a better reason than a broken connection.
        if (!result && plugin_lost(result.error()) &&
            run_until(limits_.verdict_ns, [&] { return exit_.has_value(); }))
            return Error(Code::FailedPrecondition, *exit_);
        return result;
    }

 private:
    static Status make_pipe(UniqueFd& read_end, UniqueFd& write_end) {
        int ends[2];
        if (::pipe2(ends, O_CLOEXEC) != 0) return Error::from_errno("create a pipe");
        read_end.reset(ends[0]);
        write_end.reset(ends[1]);
        return set_nonblocking(read_end.get());
    }

    bool run_until(int64_t timeout_ns, const std::function<bool()>& condition) {
        for (const int64_t deadline = mono_now() + timeout_ns; !condition();) {
            if (mono_now() > deadline) return false;
            io_.run_one_for(std::chrono::milliseconds(10));
        }
        return true;
    }

    const HostLimits limits_;
    boost::asio::io_context io_;
    const boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{io_.get_executor()};
    std::shared_ptr<PluginProcess> process_;
    std::shared_ptr<PluginRpc> rpc_;
    std::optional<std::string> handshake_, exit_;
};

}  // namespace

Result<ProbedPlugin> probe_plugin(const std::string& file, const std::vector<std::string>& args,
                                  const std::string& scratch_dir, const HostLimits& limits) {
    PluginHostOptions isolated;
    isolated.state_dir = scratch_dir;
    isolated.cgroup_parent = "";
    DROVER_CHECK(make_dirs(scratch_dir + "/tasks", 0700));
    std::vector<std::string> environment;
    for (const auto& [key, value] : plugin_environment(isolated, scrubbed_environment(environ), scratch_dir))
        environment.push_back(key + "=" + value);
    Launch how;
    how.argv = {file};
    how.argv.insert(how.argv.end(), args.begin(), args.end());
    how.environment = &environment;

    ProbeSession session(limits);
    DROVER_CHECK(session.start(std::move(how)));
    DROVER_TRY(const auto info, session.call<sdk::PluginInfo>([&](PluginRpc& rpc, auto done) {
        rpc.plugin_info(limits.call_ns, std::move(done));
    }));
    DROVER_CHECK(negotiate_api_version(info));
    DROVER_TRY(auto schema, session.call<std::optional<ConfigSchema>>(
                                [](PluginRpc& rpc, auto done) { rpc.config_schema(std::move(done)); }));
    if (info.type != sdk::PluginType::Driver)
        return ProbedPlugin{info.name, "device", info.version, std::move(schema)};
    const auto task_schema = session.call<ConfigSchema>(
        [](PluginRpc& rpc, auto done) { rpc.task_config_schema(std::move(done)); });
    return ProbedPlugin{info.name, "driver", info.version, std::move(schema),
                        task_schema ? std::optional(*task_schema) : std::nullopt};
}

}  // namespace drover::agent
