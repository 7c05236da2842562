// SPDX-License-Identifier: Apache-2.0
// Provides the workload identities of a task's `identity` blocks, as environment variables and files. The
// task's start waits for them. An identity with a TTL is renewed after about half of the TTL. Identities are
// stored on tmpfs, so an agent restart causes no early renewal.
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <random>

#include "agent/allocdir/task_files.h"
#include "agent/integrations/common/lease.h"
#include "agent/task/events.h"
#include "agent/task/hooks/factories.h"
#include "agent/task/hooks/notify.h"
#include "agent/task/sign_identity.h"
#include "base/backoff.h"
#include "base/clock.h"
#include "base/strings.h"
#include "proto/client/state.pb.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

// The hook state key under which agents before 0.2.0 stored the time of the next renewal, in unix ns. They
// did not store the identities themselves.
constexpr const char* kIdentityHook = "identity";

class IdentityHook final : public LifecycleHook, public std::enable_shared_from_this<IdentityHook> {
 public:
    IdentityHook(TaskControl& control, const CredentialDeps& deps)
        : control_(control),
          deps_(deps),
          store_(task_store(control, deps.tokens)),
          timer_(control.strand()),
          way_back_(std::make_shared<WayBack>(control.strand())) {
        const auto& task = *control.context()->task;
        const auto add = [&](const model::WorkloadIdentity& block) {
            if (block.env() || block.file()) identities_.push_back({.block = block});
        };
        add(task.identity());
        for (const auto& block : task.identities()) add(block);
        const auto record = store_.read();
        for (auto& identity : identities_)
            if (record.identities().contains(identity.block.name()))
                set_token(identity, record.identities().at(identity.block.name()));
    }
    ~IdentityHook() override { way_back_->close(); }

    void prestart(Done done) override {
        begun_ = true;
        ended_ = false;
        wait_reported_ = false;
        done_ = std::move(done);
        continue_prestart();
        arm();
    }
    void cancel() override { finish(make_error(Code::Cancelled, "the task is stopping")); }
    void running() override {
        if (!std::exchange(begun_, true)) schedule_unknown();  // the agent was restarted
        for (const auto& identity : identities_)
            if (store_.pending(identity.change_key()) != 0) deliver(identity);
    }
    void stop(Done done) override {
        ended_ = true;
        for (auto& identity : identities_) identity.in_flight = false;
        timer_.cancel();
        done({});
    }

 private:
    struct IdentityState {
        model::WorkloadIdentity block;
        std::string token = {};
        int64_t expires_at = 0;  // monotonic ns; 0 if the token has no TTL
        int64_t renew_at = 0;    // monotonic ns; 0 if no renewal is scheduled
        Backoff backoff{kSecond, 15 * kSecond};
        bool in_flight = false;

        bool valid() const { return !token.empty() && (expires_at == 0 || mono_now() < expires_at); }
        std::string change_key() const { return "identity/" + block.name(); }
        std::string variable() const {
            return block.name() == "default" ? "NOMAD_TOKEN" : "NOMAD_TOKEN_" + block.name();
        }
        std::string path() const {
            if (!block.filepath().empty()) return block.filepath();
            return block.name() == "default" ? "secrets/nomad_token"
                                             : fmt::format("secrets/nomad_{}.jwt", block.name());
        }
    };

    void set_token(IdentityState& identity, const client::Token& token) {
        const int64_t life = token.lease().length();
        const int64_t since = mono_now() - (unix_now() - token.lease().since());
        // Jitter spreads out the renewals of tasks that started together.
        std::uniform_int_distribution<int64_t> part(450, 500);
        identity.token = token.secret();
        identity.expires_at = life > 0 ? std::max<int64_t>(since + life, 1) : 0;
        identity.renew_at = life > 0 ? std::max<int64_t>(since + life / 1000 * part(random_), 1) : 0;
    }

    // Schedules renewals for a task that survived an agent restart but has no stored identities, so that
    // their expiry is unknown. Each identity was valid for at least half its TTL when the task started, so it
    // is renewed 45% of its TTL after that start. Renewing at once could restart the task needlessly.
    void schedule_unknown() {
        const int64_t earliest = parse_int(control_.hook_state(kIdentityHook)).value_or(0);
        for (auto& identity : identities_) {
            if (!identity.token.empty() || identity.block.ttl() <= 0) continue;
            const int64_t due =
                std::max(earliest, control_.record().state().started_at() + identity.block.ttl() / 100 * 45);
            identity.renew_at = mono_now() + std::max<int64_t>(due - unix_now(), 0);
        }
        arm();
    }

    // Requests the workload identities that the task still lacks. Once all are valid, lets the task's start
    // continue.
    void continue_prestart() {
        bool all = true;
        for (size_t i = 0; i < identities_.size(); ++i) {
            if (identities_[i].valid()) continue;
            all = false;
            if (identities_[i].renew_at <= mono_now()) request(i);
        }
        if (!all) return;
        for (const auto& identity : identities_)
            store_.acknowledge(identity.change_key(), store_.pending(identity.change_key()));
        write(identities_, [](IdentityHook& self, const Status& written) {
            if (written && self.done_) self.set_environment();
            self.finish(written);
        });
    }

    void request(size_t which) {
        if (std::exchange(identities_[which].in_flight, true)) return;
        sign_task_identity(
            deps_.cluster, *control_.context(), identities_[which].block.name(),
            [weak = weak_from_this(), way = way_back_, which](const Result<SignedIdentity>& result) {
                way->run([weak, which, result] {
                    if (const auto self = weak.lock(); self && !self->ended_) self->on_signed(which, result);
                });
            });
    }

    void on_signed(size_t which, const Result<SignedIdentity>& result) {
        auto& identity = identities_[which];
        identity.in_flight = false;
        const auto now = mono_now();
        if (!result) {
            const auto& why = result.error();
            if (done_ && why.retry() == Retry::No) return finish(why);
            if (done_ && !std::exchange(wait_reported_, true))
                control_.emit_event(
                    events::hook_message(unix_now(), "Waiting for the servers to sign: " + why.message()));
            identity.renew_at = now + identity.backoff.next(random_());
            return arm();
        }
        identity.backoff.reset();
        client::Token token;
        token.set_secret(result->token);
        *token.mutable_lease() = make_lease(unix_now(), result->ttl_ns, false);
        store_.change([&](client::TaskSecrets& record) {
            (*record.mutable_identities())[identity.block.name()] = token;
            if (control_.record().phase() == client::RUNNING)
                (*record.mutable_pending())[identity.change_key()] = unix_now();
        });
        set_token(identity, token);
        arm();
        if (done_) return continue_prestart();
        deliver(identity);
    }

    void deliver(const IdentityState& identity) {
        write({identity}, [block = identity.block, key = identity.change_key()](IdentityHook& self,
                                                                                const Status& written) {
            if (written) return self.notify(block, key);
            self.control_.emit_event(events::hook_failed(
                unix_now(), fmt::format("Identity \"{}\" was renewed, but not written: {}", block.name(),
                                        written.error().message())));
        });
    }

    // Writes the token files on the pool, then calls `then` on the strand unless the hook has stopped.
    void write(std::vector<IdentityState> identities,
               std::function<void(IdentityHook&, const Status&)> then) {
        const auto& context = *control_.context();
        const auto env = with_relative_dirs(context.env);
        std::vector<std::pair<std::string, std::string>> files;
        for (auto& identity : identities)
            if (identity.block.file())
                files.emplace_back(interpolate(identity.path(), env), std::move(identity.token));
        const std::function<void(Status)> end = callback_on(control_.strand(), weak_from_this(),
                                                            [then](IdentityHook& self, const Status& status) {
                                                                if (!self.ended_) then(self, status);
                                                            });
        if (files.empty()) return end({});
        run_on(deps_.pool,
               [files = std::move(files), end, dir = context.dir.path(), task = context.task->name()] {
                   Status status;
                   for (const auto& [path, token] : files)
                       if (status) status = write_secret(dir, task, path, token);
                   end(status);
               });
    }

    void set_environment() {
        auto& context = *control_.context();
        for (const auto& identity : identities_) {
            if (!identity.block.env()) continue;
            const auto written = identity.variable(), name = env_key(written);
            if (name != written) context.env.as_written[written] = identity.token;
            context.set_env(name, identity.token);
            if (context.api_socket)
                context.set_env("NOMAD_UNIX_ADDR",
                                fmt::format("unix://{}/api.sock", context.env.env["NOMAD_SECRETS_DIR"]));
        }
    }

    void notify(const model::WorkloadIdentity& block, const std::string& key) {
        const int64_t pending = store_.pending(key);
        if (pending == 0) return;
        const auto why = fmt::format("Identity \"{}\" was renewed", block.name());
        notify_task(control_, store_, weak_from_this(),
                    {.pending = {{key, pending}},
                     .mode = block.change_mode(),
                     .signal = block.change_signal(),
                     .reason = why,
                     .signal_failure = why + ", but signalling the task failed"});
    }

    int64_t next() const {
        int64_t at = 0;
        for (const auto& identity : identities_)
            if (identity.renew_at > 0 && !identity.in_flight)
                at = at == 0 ? identity.renew_at : std::min(at, identity.renew_at);
        return at;
    }
    void arm() {
        const auto at = next();
        if (at == 0) return;
        timer_.expires_after(std::chrono::nanoseconds(std::max<int64_t>(at - mono_now(), 0)));
        timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& error) {
            const auto self = weak.lock();
            if (!self || error || self->ended_) return;
            for (size_t i = 0; i < self->identities_.size(); ++i)
                if (self->identities_[i].renew_at > 0 && self->identities_[i].renew_at <= mono_now())
                    self->request(i);
            self->arm();
        });
    }
    void finish(Status status) {
        if (auto done = std::exchange(done_, nullptr)) done(std::move(status));
    }

    TaskControl& control_;
    const CredentialDeps& deps_;
    const TaskStore store_;
    std::vector<IdentityState> identities_;
    boost::asio::steady_timer timer_;
    const std::shared_ptr<WayBack> way_back_;
    std::mt19937_64 random_{std::random_device{}()};
    Done done_;  // callback of the prestart() call in progress, if any
    bool begun_ = false, ended_ = false, wait_reported_ = false;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_identity_hook(TaskControl& control, const CredentialDeps& deps) {
    const auto& task = *control.context()->task;
    const auto wanted = [](const model::WorkloadIdentity& block) { return block.env() || block.file(); };
    if (!wanted(task.identity()) && std::none_of(task.identities().begin(), task.identities().end(), wanted))
        return nullptr;
    return std::make_shared<IdentityHook>(control, deps);
}

}  // namespace drover::agent
