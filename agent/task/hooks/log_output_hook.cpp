// SPDX-License-Identifier: Apache-2.0
// Before the first start, the copier only checks the file. It writes once the task has started, because only
// then has the driver accepted the task's user. The allocation ends after the file is complete.
#include "agent/task/hooks/log_output_hook.h"

#include <boost/asio/steady_timer.hpp>

#include "agent/logs/output_copier.h"
#include "agent/task/events.h"
#include "base/clock.h"
#include "base/strings.h"
#include "drover/exec_process.h"
#include "model/log_output.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

constexpr int64_t kOutputTimeoutNs = 15 * kSecond;  // for the check, and for the last write
constexpr int64_t kOutputAwaitPollNs = 25 * kMillisecond;
constexpr int64_t kOutputWatchPollNs = kSecond;

bool has_driver_attributes(const model::Node& node, const TaskContext& context) {
    return node.attributes().contains("driver." + context.task->driver());
}

// Fails unless the task's processes have the IDs of `context.owner` on the host.
Status check_output_user(const TaskContext& context, const model::Node& node) {
    const auto& attributes = node.attributes();
    const auto& config = context.task->config().fields();
    const auto driver = "driver." + context.task->driver();
    if (!has_driver_attributes(node, context))
        return Error(Code::Unavailable, "the driver has not reported its settings yet", Retry::Yes);
    const bool has_image = context.has_image_users() && !context.config.account;
    const bool opts_out = config.contains("userns_mode") &&
                          interpolate(config.at("userns_mode").string_value(), context.env) == "host";
    if ((has_image && context.config.isolation == Isolation::Restricted) ||
        (attributes.contains(driver + ".userns") && !opts_out))
        return Error(Code::FailedPrecondition,
                     "it is not supported in a user namespace; redirect the output in the task's command");
    const auto& user = context.config.user;
    const auto name = user.substr(0, user.find(':'));
    if (user.empty() || context.config.account) return {};
    if (context.host_ids(user) && (parse_uint(name) || name == "root" || name == "nobody")) return {};
    return make_error(Code::FailedPrecondition,
                      "the ID of user {:?} is unknown on the host; use a numeric ID", user);
}

Result<OutputTarget> output_target(const TaskContext& context, const model::Node& node,
                                   const std::string& output) {
    if (context.logs_disabled())
        return Error(Code::FailedPrecondition, "the driver does not collect logs on this node");
    DROVER_CHECK(check_output_user(context, node));
    std::vector<model::OutputMount> mounts;
    for (const auto& mount : context.config.mounts)
        mounts.push_back({mount.task_path, !mount.read_only && !mount.request_name.empty()});
    DROVER_TRY(auto place, model::place_log_output(output, mounts));
    std::vector<gid_t> groups;
    if (const auto& account = context.config.account)
        for (const auto& group : account->groups) groups.push_back(group.gid);
    return OutputTarget{.uid = context.owner.uid,
                        .gid = context.owner.gid,
                        .groups = std::move(groups),
                        .volume = context.config.mounts[place.mount].host_path,
                        .path = std::move(place.path),
                        .shared_dir = context.dir.shared(),
                        .task = context.task->name()};
}

class LogOutputHook final : public LifecycleHook, public std::enable_shared_from_this<LogOutputHook> {
 public:
    LogOutputHook(TaskControl& control, boost::asio::thread_pool& pool, NodeSource node, OutputCopier copier)
        : control_(control),
          pool_(pool),
          node_(std::move(node)),
          copier_(std::move(copier)),
          timer_(control.strand()) {}

    void prestart(Done done) override {
        if (!has_started()) return begin(Command::Check, std::move(done));
        running();  // the copier keeps its file and position across restarts
        done({});
    }
    void cancel() override {
        if (command_ != Command::Check) return;
        kill();
        finish(Error(Code::Aborted, "cancelled by a stop request"));
    }
    void running() override { begin(Command::Copy, nullptr); }
    void stop(Done done) override {
        if (has_started()) return begin(Command::Finish, std::move(done));
        done({});
    }

 private:
    using Command = logd::OutputCommand;

    bool has_started() const { return control_.record().state().started_at() != 0; }
    std::string output() const {
        const auto& context = *control_.context();
        return interpolate(context.task->log_config().output(), context.env);
    }
    std::string describe(const std::string& problem) const {
        return fmt::format("cannot write logs.output {:?}: {}", output(), problem);
    }

    void begin(Command command, Done done) {
        if (done_) std::exchange(done_, nullptr)({});  // a finished task is being restarted
        command_ = command;
        done_ = std::move(done);
        configured_ = command != Command::Check;
        deadline_ns_ = mono_now() + kOutputTimeoutNs;
        ++serial_;
        poll();
    }

    void kill() {
        run_on(pool_, [copier = copier_] { copier.kill(); });
    }

    void finish(Status status) {
        command_ = Command::None;
        ++serial_;
        std::exchange(done_, nullptr)(std::move(status));
    }

    // One call runs at a time, so that commands reach the state file in order.
    void poll() {
        if (command_ == Command::None || polling_) return;
        // After a restart of the agent, a task can get here before its driver's first fingerprint.
        const auto node = node_();
        if (!configured_ && !has_driver_attributes(*node, *control_.context()) && mono_now() < deadline_ns_)
            return poll_after(kOutputAwaitPollNs);
        polling_ = true;
        auto polled =
            callback_on(control_.strand(), weak_from_this(),
                        [serial = serial_](LogOutputHook& self, const Result<OutputProgress>& progress) {
                            self.polling_ = false;
                            if (serial != self.serial_) return self.poll();
                            self.handle(progress);
                        });
        std::shared_ptr<const TaskContext> context;
        if (!std::exchange(configured_, true)) context = std::make_shared<TaskContext>(*control_.context());
        const auto path = output();
        run_on(pool_, [copier = copier_, command = command_, context, node, path, polled]() mutable {
            polled([&]() -> Result<OutputProgress> {
                if (context) {
                    DROVER_TRY(const auto target, output_target(*context, *node, path));
                    DROVER_CHECK(copier.configure(target));
                }
                return copier.drive(command);
            }());
        });
    }

    void handle(const Result<OutputProgress>& progress) {
        std::string problem = progress ? progress->error : progress.error().message();
        const bool completed = progress && progress->completed;
        const bool cannot_open = progress && !progress->opened && !problem.empty();
        if (command_ == Command::Copy) {
            poll_after(kOutputWatchPollNs);
            return report(problem, cannot_open);
        }
        if (progress && !completed && !cannot_open && mono_now() < deadline_ns_)
            return poll_after(kOutputAwaitPollNs);
        if (!completed) kill();
        if (!completed && problem.empty())
            problem =
                fmt::format("the volume has not responded within {}", format_duration(kOutputTimeoutNs));
        if (problem.empty()) return finish({});
        if (command_ == Command::Check) {
            const Retry retry = !progress ? progress.error().retry() : cannot_open ? Retry::No : Retry::Yes;
            return finish(Error(Code::FailedPrecondition, describe(problem), retry));
        }
        control_.emit_event(events::hook_message(unix_now(), describe(problem) + "; the file is incomplete"));
        finish({});
    }

    // Emits an event when the problem changes. Fails the task if the file was never opened.
    void report(const std::string& problem, bool is_fatal) {
        if (std::exchange(reported_, problem) == problem) return;
        if (problem.empty())
            control_.emit_event(events::hook_message(unix_now(), "logs.output is being written again"));
        else if (is_fatal)
            control_.fail(events::hook_failed(unix_now(), describe(problem)));
        else
            control_.emit_event(events::hook_message(unix_now(), describe(problem) + "; retrying"));
    }

    void poll_after(int64_t delay_ns) {
        timer_.expires_after(std::chrono::nanoseconds(delay_ns));
        timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& cancelled) {
            if (const auto self = weak.lock(); self && !cancelled) self->poll();
        });
    }

    TaskControl& control_;
    boost::asio::thread_pool& pool_;
    const NodeSource node_;
    const OutputCopier copier_;
    boost::asio::steady_timer timer_;
    Command command_ = Command::None;
    Done done_;            // of the Check or Finish in progress
    uint64_t serial_ = 0;  // counts commands, to discard the results of earlier ones
    int64_t deadline_ns_ = 0;
    bool configured_ = false, polling_ = false;
    std::string reported_;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_log_output_hook(TaskControl& control, boost::asio::thread_pool& pool,
                                                    const NodeSource& node, const std::string& logd_binary) {
    const auto& context = *control.context();
    if (context.task->log_config().output().empty()) return nullptr;
    return std::make_shared<LogOutputHook>(
        control, pool, node,
        OutputCopier{.state_path = fmt::format("{}/{}.output", context.fifo_dir, context.task->name()),
                     .binary = logd_binary,
                     .cgroup = context.cgroup_parent.empty() ? "" : context.cgroup_parent + "/relays"});
}

}  // namespace drover::agent
