// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/vault_source.h"

#include "agent/integrations/common/lease.h"
#include "agent/integrations/vault/lifetime.h"
#include "base/clock.h"
#include "base/strings.h"
#include "http/url.h"
#include "model/json/json.h"
#include "proto/vault/api.pb.h"

namespace drover::agent {
namespace {

using templates::Dependency;
using templates::DependencyData;

constexpr int kNone = 404;
constexpr int64_t kLookForMissingNs = 5 * kSecond;

// What tells one question from another, in the agent's memory.
std::string key_of(const Dependency& question) {
    return fmt::format("{} {} {}", static_cast<int>(question.kind), question.name,
                       join(question.parameters, "\n"));
}

bool writes(const Dependency& question) {
    return question.kind == Dependency::Kind::VaultCertificate || !question.parameters.empty();
}

}  // namespace

IntegrationClient::Request vault_request(const Dependency& question, const std::string& mount, bool divided) {
    const auto mark = question.name.find('?');
    auto path = question.name.substr(0, mark);
    const auto query = mark == std::string::npos ? "" : question.name.substr(mark);
    const bool lists = question.kind == Dependency::Kind::VaultSecrets;
    const std::string part = lists ? "metadata/" : "data/";
    if (divided && !starts_with(path + "/", mount + part))
        path = mount + part + (path.size() > mount.size() ? path.substr(mount.size()) : "");
    IntegrationClient::Request request{.path = "/v1/" + http::escape_path(path) + query};
    if (lists) request.path += query.empty() ? "?list=true" : "&list=true";
    if (!writes(question)) return request;
    request.method = "PUT";
    vault::Pairs pairs;
    for (const auto& pair : question.parameters) {
        const auto equals = pair.find('=');
        (*pairs.mutable_all())[pair.substr(0, equals)] = pair.substr(equals + 1);
    }
    request.body = model::json::encode(pairs);
    if (divided) request.body = fmt::format("{{\"data\":{}}}", request.body);
    return request;
}

void renew_unwatched(const TaskStore& store, const std::set<Dependency>& questions) {
    store.change([&](client::TaskSecrets& record) {
        auto& held = *record.mutable_held();
        for (const auto& question : questions)
            if (const auto found = held.find(key_of(question)); found != held.end())
                found->second.set_unattended(true);
    });
    store.renew_unattended();
}

std::shared_ptr<VaultSource> VaultSource::create(const Strand& strand, Task task) {
    return std::shared_ptr<VaultSource>(new VaultSource(strand, std::move(task)));
}

void VaultSource::ask(const Dependency& question, uint64_t index, Done done) {
    auto& asked = asked_.try_emplace(question, strand_).first->second;
    asked.done = std::move(done);
    if (index > 0) return wait(question);
    const auto secrets = task_.tokens->secrets().of(task_.owner);
    const auto held = secrets.held().find(key_of(question));
    if (held == secrets.held().end() || is_over(held->second.lease(), unix_now()) ||
        (task_.read_once && held->second.polled()))
        return read(question, asked);
    asked.held = held->second;
    asked.look_at = refresh_at(asked.held);
    run_on(strand_, [weak = weak_from_this(), question, serial = asked.serial = ++serials_] {
        const auto self = weak.lock();
        const auto found = self ? self->asked_.find(question) : decltype(self->asked_.end()){};
        if (self && found != self->asked_.end() && found->second.serial == serial)
            self->end(found->second,
                      DependencyData{DependencyData::State::Present, found->second.held.text()});
    });
}

template <class T>
std::function<void(Result<T>)> VaultSource::guarded(const Dependency& question,
                                                    void (VaultSource::*then)(const Dependency&, Asked&,
                                                                              const Result<T>&)) {
    return [weak = weak_from_this(), question, then,
            serial = asked_.at(question).serial = ++serials_](const Result<T>& result) {
        const auto self = weak.lock();
        if (!self) return;
        const auto found = self->asked_.find(question);
        if (found != self->asked_.end() && found->second.serial == serial)
            (self.get()->*then)(question, found->second, result);
    };
}

void VaultSource::call(const Dependency& question, IntegrationClient::Request request, Then then) {
    const auto token = task_.tokens->find(task_.owner, Tokens::kVault);
    if (token) {
        request.token = token->secret();
        request.headers = VaultClient::in_space(token->space());
    }
    auto done = guarded(question, then);
    if (token) return task_.vault->call(strand_, std::move(request), std::move(done));
    run_on(strand_, [done = std::move(done)] {
        done(Error(Code::Unavailable, "the task has no token of Vault", Retry::Yes));
    });
}

// ---- waiting for news

void VaultSource::wait(const Dependency& question) {
    auto& asked = asked_.at(question);
    asked.timer.expires_after(std::chrono::nanoseconds(std::max<int64_t>(asked.look_at - unix_now(), 0)));
    asked.timer.async_wait([weak = weak_from_this(), question,
                            serial = asked.serial = ++serials_](const boost::system::error_code& aborted) {
        const auto self = weak.lock();
        if (aborted || !self) return;
        const auto found = self->asked_.find(question);
        if (found != self->asked_.end() && found->second.serial == serial)
            self->look(question, found->second);
    });
}

void VaultSource::look(const Dependency& question, Asked& asked) {
    const auto token = task_.tokens->find(task_.owner, Tokens::kVault);
    if (!token || !asked.held.lease().renewable()) return read(question, asked);
    task_.vault->renew_secret(strand_, *token, asked.held, guarded(question, &VaultSource::renewed));
}

void VaultSource::renewed(const Dependency& question, Asked& asked, const Result<client::Lease>& lease) {
    if (!lease && !is_revoked(lease.error().code())) return retry(question, asked);
    if (!lease || is_worn_out(*lease, asked.held.first_length())) return read(question, asked);
    *asked.held.mutable_lease() = *lease;
    asked.look_at = refresh_at(asked.held);
    asked.backoff.reset();
    hold(question, asked);
    wait(question);
}

void VaultSource::retry(const Dependency& question, Asked& asked) {
    asked.look_at = unix_now() + asked.backoff.next(end_of(asked.held.lease()) - unix_now());
    wait(question);
}

// ---- reading

void VaultSource::read(const Dependency& question, Asked& asked) {
    if (question.kind == Dependency::Kind::VaultCertificate)
        asked.mount = Mount{"", false};  // no such engine is divided
    if (asked.mount)
        return call(question, vault_request(question, asked.mount->path, asked.mount->divided),
                    &VaultSource::found);
    const auto path = question.name.substr(0, question.name.find('?'));
    call(question, {.path = "/v1/sys/internal/ui/mounts/" + http::escape_path(path)},
         &VaultSource::found_mount);
}

void VaultSource::found_mount(const Dependency& question, Asked& asked,
                              const Result<http::Response>& answer) {
    if (!answer) return read_failed(question, asked, answer.error());
    vault::Mount mount;
    if (!model::json::decode(answer->body, mount)) mount.Clear();
    const auto& said = mount.data();
    const auto version = said.options().find("version");
    asked.mount = Mount{said.path(), version != said.options().end() && version->second == "2",
                        said.type() == "kv" || said.type() == "generic" || said.type() == "cubbyhole"};
    read(question, asked);
}

void VaultSource::found(const Dependency& question, Asked& asked, const Result<http::Response>& answer) {
    if (!answer) return read_failed(question, asked, answer.error());
    asked.backoff.reset();
    asked.held.Clear();
    if (answer->status == kNone) {
        asked.look_at = unix_now() + kLookForMissingNs;
        return end(asked, DependencyData{DependencyData::State::Absent});
    }
    auto lifetime = vault_lifetime({.body = answer->body,
                                    .write = writes(question),
                                    .key_value = asked.mount->key_value,
                                    .received_at = unix_now()},
                                   task_.poll_interval_ns);
    asked.held = std::move(lifetime.secret);
    asked.look_at = refresh_at(asked.held);
    if (!lifetime.repeatable) hold(question, asked);
    end(asked, DependencyData{DependencyData::State::Present, answer->body});
}

// While the previous secret is valid, the caller keeps it and sees no error.
void VaultSource::read_failed(const Dependency& question, Asked& asked, const Error& why) {
    const auto& held = asked.held;
    if (held.has_lease() && !held.polled() && !is_over(held.lease(), unix_now()))
        return retry(question, asked);
    end(asked, why);
}

void VaultSource::hold(const Dependency& question, Asked& asked) {
    if (task_.read_once) asked.held.set_unattended(true);
    task_.tokens->secrets().change(task_.owner, [&](client::TaskSecrets& secrets) {
        auto& held = *secrets.mutable_held();
        // A `once` template may share this response, and needs it after the others have dropped it.
        if (const auto stored = held.find(key_of(question));
            stored != held.end() && stored->second.unattended() && stored->second.text() == asked.held.text())
            asked.held.set_unattended(true);
        for (auto at = held.begin(); at != held.end();)
            at = is_over(at->second.lease(), unix_now()) ? held.erase(at) : std::next(at);
        held[key_of(question)] = asked.held;
    });
    if (task_.read_once) task_.tokens->renew_unattended(task_.owner);
}

void VaultSource::end(Asked& asked, Result<DependencyData> answer) {
    const auto done = std::exchange(asked.done, nullptr);
    if (done) done(++asked.index, std::move(answer));
}

}  // namespace drover::agent
