// SPDX-License-Identifier: Apache-2.0
#include "agent/link/remote_cluster.h"

#include <random>
#include <set>

#include "base/clock.h"
#include "base/error_reason.h"
#include "base/host_port.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "proto/cluster/cluster.pb.h"
#include "rpc/server_channel.h"

namespace drover::agent {
namespace {

using ports::ServerChannel;

constexpr int64_t kChoiceNs = 5 * kMinute;  // and up to twice that
constexpr int64_t kTunnelConnectionIdleNs = kMinute;

Status check_address(const std::string& address) {
    DROVER_TRY(const auto parsed, parse_host_port(address).context("server address"));
    if (parsed.port == 0)
        return make_error(Code::InvalidArgument, "server address \"{}\": expected host:port", address);
    return {};
}

// Tunnels.Listen is excluded, so that an idle node has only one connection.
bool is_tunnel_traffic(const google::protobuf::MethodDescriptor& method) {
    return method.service()->name() == "Tunnels" && method.name() != "Listen";
}

}  // namespace

struct RemoteCluster::Impl : std::enable_shared_from_this<RemoteCluster::Impl> {
    // One call of the port: tried at each server in turn.
    struct Call {
        const google::protobuf::MethodDescriptor* method = nullptr;
        std::shared_ptr<const Message> request;
        Done done;
        std::vector<std::string> tried;
        std::vector<std::string> messages;  // why they failed, without duplicates
        std::vector<ErrorReason> causes;
        std::shared_ptr<ports::CancelToken> attempt;  // of the present try
        bool cancelled = false;
    };

    // The caller holds the mutex.
    void choose() {
        // Choose from the first part of the list that has entries.
        const size_t preferred = told.empty() ? configured.size() : told.size();
        const size_t count = preferred == 0 ? list.size() : std::min(preferred, list.size());
        if (count == 0) return;
        current = std::uniform_int_distribution<size_t>(0, count - 1)(random);
        chosen_until = mono_now() + kChoiceNs + std::uniform_int_distribution<int64_t>(0, kChoiceNs)(random);
    }

    // Replaces one part of the list, and keeps the chosen server if it is still listed. Requires the mutex.
    void replace(std::vector<std::string>& part, std::vector<std::string> servers) {
        std::erase_if(servers, [](const std::string& address) { return !check_address(address); });
        if (servers.empty() || servers == part) return;
        const std::string chosen = list.empty() ? "" : list[current];
        part = std::move(servers);
        list.clear();
        for (const auto* addresses : {&told, &configured, &discovered})
            for (const auto& address : *addresses)
                if (!std::ranges::contains(list, address)) list.push_back(address);
        switch_to(chosen);
        for (auto* by_address : {&channels, &tunnel_channels})
            std::erase_if(*by_address,
                          [this](const auto& entry) { return !std::ranges::contains(list, entry.first); });
    }

    void switch_to(const std::string& address) {
        const auto found = std::find(list.begin(), list.end(), address);
        if (found == list.end()) return choose();
        current = static_cast<size_t>(found - list.begin());
    }

    // The next server this call has not tried, beginning with the chosen one.
    std::shared_ptr<ServerChannel> pick(const Call& call) {
        const int64_t now = mono_now();
        if (now > chosen_until) choose();
        const bool for_tunnel = is_tunnel_traffic(*call.method);
        if (for_tunnel) tunnel_used_at = now;
        if (now - tunnel_used_at > kTunnelConnectionIdleNs) tunnel_channels.clear();
        const auto sharing = for_tunnel ? ServerChannel::Sharing::Never : ServerChannel::Sharing::Allowed;
        for (size_t i = 0; i < list.size(); ++i) {
            const auto& address = list[(current + i) % list.size()];
            if (std::ranges::contains(call.tried, address)) continue;
            auto& channel = (for_tunnel ? tunnel_channels : channels)[address];
            if (!channel) channel = std::make_shared<ServerChannel>(address, tls, region, sharing);
            return channel;
        }
        return nullptr;
    }

    // `last`: what the server before this one said.
    void attempt(const std::shared_ptr<Call>& call, const Error& last) {
        std::shared_ptr<ServerChannel> server;
        std::shared_ptr<ports::CancelToken> cancel;
        std::string presented;
        bool stopping = false;
        {
            std::lock_guard lock(mutex);
            stopping = closed || call->cancelled;
            if (!stopping) server = pick(*call);
            presented = lineage;
            if (server) {
                call->tried.push_back(server->address());
                cancel = call->attempt = std::make_shared<ports::CancelToken>();
                open.insert(call);
            }
        }
        if (stopping) return call->done(make_error(Code::Cancelled, "call was cancelled"));
        if (!server && (reason_of(last) == ErrorReason::NoLeader || last.code() == Code::FailedPrecondition))
            return call->done(last);
        if (!server && call->tried.empty())
            return call->done(
                Error(Code::Unavailable, "no servers are known yet; see client.servers and server_join"));
        if (!server) {
            std::sort(call->tried.begin(), call->tried.end());
            return call->done(with_reason(make_error(Code::Unavailable, "no server reachable (tried {}): {}",
                                                     join(call->tried, ", "), join(call->messages, "; ")),
                                          ErrorReason::NoServerReachable, call->causes));
        }
        server->call(
            *call->method, call->request, 0,
            [self = shared_from_this(), call,
             address = server->address()](Result<std::unique_ptr<Message>> result) {
                self->finished(call, address, std::move(result));
            },
            cancel, presented);
    }

    // Requires the mutex. If saving fails, the next heartbeat tries again.
    void note_lineage(const Message& response) {
        const auto* beat = dynamic_cast<const cluster::NodeHeartbeatResponse*>(&response);
        if (beat == nullptr || !save_lineage || beat->log_lineage().empty()) return;
        if (std::exchange(lineage, beat->log_lineage()) != beat->log_lineage() || !lineage_saved)
            lineage_saved = save_lineage(lineage).has_value();
    }

    void finished(const std::shared_ptr<Call>& call, const std::string& address,
                  Result<std::unique_ptr<Message>> result) {
        const Code code = result ? Code::Ok : result.error().code();
        bool stopping = false, failed = false;
        {
            std::lock_guard lock(mutex);
            open.erase(call);
            if (result) note_lineage(**result);
            stopping = closed || call->cancelled;
            // Cancelled by the server: it shuts down. One that refuses the node is of another cluster or
            // region: it has got the address of one that has moved.
            failed = code == Code::Unavailable || code == Code::DeadlineExceeded ||
                     (code == Code::Cancelled && !stopping) ||
                     (code == Code::FailedPrecondition && call->method->name() == "Register" &&
                      call->method->service()->name() == "Node");
            const auto found = std::find(list.begin(), list.end(), address);
            const auto at = static_cast<size_t>(found - list.begin());
            // A failure of the tunnels' connection must not move the heartbeats.
            const bool may_switch = found != list.end() && !is_tunnel_traffic(*call->method);
            // A late response to a blocking query must not lead back to a server that was left since.
            if (may_switch && !failed && call->tried.size() > 1) current = at;
            if (may_switch && failed && current == at) current = (at + 1) % list.size();
        }
        if (result) return call->done(std::move(result));
        if (stopping) return call->done(make_error(Code::Cancelled, "call was cancelled"));
        if (!std::ranges::contains(call->messages, result.error().message()))
            call->messages.push_back(result.error().message());
        call->causes.push_back(reason_of(result.error()));
        if (failed) return attempt(call, result.error());
        call->done(std::move(result));
    }

    void cancel(const std::shared_ptr<Call>& call) {
        std::shared_ptr<ports::CancelToken> token;
        {
            std::lock_guard lock(mutex);
            call->cancelled = true;
            token = call->attempt;
        }
        if (token) token->cancel();
    }

    void close() {
        std::set<std::shared_ptr<Call>> left;
        {
            std::lock_guard lock(mutex);
            closed = true;
            left = open;
        }
        for (const auto& call : left) cancel(call);
    }

    Impl(std::shared_ptr<const ports::ClusterTls> t, std::string r)
        : tls(std::move(t)), region(std::move(r)) {}

    const std::shared_ptr<const ports::ClusterTls> tls;
    const std::string region;
    mutable std::mutex mutex;
    std::vector<std::string> configured;
    std::vector<std::string> told;  // by servers
    std::vector<std::string> discovered;
    std::vector<std::string> list;  // told, configured and discovered, without duplicates
    size_t current = 0;
    int64_t chosen_until = 0;
    std::minstd_rand random{std::random_device{}()};
    std::map<std::string, std::shared_ptr<ServerChannel>> channels, tunnel_channels;
    int64_t tunnel_used_at = 0;
    std::set<std::shared_ptr<Call>> open;
    bool closed = false;
    std::string lineage;
    std::function<Status(const std::string&)> save_lineage;
    bool lineage_saved = true;
};

Result<std::unique_ptr<RemoteCluster>> RemoteCluster::create(std::vector<std::string> servers,
                                                             std::shared_ptr<const ports::ClusterTls> tls,
                                                             std::string region) {
    for (const auto& address : servers) DROVER_CHECK(check_address(address));
    auto impl = std::make_shared<Impl>(std::move(tls), std::move(region));
    impl->list = servers;
    impl->configured = std::move(servers);
    return std::unique_ptr<RemoteCluster>(new RemoteCluster(std::move(impl)));
}

RemoteCluster::RemoteCluster(std::shared_ptr<Impl> impl) : impl_(std::move(impl)) {}
RemoteCluster::~RemoteCluster() {
    impl_->close();
}

void RemoteCluster::call(const google::protobuf::MethodDescriptor& method,
                         std::shared_ptr<const Message> request, Done done,
                         std::shared_ptr<ports::CancelToken> cancel) {
    auto call = std::make_shared<Impl::Call>();
    call->method = &method;
    call->request = ports::with_request_id(std::move(request), new_uuid);
    call->done = std::move(done);
    if (cancel) {
        cancel->on_cancel([weak_impl = std::weak_ptr(impl_), weak_call = std::weak_ptr(call)] {
            const auto impl = weak_impl.lock();
            const auto open = weak_call.lock();
            if (impl && open) impl->cancel(open);
        });
    }
    impl_->attempt(call, Error());
}

void RemoteCluster::set_servers(std::vector<std::string> servers) {
    const std::lock_guard lock(impl_->mutex);
    impl_->replace(impl_->told, std::move(servers));
}

void RemoteCluster::track_lineage(std::string lineage, std::function<Status(const std::string&)> save) {
    std::vector<std::shared_ptr<ports::CancelToken>> stale;  // blocking queries would stay there for minutes
    {
        const std::lock_guard lock(impl_->mutex);
        for (const auto& call : impl_->open)
            if (lineage != impl_->lineage && !std::ranges::contains(impl_->told, call->tried.back()))
                stale.push_back(call->attempt);
        impl_->lineage = std::move(lineage);
        impl_->save_lineage = std::move(save);
    }
    for (const auto& attempt : stale) attempt->cancel();  // the call goes on to the next server
}

void RemoteCluster::set_discovered(std::vector<std::string> servers) {
    const std::lock_guard lock(impl_->mutex);
    impl_->replace(impl_->discovered, std::move(servers));
}

void RemoteCluster::set_configured(std::vector<std::string> servers) {
    const std::lock_guard lock(impl_->mutex);
    impl_->replace(impl_->configured, std::move(servers));
    if (!impl_->configured.empty()) impl_->switch_to(impl_->configured.front());
}

std::vector<std::string> RemoteCluster::servers() const {
    std::lock_guard lock(impl_->mutex);
    return impl_->list;
}

}  // namespace drover::agent
