// SPDX-License-Identifier: Apache-2.0
// Fetches the task's `secret` blocks before each start, for interpolation as ${secret.NAME.KEY}. If a
// provider is unreachable, the task's first start waits for it, whereas a restart reuses the previous values.
// Blocks whose provider is a plugin are fetched last and one at a time, since their `env` may refer to other
// secrets.
#include <boost/asio/steady_timer.hpp>

#include "agent/common/plugin_calls.h"
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "agent/task/hooks/notify.h"
#include "agent/task/hooks/task_sources.h"
#include "agent/templates/dependency_watcher.h"
#include "base/clock.h"
#include "base/contain.h"
#include "base/strings.h"
#include "model/json/json.h"
#include "oneshot/plugins.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

using templates::Dependency;
using templates::DependencyData;

constexpr auto kSecretRetryInterval = std::chrono::seconds(2);

std::string text_of(const model::Value& value) {
    return value.kind_case() == model::Value::kStringValue ? value.string_value()
                                                           : model::json::encode_value(value);
}

const model::MapValue* part(const model::MapValue& map, const char* name) {
    const auto found = map.fields().find(name);
    return found != map.fields().end() && found->second.has_map_value() ? &found->second.map_value()
                                                                        : nullptr;
}

// Extracts a variable's items or a Vault secret's data. KV version 2 nests the data one level deeper.
Result<std::map<std::string, std::string>> values_of(const Dependency& dependency,
                                                     const DependencyData& result) {
    auto json = model::json::parse_value(result.text);
    if (!json) return std::move(json).error();
    const bool from_vault = dependency.kind == Dependency::Kind::VaultSecret;
    const auto* values = part(json->map_value(), from_vault ? "data" : "Items");
    if (from_vault && values != nullptr && part(*values, "metadata") != nullptr)
        if (const auto* inner = part(*values, "data")) values = inner;
    if (values == nullptr)
        return make_error(Code::FailedPrecondition, "{} contains no key/value data", dependency.name);
    std::map<std::string, std::string> out;
    for (const auto& [key, value] : values->fields()) out[key] = text_of(value);
    return out;
}

bool uses_plugin(const model::Secret& block) {
    return block.provider() != "nomad" && block.provider() != "vault";
}

// Returns whether the variable would let a job inject code into a plugin, which runs as the agent's user.
bool injects_code(std::string_view name) {
    static const auto kNames = split(
        "PATH HOME ENV IFS PS4 SHELLOPTS ZDOTDIR GCONV_PATH GLIBC_TUNABLES OPENSSL_CONF NODE_OPTIONS "
        "NODE_PATH JAVA_TOOL_OPTIONS",
        ' ');
    static constexpr std::string_view kPrefixes[] = {"LD_", "BASH", "PYTHON", "PERL", "RUBY"};
    return std::ranges::count(kNames, name) > 0 ||
           std::ranges::any_of(kPrefixes, [&](std::string_view one) { return name.starts_with(one); });
}

Result<oneshot::StringMap> plugin_environment(const model::Secret& block, const model::Allocation& alloc,
                                              const TaskEnv& env) {
    oneshot::StringMap out;
    for (const auto& [name, value] : block.env()) {
        if (name.empty() || name.find_first_of(std::string_view("=\0", 2)) != std::string::npos)
            return make_error(Code::InvalidArgument, "env has {:?}, which is not a valid variable name",
                              name);
        if (injects_code(name))
            return make_error(Code::InvalidArgument,
                              "env must not set {:?}, which controls the code that plugin {:?} runs; set it "
                              "in the plugin instead",
                              name, block.provider());
        out[name] = interpolate(value, env);
    }
    out["NOMAD_JOB_ID"] = alloc.job_id();
    out["NOMAD_NAMESPACE"] = alloc.namespace_().empty() ? "default" : alloc.namespace_();
    return out;
}

class SecretsHook final : public LifecycleHook, public std::enable_shared_from_this<SecretsHook> {
 public:
    SecretsHook(TaskControl& control, const TaskSources& sources, PluginCalls& plugin_calls)
        : control_(control), sources_(sources), plugin_calls_(plugin_calls), timer_(control.strand()) {}
    ~SecretsHook() override { *finished_ = true; }

    void prestart(Done done) override {
        done_ = std::move(done);
        finished_ = std::make_shared<std::atomic<bool>>(false);
        missing_.clear();
        if (known_.empty() && plugin_values_.empty()) restore();
        const auto& context = *control_.context();
        for (const auto& block : context.task->secrets())
            if (!uses_plugin(block)) missing_[dependency_of(block, context)].insert(block.name());
        if (missing_.empty()) return run_plugins_from(0);
        watcher_ = make_task_watcher(
            control_, sources_, SourceUse::SecretBlocks,
            [weak = weak_from_this()](const Dependency& dependency, Result<DependencyData> result) {
                if (const auto self = weak.lock()) self->on_fetched(dependency, std::move(result));
            });
        for (const auto& [dependency, names] : missing_) watcher_->follow(dependency);
    }
    void cancel() override { finish(make_error(Code::Cancelled, "the task is stopping")); }

 private:
    static Dependency dependency_of(const model::Secret& block, const TaskContext& context) {
        const auto path = interpolate(block.path(), context.env);
        if (block.provider() == "vault")
            return Dependency{.kind = Dependency::Kind::VaultSecret, .name = path};
        const auto& config = block.config().fields();
        const auto space = config.find("namespace");
        const auto& own = context.alloc->namespace_();
        return Dependency{.kind = Dependency::Kind::Variable,
                          .name = path,
                          .place = space != config.end() ? space->second.string_value()
                                   : own.empty()         ? "default"
                                                         : own,
                          .region = context.region};
    }

    // Loads the values stored before an agent restart, in case a provider is unreachable now.
    void restore() {
        const auto& context = *control_.context();
        const auto record = task_store(control_, sources_.tokens).read();
        for (const auto& block : context.task->secrets()) {
            const auto prefix = fmt::format("secret.{}.", block.name());
            for (const auto& entry : record.environment().secrets()) {
                if (!entry.name().starts_with(prefix)) continue;
                auto& values =
                    uses_plugin(block) ? plugin_values_[block.name()] : known_[dependency_of(block, context)];
                values[entry.name().substr(prefix.size())] = entry.value();
            }
        }
    }

    void on_fetched(const Dependency& dependency, Result<DependencyData> result) {
        const auto found = missing_.find(dependency);
        if (!done_ || found == missing_.end()) return;
        const bool known = known_.contains(dependency);
        if (!result && result.error().retry() == Retry::No && !known)
            return finish(std::move(result).error());
        if (result && result->state == DependencyData::State::Present) {
            auto values = values_of(dependency, *result);
            if (!values) return finish(std::move(values).error());
            known_[dependency] = std::move(*values);
        } else if (!known) {
            if (!result) return wait(dependency, result.error().message());
            return wait(dependency,
                        result->state == DependencyData::State::Unknown ? result->text : "it does not exist");
        }
        missing_.erase(found);
        if (missing_.empty()) run_plugins_from(0);
    }

    // Emits a task event that says why the task is waiting for a secret, and schedules another fetch. The
    // DependencyWatcher does not retry by itself after an error.
    void wait(const Dependency& dependency, const std::string& why) {
        const auto text =
            fmt::format("Waiting for secret {}: {}",
                        join({missing_[dependency].begin(), missing_[dependency].end()}, ", "), why);
        if (std::exchange(reported_, text) != text) control_.emit_event(events::task_setup(unix_now(), text));
        timer_.expires_after(kSecretRetryInterval);
        timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& aborted) {
            const auto self = weak.lock();
            if (!self || aborted || !self->done_) return;
            for (const auto& [missing, names] : self->missing_) {
                self->watcher_->forget(missing);
                self->watcher_->follow(missing);
            }
        });
    }

    void run_plugins_from(int number) {
        const auto& context = *control_.context();
        const auto& blocks = context.task->secrets();
        while (number < blocks.size() && !uses_plugin(blocks[number])) ++number;
        if (number >= blocks.size()) return fill();
        const auto& block = blocks[number];
        TaskEnv env = context.env;
        add_secrets(env, *context.task, values());
        auto environment = plugin_environment(block, *context.alloc, env);
        if (!environment) return fetched(number, std::move(environment));
        const oneshot::Call call{.folder = context.client->common_plugin_dir() + oneshot::kSecretsFolder,
                                 .plugin = block.provider(),
                                 .environment = std::move(*environment),
                                 .given_up = [calls = &plugin_calls_, finished = finished_] {
                                     return *finished || calls->stopping();
                                 }};
        auto on_result =
            callback_on(control_.strand(), weak_from_this(),
                        [number, finished = finished_](SecretsHook& self, Result<oneshot::StringMap> got) {
                            if (!*finished) self.fetched(number, std::move(got));
                        });
        plugin_calls_.run([call, path = interpolate(block.path(), env), on_result]() mutable {
            if (!call.given_up())
                on_result(contain("a secret plugin call", [&] { return oneshot::fetch_secret(call, path); }));
        });
    }

    void fetched(int number, Result<oneshot::StringMap> got) {
        const auto& context = *control_.context();
        const auto name = context.task->secrets(number).name();
        if (got) {
            std::vector<std::string> secrets;
            for (const auto& [key, value] : *got) secrets.push_back(value);
            task_store(control_, sources_.tokens).redact("plugin/" + name, secrets);
            plugin_values_[name] = std::move(*got);
            return run_plugins_from(number + 1);
        }
        const auto& why = got.error().message();
        if (!plugin_values_.contains(name))
            return finish(make_error(got.error().code(), "secret {:?}: {}", name, why));
        control_.emit_event(events::task_setup(
            unix_now(), fmt::format("Keeping the previous value of secret {}: {}", name, why)));
        run_plugins_from(number + 1);
    }

    // Returns the values fetched so far, keyed as "secret.NAME.KEY".
    std::map<std::string, std::string> values() {
        const auto& context = *control_.context();
        std::map<std::string, std::string> all;
        for (const auto& block : context.task->secrets()) {
            if (uses_plugin(block) && !plugin_values_.contains(block.name())) continue;
            for (const auto& [key, value] :
                 uses_plugin(block) ? plugin_values_[block.name()] : known_[dependency_of(block, context)])
                all[fmt::format("secret.{}.{}", block.name(), key)] = value;
        }
        return all;
    }

    void fill() {
        auto& context = *control_.context();
        for (const auto& [name, value] : add_secrets(context.env, *context.task, values()))
            context.config.env[name] = value;
        finish({});
    }
    void finish(Status status) {
        *finished_ = true;
        watcher_.reset();
        timer_.cancel();
        if (auto done = std::exchange(done_, nullptr)) done(std::move(status));
    }

    TaskControl& control_;
    const TaskSources& sources_;
    PluginCalls& plugin_calls_;
    boost::asio::steady_timer timer_;
    std::shared_ptr<DependencyWatcher> watcher_;
    // The dependencies not fetched yet, each with the names of the `secret` blocks that need it.
    std::map<Dependency, std::set<std::string>> missing_;
    std::map<Dependency, std::map<std::string, std::string>> known_;
    std::map<std::string, oneshot::StringMap> plugin_values_;  // by block name
    // Becomes true when the latest prestart() call ends. That cancels any plugin calls that it started.
    std::shared_ptr<std::atomic<bool>> finished_ = std::make_shared<std::atomic<bool>>(true);
    std::string reported_;
    Done done_;  // callback of the prestart() call in progress, if any
};

}  // namespace

std::shared_ptr<LifecycleHook> make_secrets_hook(TaskControl& control, const TaskSources& sources,
                                                 const std::shared_ptr<PluginCalls>& plugin_calls) {
    if (control.context()->task->secrets().empty()) return nullptr;
    return std::make_shared<SecretsHook>(control, sources, *plugin_calls);
}

}  // namespace drover::agent
