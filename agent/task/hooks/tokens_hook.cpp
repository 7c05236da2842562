// SPDX-License-Identifier: Apache-2.0
// Logs in to Vault and Consul with a task's workload identity, and puts the tokens in the task's secrets/
// directory and environment. Tokens are renewed while the task runs, and revoked when the allocation ends.
// When a token is replaced, the task is notified according to the token's change_mode.
#include <boost/asio/thread_pool.hpp>

#include "agent/allocdir/task_files.h"
#include "agent/integrations/common/token_renewer.h"
#include "agent/integrations/consul/client.h"
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "agent/task/hooks/notify.h"
#include "agent/task/sign_identity.h"
#include "base/clock.h"

namespace drover::agent {
namespace {

struct TokenUse {
    std::string name;      // the token's storage key, such as "vault"
    std::string label;     // for messages, such as "Vault"
    std::string identity;  // the workload identity to log in with
    TokenRenewer::Options options;
    std::string file;                        // the token's file in secrets/; if empty, none is written
    std::map<std::string, std::string> env;  // additional environment variables
    std::vector<std::string> variables;      // the environment variables that hold the token
    std::string change_mode, change_signal;
};

class TokenHook final : public LifecycleHook, public std::enable_shared_from_this<TokenHook> {
 public:
    TokenHook(TaskControl& control, const CredentialDeps& deps, TokenUse use)
        : control_(control), deps_(deps), store_(task_store(control, deps.tokens)), use_(std::move(use)) {}
    ~TokenHook() override {
        if (renewer_) renewer_->cancel();
    }

    void prestart(Done done) override {
        done_ = std::move(done);
        renewer().begin();
    }
    void cancel() override { finish(make_error(Code::Cancelled, "the task is stopping")); }
    void running() override {
        const auto token = deps_.tokens->find(store_.owner(), use_.name);
        if (!renewer_) {  // the agent was restarted
            if (token && store_.read().environment().env().empty()) set_environment(*token);
            // If the running task's Vault token is missing from the store, it cannot be renewed. Mark a
            // change as pending, so that the task is notified of the token from the new login.
            if (!token && use_.name == Tokens::kVault && !use_.options.may_expire)
                store_.set_pending(use_.name);
            renewer().resume();
        }
        if (token && store_.pending(use_.name) != 0) on_token(*token);
    }
    // Keeps the Vault token and its leases renewed after the task has ended, because other tasks may use
    // credentials that it wrote to alloc/.
    void stop(Done done) override {
        if (renewer_) renewer_->cancel();
        if (use_.name != Tokens::kVault) return done({});
        store_.change([&](client::TaskSecrets& record) {
            if (record.tokens().contains(use_.name))
                record.mutable_tokens()->at(use_.name).set_unattended(!use_.options.may_expire);
            for (auto& [key, secret] : *record.mutable_held()) secret.set_unattended(true);
        });
        deps_.tokens->renew_unattended(store_.owner());
        done({});
    }

 private:
    TokenRenewer& renewer() {
        if (renewer_) return *renewer_;
        auto options = use_.options;
        options.use = use_.name;
        options.tokens = deps_.tokens;
        options.prove = [this](TokenRenewer::Identity done) {
            sign_task_identity(deps_.cluster, *control_.context(), use_.identity,
                               token_only(std::move(done)));
        };
        const auto weak = weak_from_this();
        renewer_ = std::make_shared<TokenRenewer>(
            control_.strand(), std::move(options),
            TokenRenewer::Callbacks{.given =
                                        [weak](const client::Token& token) {
                                            if (const auto self = weak.lock()) self->on_token(token);
                                        },
                                    .waits =
                                        [weak](const std::string& why) {
                                            if (const auto self = weak.lock()) self->report_wait(why);
                                        },
                                    .refused =
                                        [weak](Error why) {
                                            if (const auto self = weak.lock())
                                                self->finish(std::move(why).with_retry(Retry::Yes));
                                        }});
        return *renewer_;
    }
    void report_wait(const std::string& why) {
        control_.emit_event(
            events::task_setup(unix_now(), fmt::format("Waiting for a {} token: {}", use_.label, why)));
    }

    void on_token(const client::Token& token) {
        // Allow only one write of the token file at a time. A token that arrives during a write is queued.
        if (std::exchange(writing_, true)) {
            queued_ = token;
            return;
        }
        const std::function<void(Status)> wrote =
            callback_on(control_.strand(), weak_from_this(), [token](TokenHook& self, const Status& status) {
                self.writing_ = false;
                if (const auto next = std::exchange(self.queued_, std::nullopt)) return self.on_token(*next);
                self.written(token, status);
            });
        run_on(deps_.pool, [wrote, file = use_.file, secret = token.secret(),
                            dir = control_.context()->dir.path(), task = control_.context()->task->name()] {
            wrote(file.empty() ? Status() : write_secret(dir, task, "secrets/" + file, secret));
        });
    }
    void written(const client::Token& token, const Status& status) {
        const int64_t pending = store_.pending(use_.name);
        if (done_ && status) {
            set_environment(token);
            store_.acknowledge(use_.name, pending);
        }
        if (done_) return finish(status);
        if (!status)
            return control_.emit_event(events::hook_failed(
                unix_now(),
                fmt::format("{}: cannot write the new token: {}", use_.label, status.error().message())));
        const auto why = fmt::format("{0}: new {0} token acquired", use_.label);
        if (pending == 0) return;
        notify_task(control_, store_, weak_from_this(),
                    {.pending = {{use_.name, pending}},
                     .mode = use_.change_mode,
                     .signal = use_.change_signal,
                     .reason = why,
                     .signal_failure = why + ", but signalling the task failed"});
    }
    void set_environment(const client::Token& token) {
        auto& context = *control_.context();
        auto all = use_.env;
        for (const auto& variable : use_.variables) all[variable] = token.secret();
        for (const auto& [name, value] : all) context.set_env(name, value);
    }
    void finish(Status status) {
        if (auto done = std::exchange(done_, nullptr)) done(std::move(status));
    }

    TaskControl& control_;
    const CredentialDeps& deps_;
    const TaskStore store_;
    const TokenUse use_;
    std::shared_ptr<TokenRenewer> renewer_;
    bool writing_ = false;
    std::optional<client::Token> queued_;  // a token that arrived during a write, to be written next
    Done done_;                            // callback of the prestart() call in progress, if any
};

TokenRenewer::Options renewer_options(const TaskContext& context, const std::string& issuer) {
    return {.owner = {context.alloc->id(), context.task->name()},
            .issuer = issuer,
            .login = {.purpose = fmt::format("{}/{}/{}", context.alloc->job_id(), context.alloc->id(),
                                             context.task->name())}};
}

}  // namespace

std::string TaskContext::consul_cluster() const {
    const auto& named = task->has_consul() ? task->consul().cluster() : group->consul().cluster();
    return named.empty() ? "default" : named;
}

std::shared_ptr<LifecycleHook> make_vault_hook(TaskControl& control, const CredentialDeps& deps) {
    const auto& context = *control.context();
    if (!context.task->has_vault()) return nullptr;
    const auto& block = context.task->vault();
    const auto cluster = block.cluster().empty() ? "default" : block.cluster();
    auto options = renewer_options(context, "vault/" + cluster);
    options.login.role = interpolate(block.role(), context.env);
    options.login.space = interpolate(block.namespace_(), context.env);
    options.may_expire = block.allow_token_expiration();
    const bool env = !block.has_env() || block.env();
    TokenUse use{.name = Tokens::kVault,
                 .label = "Vault",
                 .identity = "vault_" + cluster,
                 .options = options,
                 .file = block.disable_file() ? "" : "vault_token",
                 .env = {},
                 .variables = {},
                 .change_mode = block.change_mode(),
                 .change_signal = block.change_signal()};
    if (env) use.variables = {"VAULT_TOKEN"};
    if (env && !options.login.space.empty()) use.env["VAULT_NAMESPACE"] = options.login.space;
    return std::make_shared<TokenHook>(control, deps, std::move(use));
}

// A task gets a Consul token if it has an identity block for Consul. If the agent is configured for Consul
// logins, tasks with a consul block or templates get one too.
std::shared_ptr<LifecycleHook> make_consul_hook(TaskControl& control, const CredentialDeps& deps,
                                                const ConsulClient::All& consuls) {
    const auto& context = *control.context();
    const auto& task = *context.task;
    const auto cluster = context.consul_cluster();
    const auto consul = find_consul(consuls, cluster);
    if (!consul) return nullptr;
    const auto identity = "consul_" + cluster;
    const bool own =
        std::ranges::any_of(task.identities(), [&](const auto& one) { return one.name() == identity; });
    const bool exposed =
        own || task.has_consul() || context.group->has_consul();  // if false, only templates see the token
    if (!own && !(consul->has_logins() && (exposed || !task.templates().empty()))) return nullptr;
    std::vector<std::string> variables;
    if (exposed) variables = {"CONSUL_HTTP_TOKEN", "CONSUL_TOKEN"};
    return std::make_shared<TokenHook>(control, deps,
                                       TokenUse{.name = "consul",
                                                .label = "Consul",
                                                .identity = identity,
                                                .options = renewer_options(context, consul->issuer()),
                                                .file = exposed ? "consul_token" : "",
                                                .env = {},
                                                .variables = std::move(variables),
                                                .change_mode = exposed ? "restart" : "noop",
                                                .change_signal = {}});
}

}  // namespace drover::agent
