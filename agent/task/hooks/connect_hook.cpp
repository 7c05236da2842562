// SPDX-License-Identifier: Apache-2.0
// Prepares a Consul service mesh task: a sidecar, a gateway or a Connect-native task. Its service is
// registered before the start, because Envoy's bootstrap configuration depends on it, and deregistered before
// the kill.
#include <sys/un.h>

#include <boost/asio/thread_pool.hpp>

#include "agent/allocdir/secret_socket.h"
#include "agent/allocdir/task_files.h"
#include "agent/common/default_meta.h"
#include "agent/integrations/consul/attributes.h"
#include "agent/integrations/consul/mesh_access.h"
#include "agent/integrations/consul/relay.h"
#include "agent/services/mesh_service.h"
#include "agent/services/service_set.h"
#include "agent/task/adopted.h"
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "agent/task/hooks/notify.h"
#include "base/clock.h"
#include "base/strings.h"
#include "model/connect.h"

namespace drover::agent {
namespace {

// Base numbers of Envoy's admin and readiness ports. Each task adds its index in the group to them.
constexpr int kAdminPortFirst = 19000;
constexpr int kReadyPortFirst = 19100;

// Sets defaults for the `connect.*` node metadata that the Envoy task's config uses.
void add_envoy_settings(TaskContext& context, const std::string& cluster) {
    auto node = std::make_shared<model::Node>(*context.node);
    const auto version = node->attributes().find(consul_attribute(cluster, "envoy_version"));
    const std::string envoy = version != node->attributes().end() ? version->second : "";
    context.set_env("NOMAD_envoy_version", envoy);
    for (const auto& [key, fallback] : default_node_meta()) {
        auto& value = (*node->mutable_meta())[key];
        value = replace_all(value.empty() ? fallback : value, "${NOMAD_envoy_version}", envoy);
    }
    context.env.node = node.get();
    context.node = std::move(node);
}

class ConnectHook final : public LifecycleHook, public std::enable_shared_from_this<ConnectHook> {
    // Wraps `f` to run on the strand, and only if the current prestart is still in progress.
    template <class F>
    auto during_prestart(F f) {
        return callback_on(control_.strand(), weak_from_this(),
                           [f, run = run_](ConnectHook& self, auto value) {
                               if (self.done_ && self.run_ == run) f(self, std::move(value));
                           });
    }

 public:
    ConnectHook(TaskControl& control, const ConnectDeps& deps, const model::Service& service)
        : control_(control),
          deps_(deps),
          role_(model::connect_role(service)),
          consul_(find_consul(deps.consuls, service.cluster())),
          services_(make_task_services(control, deps.services, deps.tokens)) {}

    void prestart(Done done) override {
        done_ = std::move(done);
        ++run_;
        auto resolved = register_service(ServiceSet::Since::Now);
        if (!resolved) return finish(std::move(resolved).error());
        control_.emit_event(events::task_setup(
            unix_now(),
            fmt::format("Waiting for Consul to register the service {}", resolved->row.service_name())));
        deps_.services.consuls.at(consul_->cluster())
            ->when_registered(
                resolved->row.id(),
                during_prestart([service = *resolved](ConnectHook& self, Result<std::string> token) {
                    if (!token)
                        return self.finish(std::move(token).error().context("Consul rejected the service"));
                    self.acknowledge_token(*token);
                    self.write_entry(service, *token);
                }));
    }
    void cancel() override { finish(make_error(Code::Cancelled, "the task is stopping")); }
    void running() override {
        if (!registered_) report(register_service(ServiceSet::Since::Before));
        // Defer a pending restart, so that later hooks receive running() before the restart calls their
        // before_kill().
        run_on(control_.strand(), [weak = weak_from_this()] {
            if (const auto self = weak.lock()) self->restart_if_pending();
        });
    }
    void updated() override {
        if (registered_) report(register_service(ServiceSet::Since::Before));
    }
    void before_kill() override {
        registered_ = false;
        replaced_.reset();
        services_->end();
    }
    void exited() override {
        before_kill();
        relay_.reset();
    }
    void stop(Done done) override {
        exited();
        done({});
    }

 private:
    bool is_native() const { return role_ == "native"; }
    const char* socket_name() const { return is_native() ? "consul_http.sock" : "consul_grpc.sock"; }

    Result<ResolvedService> register_service(ServiceSet::Since since) {
        const auto context = control_.context();
        const auto* service = model::connect_service_of(*context->group, *context->task);
        if (service == nullptr || !consul_)
            return make_error(Code::FailedPrecondition,
                              "this agent's configuration has no consul block for it");
        const TaskEnv env = group_env(*context->alloc, *context->group, *context->node, context->region);
        const Workload workload{.alloc = *context->alloc,
                                .group = *context->group,
                                .node = *context->node,
                                .fill = [&env](std::string_view text) { return interpolate(text, env); }};
        DROVER_TRY(auto resolved, resolve_mesh_service(*service, workload));
        if (context->network && !relay_) {
            DROVER_TRY(auto listening,
                       listen_in(context->dir.task(context->task->name()) + "/secrets", socket_name()));
            relay_ = relay_to_consul(control_.strand(), std::move(listening), [this] { return target(); });
        }
        if (context->network && !shared_relay_ && control_.record().phase() == client::RUNNING &&
            is_adopted(control_.record()))
            DROVER_CHECK(listen_on_nomad_socket());
        if (std::exchange(registered_, true)) {
            services_->change({resolved});
            return resolved;
        }
        services_->begin({resolved}, since);
        token_owner_ = ConsulLogins::owner_of(resolved);
        const auto on_replaced = [weak = weak_from_this()] {
            if (const auto self = weak.lock()) self->restart_if_pending();
        };
        replaced_ =
            deps_.tokens->on_replaced(token_owner_, ConsulLogins::kUse, control_.strand(), on_replaced);
        return resolved;
    }

    // Serves the socket that Nomad gave the task. All tasks of the allocation share it, so it stays open
    // when this one exits.
    Status listen_on_nomad_socket() {
        const auto& cluster = consul_->cluster();
        const auto name = fmt::format("consul_{}{}.sock", cluster == "default" ? "" : cluster + "_",
                                      is_native() ? "http" : "grpc");
        DROVER_TRY(auto listening, listen_in(control_.context()->dir.path() + "/alloc/tmp", name.c_str()));
        shared_relay_ = relay_to_consul(control_.strand(), std::move(listening), [this] { return target(); });
        return {};
    }

    TaskStore service_store() const { return {deps_.tokens, token_owner_}; }

    // Restarts the task if its Consul token was replaced, since the task reads it only at startup.
    void restart_if_pending() {
        if (!registered_ || service_store().pending(ConsulLogins::kUse) == 0) return;
        notify_task(control_, service_store(), weak_from_this(),
                    {.pending = {},
                     .mode = "restart",
                     .signal = {},
                     .reason = "Consul: new Consul token acquired",
                     .signal_failure = {}});
    }

    // Clears the pending restart, because the task is about to start with `token`. If a newer token has
    // already replaced it, the restart stays pending.
    void acknowledge_token(const std::string& token) const {
        const int64_t pending = service_store().pending(ConsulLogins::kUse);
        const auto current = deps_.tokens->find(token_owner_, ConsulLogins::kUse);
        if (!current || current->secret() == token) service_store().acknowledge(ConsulLogins::kUse, pending);
    }

    std::string target() const {
        return is_native() ? consul_http_target(*consul_) : consul_grpc_target(*consul_, *deps_.node());
    }

    // Returns Consul's address as the task sees it. If the socket's absolute path is too long for sun_path,
    // returns a path relative to the task directory. That works because a task without file system isolation
    // runs in that directory.
    std::string target_of_task() const {
        const auto& context = *control_.context();
        if (!context.network) return target();
        const auto path = fmt::format("{}/{}", context.env.env.at("NOMAD_SECRETS_DIR"), socket_name());
        return path.size() < sizeof(sockaddr_un::sun_path) ? "unix://" + path
                                                           : fmt::format("unix://secrets/{}", socket_name());
    }

    // Writes a gateway's config entry to Consul, but only on the first start: a restarting task of an older
    // job version must not restore its old listeners.
    void write_entry(const ResolvedService& service, const std::string& token) {
        auto entry = gateway_entry(service.spec);
        if (entry.empty() || !control_.hook_state("connect").empty()) return prepare(service, token);
        consul_->call(
            control_.strand(), {.method = "PUT", .path = "/v1/config", .body = std::move(entry)},
            during_prestart([service, token](ConnectHook& self, Result<http::Response> response) {
                if (!response)
                    return self.finish(std::move(response).error().context("the gateway's entry in Consul"));
                self.control_.set_hook_state("connect", "entry");
                self.prepare(service, token);
            }));
    }

    void prepare(const ResolvedService& service, const std::string& token) {
        auto& context = *control_.context();
        std::function<Result<MeshAccess>()> make;
        if (is_native()) {
            if (!token.empty()) set_variable("CONSUL_HTTP_TOKEN", token);
            make = [consul = consul_, target = target_of_task(),
                    secrets = context.env.env.at("NOMAD_SECRETS_DIR")] {
                return native_access(*consul, target, secrets);
            };
        } else {
            add_envoy_settings(context, consul_->cluster());
            make = [consul = consul_, node = context.node, start = envoy_start(service, token)] {
                return envoy_bootstrap(*consul, *node, start);
            };
        }
        auto on_result = during_prestart([](ConnectHook& self, Result<MeshAccess> access) {
            if (!access) return self.finish(std::move(access).error());
            for (const auto& [name, value] : access->env) self.set_variable(name, value);
            self.finish({});
        });
        run_on(deps_.pool,
               [make, on_result, dir = context.dir.path(), task = context.task->name()]() mutable {
                   on_result([&]() -> Result<MeshAccess> {
                       DROVER_TRY(auto access, make());
                       for (const auto& [name, text] : access.files)
                           DROVER_CHECK(write_secret(dir, task, "secrets/" + name, text));
                       return access;
                   }());
               });
    }

    EnvoyStart envoy_start(const ResolvedService& service, const std::string& token) {
        const auto& context = *control_.context();
        const auto& tasks = context.group->tasks();
        const auto index = std::ranges::find(tasks, context.task->name(), &model::Task::name) - tasks.begin();
        // In a network namespace, bind Envoy's admin API to 127.0.0.2. The proxy forwards inbound mesh
        // traffic to 127.0.0.1, and that traffic must not reach the admin API.
        EnvoyStart start{
            .proxy_id = service.row.id(),
            .gateway = role_ == "proxy" ? "" : role_,
            .grpc = target_of_task(),
            .admin = fmt::format("127.0.0.{}:{}", context.network ? 2 : 1, kAdminPortFirst + index),
            .ready = fmt::format("127.0.0.1:{}", kReadyPortFirst + index),
            .token = token};
        set_variable("NOMAD_ENVOY_ADMIN_ADDR_" + env_key(service.spec.name()), start.admin);
        set_variable("NOMAD_ENVOY_READY_ADDR_" + env_key(service.spec.name()), start.ready);
        return start;
    }

    void set_variable(const std::string& name, const std::string& value) {
        auto& context = *control_.context();
        if (!context.task->env().contains(name)) context.set_env(name, value);
    }

    void report(const Result<ResolvedService>& resolved) {
        if (!resolved)
            control_.emit_event(events::hook_failed(unix_now(), "connect: " + resolved.error().message()));
    }

    // All errors are retryable: Consul or the node's configuration may be fixed by the next start.
    void finish(Status status) {
        if (auto done = std::exchange(done_, nullptr))
            done(status ? Status()
                        : Status(std::move(status).error().context("connect").with_retry(Retry::Yes)));
    }

    TaskControl& control_;
    const ConnectDeps& deps_;
    const std::string role_;
    const std::shared_ptr<const ConsulClient> consul_;
    const std::shared_ptr<ServiceSet> services_;
    std::shared_ptr<void> relay_, shared_relay_, replaced_;
    Tokens::Owner token_owner_;  // identifies the service's token
    bool registered_ = false;
    Done done_;         // completes the prestart in progress
    uint64_t run_ = 0;  // counts prestart() calls, to discard stale callbacks
};

}  // namespace

std::shared_ptr<LifecycleHook> make_connect_hook(TaskControl& control, const ConnectDeps& deps) {
    const auto& context = *control.context();
    const auto* service = model::connect_service_of(*context.group, *context.task);
    if (service == nullptr) return nullptr;
    return std::make_shared<ConnectHook>(control, deps, *service);
}

}  // namespace drover::agent
