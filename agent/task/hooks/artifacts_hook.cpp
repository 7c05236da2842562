// SPDX-License-Identifier: Apache-2.0
// Downloads the task's artifacts before its first start. Completed ones are recorded, so that neither a task
// restart nor an agent restart downloads them again. Artifacts in secrets/ are not recorded on disk, because
// a reboot empties that tmpfs.
#include "agent/allocdir/task_files.h"
#include "agent/artifacts/artifacts.h"
#include "agent/artifacts/source.h"
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "base/clock.h"
#include "base/strings.h"
#include "proto/client/state.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kName = "artifacts";
constexpr int64_t kProgressIntervalNs = 10 * kSecond;

std::string destination_of(const model::TaskArtifact& artifact, const TaskEnv& env) {
    return interpolate(artifact.relative_dest(), with_relative_dirs(env));
}

bool in_secrets(const TaskContext& context, size_t number) {
    const auto& artifact = context.task->artifacts(static_cast<int>(number));
    const auto path = path_in_alloc(context.task->name(), destination_of(artifact, context.env));
    return path && starts_with(*path + "/", context.task->name() + "/secrets/");
}

// Returns whether an artifact at `path` must be owned by the task's user, because an unprivileged task cannot
// use root's files. The task directory itself is exempt: such a task cannot see it, and root must keep owning
// it.
bool needs_chown(const TaskContext& context, const std::string& path) {
    return (context.is_unprivileged_container() || context.dynamic_user != 0) &&
           (path == "alloc" || path.find('/') != path.npos);
}

Result<std::vector<Artifact>> read_artifacts(const TaskContext& context) {
    std::vector<Artifact> out;
    const auto fill = [&](const auto& from, std::map<std::string, std::string>& to) {
        for (const auto& [name, value] : from)
            to[interpolate(name, context.env)] = interpolate(value, context.env);
    };
    for (const auto& block : context.task->artifacts()) {
        Artifact& artifact = out.emplace_back();
        artifact.name =
            fmt::format("failed to download artifact \"{}\"", display_source(block.getter_source()));
        artifact.source = interpolate(block.getter_source(), context.env);
        fill(block.getter_options(), artifact.options);
        fill(block.getter_headers(), artifact.headers);
        artifact.mode = block.getter_mode();
        artifact.insecure = block.getter_insecure();
        auto path = path_in_alloc(context.task->name(), destination_of(block, context.env));
        if (!path) return std::move(path).error().context(artifact.name);
        artifact.path = std::move(*path);
        artifact.chown = block.chown() || needs_chown(context, artifact.path);
    }
    return out;
}

// Returns the unix time at which the task became ready to start. It may have been queued behind other tasks
// since then.
int64_t ready_since_ns(const client::TaskRecord& record) {
    const auto& events = record.state().events();
    return std::max(record.resume_at_ns(), events.empty() ? INT64_MAX : events.begin()->time());
}

class ArtifactsHook final : public LifecycleHook, public std::enable_shared_from_this<ArtifactsHook> {
 public:
    ArtifactsHook(TaskControl& control, Artifacts& artifacts) : control_(control), artifacts_(artifacts) {
        for (const std::string& number : split(control_.hook_state(kName), ','))
            if (const auto found = parse_uint(number)) placed_.insert(*found);
    }
    ~ArtifactsHook() override { cancel(); }

    void prestart(Done done) override {
        const TaskContext& context = *control_.context();
        if (placed_.size() >= static_cast<size_t>(context.task->artifacts_size())) return done({});
        auto artifacts = read_artifacts(context);
        if (!artifacts) return done(std::move(artifacts).error());
        control_.emit_event(events::downloading_artifacts(unix_now(), ""));
        reported_ns_ = mono_now();
        TaskArtifacts wanted{.alloc_dir = context.dir.path(),
                             .owner = context.owner,
                             .artifacts = std::move(*artifacts),
                             .placed = placed_,
                             .since_ns = ready_since_ns(control_.record()),
                             .job_namespace = context.alloc->namespace_()};
        wanted.restricted = context.config.isolation == Isolation::Restricted;
        if (wanted.restricted)
            wanted.bytes_max = static_cast<uint64_t>(context.group->ephemeral_disk().size_mb()) << 20;
        wanted.on_placed =
            callback_on(control_.strand(), weak_from_this(), std::mem_fn(&ArtifactsHook::record_placed));
        wanted.on_progress =
            callback_on(control_.strand(), weak_from_this(), std::mem_fn(&ArtifactsHook::report_progress));
        wanted.retry.on_retry =
            callback_on(control_.strand(), weak_from_this(), std::mem_fn(&ArtifactsHook::report_retry));
        retry_reported_ns_.reset();
        const auto finish = [done](Status status) {
            if (status) return done({});
            // A download may succeed on retry, but an invalid artifact block will not.
            const Code code = status.error().code();
            const bool permanent = code == Code::InvalidArgument || code == Code::Unimplemented;
            done(std::move(status).error().with_retry(permanent ? Retry::No : Retry::Yes));
        };
        fetch_ = artifacts_.fetch(std::move(wanted), finish, fetch_.get());
    }
    void cancel() override {
        if (fetch_) fetch_->cancel();
    }
    void stop(Done done) override {
        if (fetch_) fetch_->discard();
        done({});
    }

 private:
    void record_placed(size_t number) {
        placed_.insert(number);
        std::vector<std::string> numbers;
        for (const size_t placed : placed_)
            if (!in_secrets(*control_.context(), placed)) numbers.push_back(std::to_string(placed));
        control_.set_hook_state(kName, join(numbers, ","));
    }
    void report_progress(const std::string& progress) {
        if (mono_now() - reported_ns_ < kProgressIntervalNs) return;
        reported_ns_ = mono_now();
        control_.emit_event(events::downloading_artifacts(unix_now(), progress));
    }
    void report_retry(const Error& cause, int64_t delay_ns) {
        // Each event is stored and sent to the servers, and a large prefix may have many short waits.
        if (delay_ns < kSecond && retry_reported_ns_ &&
            mono_now() - *retry_reported_ns_ < kProgressIntervalNs)
            return;
        retry_reported_ns_ = reported_ns_ = mono_now();
        const std::string delay = format_duration(delay_ns - delay_ns % kMillisecond);
        control_.emit_event(events::downloading_artifacts(
            unix_now(), fmt::format("retrying in {}: {}", delay, cause.message())));
    }

    TaskControl& control_;
    Artifacts& artifacts_;
    std::set<size_t> placed_;
    std::shared_ptr<ArtifactFetch> fetch_;
    int64_t reported_ns_ = 0;
    std::optional<int64_t> retry_reported_ns_;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_artifacts_hook(TaskControl& control, Artifacts& artifacts) {
    if (control.context()->task->artifacts_size() == 0) return nullptr;
    return std::make_shared<ArtifactsHook>(control, artifacts);
}

}  // namespace drover::agent
