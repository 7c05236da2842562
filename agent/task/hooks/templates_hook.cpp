// SPDX-License-Identifier: Apache-2.0
// Renders the task's templates before it starts, and applies their change_mode when they change later.
// Performs the actions of TemplateWatcher; rendering and file I/O run on the blocking pool.
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <random>

#include "agent/host/driver.h"
#include "agent/services/script.h"
#include "agent/task/adopted.h"
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "agent/task/hooks/notify.h"
#include "agent/task/hooks/task_sources.h"
#include "agent/templates/update.h"
#include "base/clock.h"
#include "base/strings.h"
#include "model/template_errors.h"
#include "model/template_restart.h"
#include "ports/cluster_port.h"
#include "proto/agent/config.pb.h"
#include "proto/client/state.pb.h"
#include "proto/cluster/restart.pb.h"

namespace drover::agent {
namespace {

// The key under which this hook records that the task is due for a restart.
constexpr const char* kTemplatesHook = "templates";
constexpr auto kPermitPollInterval = std::chrono::seconds(2);
constexpr const char* kRestartReason = "Template with change_mode restart re-rendered";
constexpr std::string_view kDeniedFunctions[] = {"executeTemplate", "plugin", "writeToFile"};

// Nomad's defaults for a template's `wait` block, used when the block omits `min` or `max`.
constexpr int64_t kWaitMinNs = 5 * kSecond, kWaitMaxNs = 4 * kMinute;
// Without a `wait` block, a change is rendered after a short debounce. Continuous changes, as during a
// rollout, reach the task at most every five seconds, as in Nomad.
constexpr int64_t kDebounceNs = 100 * kMillisecond, kPauseNs = 5 * kSecond;

void set_wait(const model::Template& block, const agentconfig::Template& client, TemplateRules& rules) {
    const auto either = [](const auto& wait) { return wait.has_min() || wait.has_max(); };
    if (!either(block.wait()) && !either(client.wait())) {
        rules.wait_min_ns = kDebounceNs;
        rules.wait_max_ns = rules.pause_ns = kPauseNs;
        return;
    }
    const int64_t client_min = client.wait().has_min() ? client.wait().min() : kWaitMinNs;
    const int64_t client_max = client.wait().has_max() ? client.wait().max() : kWaitMaxNs;
    rules.wait_min_ns = block.wait().has_min() ? block.wait().min() : client_min;
    rules.wait_max_ns = block.wait().has_max() ? block.wait().max() : client_max;
}

// Combines a template block with the defaults and bounds from the client's configuration.
TemplateRules rules_of(const model::Template& block, const agentconfig::Template& client) {
    TemplateRules rules;
    const auto& mode = block.change_mode();
    rules.change = mode == "noop"     ? TemplateChange::Noop
                   : mode == "signal" ? TemplateChange::Signal
                   : mode == "script" ? TemplateChange::Script
                                      : TemplateChange::Restart;
    rules.signal = block.change_signal();
    rules.once = block.once();
    rules.script_at_first =
        rules.change == TemplateChange::Script && block.change_script().run_on_first_render();
    rules.splay_ns = block.splay();
    set_wait(block, client, rules);
    const auto& bounds = client.wait_bounds();
    if (bounds.has_min()) rules.wait_min_ns = std::max(rules.wait_min_ns, bounds.min());
    if (bounds.has_max()) rules.wait_max_ns = std::min(rules.wait_max_ns, bounds.max());
    rules.wait_max_ns = std::max(rules.wait_max_ns, rules.wait_min_ns);
    return rules;
}

// Reads the retry policies. If consul_retry or vault_retry has only default values, nomad_retry applies in
// its place.
SourceRetries retries_of(const agentconfig::Template& client) {
    const auto read = [](const agentconfig::Retry& block, const TemplateRetries& fallback) {
        TemplateRetries out;
        if (block.has_attempts()) out.attempts = block.attempts();
        if (block.has_backoff()) out.backoff_ns = block.backoff();
        if (block.has_max_backoff())
            out.backoff_max_ns = block.max_backoff() > 0 ? block.max_backoff() : kHour;
        return out == TemplateRetries() ? fallback : out;
    };
    const auto nomad = read(client.nomad_retry(), {});
    return {nomad, read(client.consul_retry(), nomad), read(client.vault_retry(), nomad)};
}

// Copies the data that rendering needs, because rendering runs on a pool thread while the strand may change
// `context`.
TemplateTask task_of(const TaskContext& context) {
    const auto env = std::make_shared<const TaskEnv>(context.env);
    const auto on_host = std::make_shared<const TaskEnv>(with_relative_dirs(context.env));
    const auto& client = context.client->template_();
    TemplateTask task{
        .alloc_dir = context.dir.path(),
        .name = context.task->name(),
        .job_namespace = context.alloc->namespace_().empty() ? "default" : context.alloc->namespace_(),
        .variable = nullptr,
        .host_path = [on_host,
                      node = context.node](const std::string& text) { return interpolate(text, *on_host); },
        .denied = {client.function_denylist().begin(), client.function_denylist().end()},
        .confined = !client.disable_file_sandbox(),
        .has_mounted_files = is_host_container(*context.task) || context.capabilities.host_users};
    task.denied.insert(task.denied.end(), client.function_blacklist().begin(),
                       client.function_blacklist().end());
    if (task.denied.empty()) task.denied.assign(std::begin(kDeniedFunctions), std::end(kDeniedFunctions));
    task.variable = [env, node = context.node](std::string_view name) -> std::optional<std::string> {
        const std::string text(name);
        for (const auto* known : {&env->env, &env->as_written})
            if (const auto found = known->find(text); found != known->end()) return found->second;
        const bool of_node =
            starts_with(name, "node.") || starts_with(name, "attr.") || starts_with(name, "meta.");
        const auto written = "${" + text + "}";
        auto value = of_node ? interpolate(written, *env) : written;
        return value == written ? std::nullopt : std::optional(std::move(value));
    };
    return task;
}

class TemplatesHook final : public LifecycleHook, public std::enable_shared_from_this<TemplatesHook> {
 public:
    TemplatesHook(TaskControl& control, const TaskSources& sources, const std::string& boot_id)
        : control_(control),
          sources_(sources),
          boot_id_(boot_id),
          context_(control.context()),
          blocks_(context_->task->templates()),
          store_(task_store(control, sources.tokens)),
          timer_(control.strand()),
          permit_timer_(control.strand()),
          way_back_(std::make_shared<WayBack>(control.strand())) {}
    ~TemplatesHook() override { way_back_->close(); }

    void prestart(Done done) override {
        done_ = std::move(done);
        // The task is starting anyway, so a restart that a template change requested is no longer needed.
        if (is_restart_due()) control_.set_hook_state(kTemplatesHook, "");
        permit_ = Permit::None;
        wait_reported_ = false;
        permit_timer_.cancel();
        const bool first = !watcher_;
        if (first) open();
        const bool force = context_->task->restart_policy().render_templates();
        if (force) inherited_.clear();
        // Rewrite the files even if their data is unchanged in three cases: this is the hook's first start,
        // the restart policy asks for it, or an agent restart lost the task's environment, which may have
        // left the files incomplete.
        force_ = std::exchange(environment_lost_, false) || first || force;
        const auto before =
            std::exchange(task_, std::make_shared<const TemplateTask>(task_of(*control_.context())));
        const bool new_token = before && before->variable("VAULT_TOKEN") != task_->variable("VAULT_TOKEN");
        step(watch_event::Ended{});
        step(watch_event::Begin{
            .force = force, .written = inherited_, .new_environment = force_ || new_token});
    }
    void cancel() override { finish(make_error(Code::Cancelled, "the task is stopping")); }
    void running() override {
        const bool recovered = !watcher_;
        if (recovered) {
            open();
            environment_lost_ = store_.read().environment().env().empty();
            // The task is already running, so treat all its templates as written, even those without a stored
            // digest.
            for (int i = 0; i < blocks_.size(); ++i) inherited_.insert(i);
            task_ = std::make_shared<const TemplateTask>(task_of(*control_.context()));
            step(watch_event::Begin{.written = inherited_});
        }
        watch_event::Running event{.recovered = recovered};
        for (const auto& [which, time] : pending()) event.pending.insert(which);
        step(event);
        // A task keeps only its latest events, and a restart adds several.
        for (const auto& [which, error] : std::map(errors_)) report_error(which, error);
        if (recovered && is_restart_due()) perform(watch_action::Restart{});
    }
    void exited() override { step(watch_event::Ended{}); }
    void stop(Done done) override {
        dependencies_.reset();
        scripts_.clear();
        timer_.cancel();
        permit_timer_.cancel();
        ended_ = true;
        ++generation_;
        watcher_.reset();
        data_.clear();
        // Forget which templates were written, because the files in secrets/ are removed.
        store_.change([](client::TaskSecrets& record) { record.clear_templates(); });
        done({});
    }

 private:
    std::vector<TemplateRules> all_rules() const {
        std::vector<TemplateRules> all;
        for (const auto& block : blocks_) all.push_back(rules_of(block, context_->client->template_()));
        return all;
    }

    // Creates the template watcher. Called on first use, and again if a dead task is restarted.
    void open() {
        ended_ = false;
        watcher_.emplace(all_rules(), retries_of(context_->client->template_()));
        inherited_ = open_template_digests(store_, boot_id_);
        if (!context_->task->has_vault()) return;
        token_listener_ = sources_.tokens->on_replaced(store_.owner(), Tokens::kVault, control_.strand(),
                                                       [weak = weak_from_this()] {
                                                           if (const auto self = weak.lock())
                                                               self->step(watch_event::VaultTokenReplaced{});
                                                       });
    }

    // Maps each template whose change_mode has yet to be applied to the time of its change.
    std::map<int, int64_t> pending() const {
        const auto record = store_.read();
        std::map<int, int64_t> all;
        for (int i = 0; i < blocks_.size(); ++i)
            if (const auto key = template_change_key(i); record.pending().contains(key))
                all[i] = record.pending().at(key);
        return all;
    }

    void step(const WatchInput& input) {
        if (!watcher_) return;
        if (control_.context()) context_ = control_.context();
        for (const auto& action : watcher_->step(input, {mono_now(), random_()}))
            std::visit([this](const auto& one) { perform(one); }, action);
    }

    // Runs `work` on the pool, then passes its result to `then` on the strand, unless the hook has stopped.
    template <class Work, class Then>
    void on_pool(Work work, Then then) {
        run_on(sources_.pool,
               [weak = weak_from_this(), strand = control_.strand(), generation = generation_, work, then] {
                   run_on(strand, [weak, generation, then, result = work()]() mutable {
                       if (const auto self = weak.lock(); self && self->generation_ == generation)
                           then(*self, std::move(result));
                   });
               });
    }

    void perform(const watch_action::Render& action) {
        const TemplateUpdate update{.which = action.which,
                                    .force = force_,
                                    .inherited = inherited_.contains(action.which),
                                    .adopted = is_adopted(control_.record())};
        on_pool([block = blocks_[static_cast<int>(action.which)], update, task = task_, data = data_,
                 store = store_] { return update_template(block, update, *task, data, store); },
                [](TemplatesHook& self, const TemplateUpdated& updated) {
                    if (updated.event.missing.empty()) self.inherited_.erase(updated.event.which);
                    if (!updated.warning.empty() &&
                        std::exchange(self.warned_, updated.warning) != updated.warning)
                        self.perform(watch_action::EmitEvent{updated.warning});
                    if (!updated.kept_because.empty() ||
                        (updated.event.missing.empty() && updated.event.error.empty()))
                        self.report_error(updated.event.which, updated.kept_because);
                    self.step(updated.event);
                });
    }
    // Reports that a template keeps its last good file or, without an error, that it no longer does.
    void report_error(size_t which, const std::string& error) {
        const auto& path = blocks_[static_cast<int>(which)].dest_path();
        const bool reported = model::failing_templates(control_.record().state()).contains(path);
        if (std::exchange(errors_[which], error) == error && reported != error.empty()) return;
        auto event = events::about_template(
            unix_now(), error.empty() ? path + " renders again"
                                      : fmt::format("Keeping the existing {}: {}", path, error));
        (*event.mutable_details())[error.empty() ? model::kTemplateRecovered : model::kTemplateFailing] =
            path;
        control_.emit_event(std::move(event));
    }

    void perform(const watch_action::Follow& action) {
        if (!dependencies_) {
            auto on_result = [weak = weak_from_this()](const templates::Dependency& dependency,
                                                       Result<templates::DependencyData> result) {
                if (const auto self = weak.lock()) self->on_fetched(dependency, std::move(result));
            };
            auto version = [task = task_](const std::string& name) { return file_version(name, *task); };
            dependencies_ = make_task_watcher(control_, sources_, SourceUse::Templates, std::move(on_result),
                                              std::move(version));
        }
        dependencies_->follow(action.question);
    }
    void perform(const watch_action::Forget& action) {
        data_.erase(action.question);
        if (dependencies_) dependencies_->forget(action.question);
    }
    void on_fetched(const templates::Dependency& dependency, Result<templates::DependencyData> result) {
        if (!result)
            return step(
                watch_event::FetchFailed{dependency, result.error().message(), result.error().retry()});
        const bool unknown = result->state == templates::DependencyData::State::Unknown;
        const watch_event::Fetched event{dependency, result->text.size(), unknown ? result->text : ""};
        data_[dependency] = std::move(*result);
        step(event);
    }

    // Lets the task start, now that all files are written. The variables from `env = true` templates are
    // loaded at this point, so that they override the task's `env` block.
    void perform(const watch_action::Ready&) {
        force_ = false;
        if (!done_) return;
        for (const auto& [which, time] : pending()) store_.acknowledge(template_change_key(which), time);
        const bool any =
            std::any_of(blocks_.begin(), blocks_.end(), [](const auto& block) { return block.envvars(); });
        if (!any) return finish({});
        on_pool(
            [blocks = blocks_, task = task_]() -> Result<std::map<std::string, std::string>> {
                std::map<std::string, std::string> all;
                for (const auto& block : blocks) {
                    if (!block.envvars()) continue;
                    DROVER_TRY(const auto some, template_environment(block, *task));
                    for (const auto& [name, value] : some) all[name] = value;
                }
                return all;
            },
            [](TemplatesHook& self, Result<std::map<std::string, std::string>> all) {
                if (!all)
                    return self.fail("Template failed to read environment variables: " +
                                     all.error().message());
                // As in Nomad, the `env` block cannot refer to these.
                for (const auto& [name, value] : *all)
                    self.context_->env.env[name] = self.context_->config.env[name] = value;
                self.finish({});
            });
    }

    void perform(const watch_action::EmitEvent& action) {
        control_.emit_event(events::about_template(unix_now(), action.what));
    }
    bool is_restart_due() const { return !control_.hook_state(kTemplatesHook).empty(); }
    void note_restart() {
        if (!is_restart_due()) control_.set_hook_state(kTemplatesHook, "restart");
    }
    void perform(const watch_action::Restart&) {
        if (control_.stop_request().restarts()) return;
        note_restart();
        if (!model::uses_rolling_restart(*context_->group)) return control_.restart(kRestartReason, false);
        if (permit_ == Permit::None) request_permit();
    }
    // Polls the servers for permission to restart, until they grant it or the task restarts for another
    // reason.
    void request_permit() {
        if (std::exchange(permit_, Permit::Requested) == Permit::None) first_request_ = mono_now();
        cluster::TakeTurnRequest request;
        request.set_waited(mono_now() - first_request_);
        request.set_node_id(context_->node->id());
        request.set_secret_id(context_->node->secret_id());
        request.set_alloc_id(context_->alloc->id());
        std::function<void(Result<cluster::TakeTurnResponse>)> done =
            [weak = weak_from_this(), way = way_back_](const Result<cluster::TakeTurnResponse>& result) {
                way->run([weak, result] {
                    const auto self = weak.lock();
                    if (self && !self->ended_ && self->permit_ == Permit::Requested)
                        self->on_permit_response(result);
                });
            };
        ports::call<cluster::TakeTurnResponse>(sources_.cluster, "Restarts.TakeTurn", std::move(request),
                                               std::move(done));
    }
    void on_permit_response(const Result<cluster::TakeTurnResponse>& result) {
        if (result && result->held_by().empty()) return control_.restart(kRestartReason, false);
        if (result && !std::exchange(wait_reported_, true))
            control_.emit_event(events::about_template(
                unix_now(), fmt::format("{} {} of its group is healthy", model::kRestartHeldPrefix,
                                        result->held_by().substr(0, 8))));
        permit_ = Permit::Waiting;
        permit_timer_.expires_after(kPermitPollInterval);
        permit_timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& error) {
            const auto self = weak.lock();
            if (self && !error && !self->ended_ && self->permit_ == Permit::Waiting) self->request_permit();
        });
    }
    void perform(const watch_action::Signal& action) {
        TaskChange change{.pending = {},
                          .mode = "signal",
                          .signal = action.signal,
                          .reason = "Template re-rendered",
                          .signal_failure = "Template could not send signal " + action.signal};
        for (const auto& [which, time] : pending())
            if (blocks_[which].change_mode() == "signal" && blocks_[which].change_signal() == action.signal)
                change.pending[template_change_key(which)] = time;
        notify_task(control_, store_, weak_from_this(), change);
    }
    void perform(const watch_action::RunScript& action) {
        const auto& script = blocks_[static_cast<int>(action.which)].change_script();
        std::vector<std::string> command = {script.command()};
        // Events show the arguments uninterpolated, since the values may be secret.
        std::vector<std::string> display = command;
        display.insert(display.end(), script.args().begin(), script.args().end());
        for (const auto& word : script.args()) command.push_back(interpolate(word, context_->env));
        if (control_.record().phase() != client::RUNNING) return;
        const auto key = template_change_key(action.which);
        // Mark the script as pending. If run_on_first_render triggered it, no change has set that mark yet.
        store_.set_pending(key);
        const auto done = [this, display, key, time = store_.pending(key),
                           fails = script.fail_on_error()](const Result<int>& code) {
            // If the driver plugin was lost, leave the change pending, so that running() retries the script.
            if (!code && plugin_lost(code.error())) return;
            store_.acknowledge(key, time);
            script_ended(display, fails, code);
        };
        auto session = control_.exec({.command = command, .tty = false});
        if (!session) return done(session.error());
        // Replacing this entry cancels the template's previous script if that is still running.
        auto& running = scripts_[action.which];
        running = std::make_shared<Script>(control_.strand(), std::move(*session));
        running->start(script.timeout(), [this, done, which = action.which](const Result<int>& code) {
            const auto ended = scripts_.extract(which);
            done(code);
        });
    }
    void script_ended(const std::vector<std::string>& command, bool fails, const Result<int>& code) {
        const auto what = fmt::format("{} with arguments: [{}]", command[0],
                                      join({command.begin() + 1, command.end()}, " "));
        if (code && *code == 0)
            return control_.emit_event(events::hook_message(
                unix_now(), fmt::format("Template successfully ran script {}. Exit code: 0", what)));
        control_.emit_event(events::hook_failed(
            unix_now(),
            code ? fmt::format("Template ran script {} on change but it exited with code: {}", what, *code)
                 : fmt::format("Template failed to run script {} on change: {}", what,
                               code.error().message())));
        if (fails)
            control_.fail(events::killing(unix_now(), "Template script failed, task is being killed", 0));
    }
    void perform(const watch_action::Fail& action) { fail("Template failed: " + action.why); }
    void perform(const watch_action::ArmTimer& action) {
        timer_.expires_after(std::chrono::nanoseconds(std::max<int64_t>(action.at_ns - mono_now(), 0)));
        timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& error) {
            if (const auto self = weak.lock(); self && !error) self->step(watch_event::TimerFired{});
        });
    }

    // Fails the task regardless of its restart policy, since the same template would fail again.
    void fail(const std::string& why) {
        control_.fail(events::killing(unix_now(), why, 0));
        finish(make_error(Code::FailedPrecondition, "{}", why));
    }
    void finish(Status status) {
        if (auto done = std::exchange(done_, nullptr)) done(std::move(status));
    }

    TaskControl& control_;
    const TaskSources& sources_;
    const std::string& boot_id_;
    std::shared_ptr<TaskContext> context_;
    const google::protobuf::RepeatedPtrField<model::Template> blocks_;
    const TaskStore store_;
    std::optional<TemplateWatcher> watcher_;  // set between open() and stop()
    uint64_t generation_ = 0;                 // incremented by stop(), to discard stale results
    // Indexes of the templates that were written before an agent restart and not rendered since.
    std::set<size_t> inherited_;
    bool force_ = false, environment_lost_ = false;
    std::string warned_;
    std::map<size_t, std::string> errors_;  // of each template's latest rendering
    std::shared_ptr<void> token_listener_;
    boost::asio::steady_timer timer_;
    boost::asio::steady_timer permit_timer_;
    const std::shared_ptr<WayBack> way_back_;
    // The state of the request for the servers' permission to restart the task during a rolling restart.
    enum class Permit { None, Requested, Waiting } permit_ = Permit::None;
    int64_t first_request_ = 0;  // for the permit, in monotonic time
    // True once a task event has announced that the task is waiting for its turn in a rolling restart.
    bool wait_reported_ = false;
    std::shared_ptr<const TemplateTask> task_;
    std::shared_ptr<DependencyWatcher> dependencies_;
    std::map<size_t, std::shared_ptr<Script>> scripts_;
    TemplateAnswers data_;
    std::mt19937_64 random_{std::random_device{}()};
    Done done_;  // callback of the prestart() call in progress, if any
    bool ended_ = false;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_templates_hook(TaskControl& control, const TaskSources& sources,
                                                   const std::string& boot_id) {
    if (control.context()->task->templates().empty()) return nullptr;
    return std::make_shared<TemplatesHook>(control, sources, boot_id);
}

}  // namespace drover::agent
