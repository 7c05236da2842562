// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/vault_source.h"

#include "agent/integrations/common/lease.h"
#include "agent/integrations/vault/lifetime.h"
#include "agent/integrations/vault/options.h"
#include "base/clock.h"
#include "base/strings.h"
#include "http/url.h"
#include "model/json/json.h"
#include "proto/vault/api.pb.h"

namespace drover::agent {
namespace {

using templates::Dependency;
using templates::DependencyData;

constexpr int kNotFound = 404;
constexpr int64_t kMissingPollNs = 5 * kSecond;

// Returns the dependency's key in the SecretStore.
std::string key_of(const Dependency& question) {
    return fmt::format("{} {} {}", static_cast<int>(question.kind), question.name,
                       join(question.parameters, "\n"));
}

bool writes(const Dependency& question) {
    return question.kind == Dependency::Kind::VaultCertificate || !question.parameters.empty();
}

}  // namespace

IntegrationClient::Request vault_request(const Dependency& question, const std::string& mount, bool kv_v2) {
    const auto mark = question.name.find('?');
    auto path = vault_path(question.name.substr(0, mark));
    const auto query = mark == std::string::npos ? "" : question.name.substr(mark);
    const bool lists = question.kind == Dependency::Kind::VaultSecrets;
    const std::string part = lists ? "metadata/" : "data/";
    const bool names_endpoint =
        !lists && (path.starts_with(mount + "metadata/") || path.starts_with(mount + "subkeys/"));
    if (kv_v2 && !names_endpoint && !starts_with(path + "/", mount + part))
        path = mount + part + (path.size() > mount.size() ? path.substr(mount.size()) : "");
    IntegrationClient::Request request{.path = "/v1/" + http::escape_path(path) + query};
    if (lists) request.path += query.empty() ? "?list=true" : "&list=true";
    if (!writes(question)) return request;
    request.method = "PUT";
    vault::Pairs pairs;
    for (const auto& pair : question.parameters) {
        if (pair.empty()) continue;
        const auto equals = pair.find('=');
        (*pairs.mutable_all())[pair.substr(0, equals)] = pair.substr(equals + 1);
    }
    request.body = pairs.all().empty() ? "{}" : model::json::encode(pairs);
    if (kv_v2 && !names_endpoint) request.body = fmt::format("{{\"data\":{}}}", request.body);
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

void VaultSource::fetch(const Dependency& question, uint64_t index, Done done) {
    auto& entry = entries_.try_emplace(question, strand_).first->second;
    entry.done = std::move(done);
    if (index > 0) return wait(question);
    const auto secrets = task_.tokens->secrets().of(task_.owner);
    const auto held = secrets.held().find(key_of(question));
    if (held == secrets.held().end() || is_over(held->second.lease(), unix_now()) ||
        (task_.read_once && held->second.polled()))
        return read(question, entry);
    entry.held = held->second;
    entry.due_at = refresh_at(entry.held);
    run_on(strand_, [weak = weak_from_this(), question, serial = entry.serial = ++serials_] {
        const auto self = weak.lock();
        const auto found = self ? self->entries_.find(question) : decltype(self->entries_.end()){};
        if (self && found != self->entries_.end() && found->second.serial == serial)
            self->end(found->second,
                      DependencyData{DependencyData::State::Present, found->second.held.text()});
    });
}

template <class T>
std::function<void(Result<T>)> VaultSource::guarded(const Dependency& question,
                                                    void (VaultSource::*then)(const Dependency&, Entry&,
                                                                              const Result<T>&)) {
    return [weak = weak_from_this(), question, then,
            serial = entries_.at(question).serial = ++serials_](const Result<T>& result) {
        const auto self = weak.lock();
        if (!self) return;
        const auto found = self->entries_.find(question);
        if (found != self->entries_.end() && found->second.serial == serial)
            (self.get()->*then)(question, found->second, result);
    };
}

void VaultSource::call(const Dependency& question, IntegrationClient::Request request, Then then) {
    const auto token = task_.tokens->find(task_.owner, Tokens::kVault);
    if (token) {
        request.token = token->secret();
        request.headers = VaultClient::namespace_header(token->space());
    }
    auto done = guarded(question, then);
    if (token) return task_.vault->call(strand_, std::move(request), std::move(done));
    run_on(strand_, [done = std::move(done)] {
        done(Error(Code::Unavailable, "the task has no Vault token", Retry::Yes));
    });
}

// ---- renewal and polling

void VaultSource::wait(const Dependency& question) {
    auto& entry = entries_.at(question);
    entry.timer.expires_after(std::chrono::nanoseconds(std::max<int64_t>(entry.due_at - unix_now(), 0)));
    entry.timer.async_wait([weak = weak_from_this(), question,
                            serial = entry.serial = ++serials_](const boost::system::error_code& aborted) {
        const auto self = weak.lock();
        if (aborted || !self) return;
        const auto found = self->entries_.find(question);
        if (found != self->entries_.end() && found->second.serial == serial)
            self->refresh(question, found->second);
    });
}

void VaultSource::refresh(const Dependency& question, Entry& entry) {
    const auto token = task_.tokens->find(task_.owner, Tokens::kVault);
    if (!token || !entry.held.lease().renewable()) return read(question, entry);
    task_.vault->renew_secret(strand_, *token, entry.held, guarded(question, &VaultSource::renewed));
}

void VaultSource::renewed(const Dependency& question, Entry& entry, const Result<client::Lease>& lease) {
    if (!lease && !is_revoked(lease.error().code())) return retry(question, entry);
    if (!lease || is_near_max_ttl(*lease, entry.held.first_length())) return read(question, entry);
    *entry.held.mutable_lease() = *lease;
    entry.due_at = refresh_at(entry.held);
    entry.backoff.reset();
    hold(question, entry);
    wait(question);
}

void VaultSource::retry(const Dependency& question, Entry& entry) {
    entry.due_at = unix_now() + entry.backoff.next(end_of(entry.held.lease()) - unix_now());
    wait(question);
}

// ---- reading

void VaultSource::read(const Dependency& question, Entry& entry) {
    if (question.kind == Dependency::Kind::VaultCertificate)
        entry.mount = Mount{"", false};  // skip the mount lookup: certificates never come from a KV engine
    if (entry.mount)
        return call(question, vault_request(question, entry.mount->path, entry.mount->kv_v2),
                    &VaultSource::found);
    const auto path = vault_path(question.name.substr(0, question.name.find('?')));
    call(question, {.path = "/v1/sys/internal/ui/mounts/" + http::escape_path(path)},
         &VaultSource::found_mount);
}

void VaultSource::found_mount(const Dependency& question, Entry& entry,
                              const Result<http::Response>& answer) {
    // A token may read a public path, such as pki/cert/ca, without any access to its mount.
    if (!answer && answer.error().code() != Code::PermissionDenied)
        return read_failed(question, entry, answer.error());
    vault::Mount mount;
    if (answer && !model::json::decode(answer->body, mount)) mount.Clear();
    const auto& data = mount.data();
    const auto version = data.options().find("version");
    entry.mount = Mount{data.path(), version != data.options().end() && version->second == "2",
                        data.type() == "kv" || data.type() == "generic" || data.type() == "cubbyhole"};
    read(question, entry);
}

void VaultSource::found(const Dependency& question, Entry& entry, const Result<http::Response>& answer) {
    // Look up an unknown mount again, since it may be created or become visible later.
    if ((!answer || answer->status == kNotFound) && entry.mount->path.empty()) entry.mount.reset();
    if (!answer) return read_failed(question, entry, answer.error());
    entry.backoff.reset();
    entry.held.Clear();
    if (answer->status == kNotFound) {
        entry.due_at = unix_now() + kMissingPollNs;
        return end(entry, DependencyData{DependencyData::State::Absent});
    }
    auto lifetime = vault_lifetime({.body = answer->body,
                                    .write = writes(question),
                                    .key_value = entry.mount->key_value,
                                    .received_at = unix_now()},
                                   task_.poll_interval_ns);
    entry.held = std::move(lifetime.secret);
    entry.due_at = refresh_at(entry.held);
    if (!lifetime.repeatable) hold(question, entry);
    end(entry, DependencyData{DependencyData::State::Present, answer->body});
}

// Handles a failed read. While the previous secret's lease is valid, retries without reporting the error.
void VaultSource::read_failed(const Dependency& question, Entry& entry, const Error& why) {
    const auto& held = entry.held;
    if (held.has_lease() && !held.polled() && !is_over(held.lease(), unix_now()))
        return retry(question, entry);
    end(entry, why);
}

void VaultSource::hold(const Dependency& question, Entry& entry) {
    if (task_.read_once) entry.held.set_unattended(true);
    task_.tokens->secrets().change(task_.owner, [&](client::TaskSecrets& secrets) {
        auto& held = *secrets.mutable_held();
        // Preserve the `unattended` flag, which makes LeaseRenewer renew the secret. A `once` template may
        // share this secret, and needs it even after other templates stop watching it.
        if (const auto stored = held.find(key_of(question));
            stored != held.end() && stored->second.unattended() && stored->second.text() == entry.held.text())
            entry.held.set_unattended(true);
        for (auto at = held.begin(); at != held.end();)
            at = is_over(at->second.lease(), unix_now()) ? held.erase(at) : std::next(at);
        held[key_of(question)] = entry.held;
    });
    if (task_.read_once) task_.tokens->renew_unattended(task_.owner);
}

void VaultSource::end(Entry& entry, Result<DependencyData> answer) {
    const auto done = std::exchange(entry.done, nullptr);
    if (done) done(++entry.index, std::move(answer));
}

}  // namespace drover::agent
