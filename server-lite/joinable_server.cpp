// SPDX-License-Identifier: Apache-2.0
#include "server-lite/joinable_server.h"

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>

#include "base/files.h"
#include "base/log.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/enrollment.pb.h"
#include "server-lite/membership/gossip_io/gossip.h"

namespace drover::server {
namespace {

Error server_restarting() {
    return {Code::Unavailable, "the server is restarting to join another cluster"};
}

// Renames the server directory to `server.discarded`, and creates a new one that holds only the gossip keys.
// The rename is atomic, so a crash cannot leave part of the old state in place.
Status set_state_aside(const std::string& data_dir) {
    if (data_dir.empty()) return {};
    std::error_code error;
    const std::string dir = std::filesystem::canonical(join_path(data_dir, "server"), error);
    if (error) return make_error(Code::Internal, "{}/server: {}", data_dir, error.message());
    const auto keys = read_file(join_path(dir, "gossip.keyring"));
    if (!keys && keys.error().code() != Code::NotFound) return keys.error();
    const auto aside = dir + ".discarded";
    DROVER_CHECK(remove_tree(aside));
    if (::rename(dir.c_str(), aside.c_str()) != 0) return Error::from_errno(fmt::format("rename {}", dir));
    DROVER_CHECK(make_dirs(dir, 0700));
    DROVER_CHECK(fsync_dir(join_path(dir, "..")));
    return keys ? write_file_durable(join_path(dir, "gossip.keyring"), *keys) : Status();
}

}  // namespace

Result<std::unique_ptr<JoinableServer>> JoinableServer::start(ServerOptions options) {
    std::unique_ptr<JoinableServer> self(new JoinableServer(std::move(options)));
    DROVER_TRY(self->server_, Server::start(self->options_));
    return self;
}

JoinableServer::Borrowed JoinableServer::borrow() {
    const std::lock_guard lock(mutex_);
    if (server_) ++borrowers_;
    return {server_.get(), Release{this}};
}

void JoinableServer::Release::operator()(Server* /*server*/) const {
    const std::lock_guard lock(owner->mutex_);
    if (--owner->borrowers_ == 0) owner->released_.notify_all();
}

void JoinableServer::call(const google::protobuf::MethodDescriptor& method,
                          std::shared_ptr<const Message> request, Done done,
                          std::shared_ptr<ports::CancelToken> cancel) {
    const auto server = borrow();
    if (!server) return done(server_restarting());
    server->port().call(method, std::move(request), std::move(done), std::move(cancel));
}

Status JoinableServer::health() {
    const auto server = borrow();
    return server ? server->health() : Status(server_restarting());
}

Result<int> JoinableServer::join_discovered(const std::vector<std::string>& addresses) {
    const auto server = borrow();
    if (!server) return server_restarting();
    if (!server->members()) return Error(Code::Unavailable, "gossip is not running on this server");
    return server->members()->join(addresses);
}

ClusterView JoinableServer::cluster_view() {
    const auto server = borrow();
    return server ? server->cluster_view() : ClusterView();
}

std::vector<std::string> JoinableServer::peer_addresses() {
    const auto server = borrow();
    return server ? server->peer_addresses() : std::vector<std::string>();
}

cluster::GossipKeySet JoinableServer::gossip_keyring() {
    const auto server = borrow();
    return server && server->gossip_pool() ? server->gossip_pool()->local_keyring() : cluster::GossipKeySet();
}

Status JoinableServer::adopt_gossip_keyring(const cluster::GossipKeySet& offered) {
    const auto server = borrow();
    return server && server->gossip_pool() ? server->gossip_pool()->adopt_keyring(offered) : Status();
}

ports::MembersPort* JoinableServer::members() {
    const std::lock_guard lock(admin_mutex_);
    return gossip() ? this : nullptr;
}

void JoinableServer::leave() {
    const std::lock_guard lock(admin_mutex_);
    if (server_) server_->leave();
}

void JoinableServer::stop() {
    const std::lock_guard lock(admin_mutex_);
    if (server_) server_->stop();
}

Result<ports::MembersPort*> JoinableServer::gossip() {
    if (server_ && server_->members()) return server_->members();
    return Error(Code::Unavailable, "gossip is not running on this server");
}

Status JoinableServer::force_leave(const std::string& name, bool prune) {
    const std::lock_guard lock(admin_mutex_);
    DROVER_TRY(auto* pool, gossip());
    return pool->force_leave(name, prune);
}

Result<ports::GossipKeys> JoinableServer::keyring(const std::string& action, const std::string& key) {
    const std::lock_guard lock(admin_mutex_);
    DROVER_TRY(auto* pool, gossip());
    return pool->keyring(action, key);
}

Result<int> JoinableServer::join(const std::vector<std::string>& addresses) {
    const std::lock_guard lock(admin_mutex_);
    DROVER_TRY(auto* pool, gossip());
    auto first = pool->join(addresses);
    if (first || first.error().code() != Code::AlreadyExists) return first;
    // Discard this server's cluster only if it is unused. That check requires a healthy server, because an
    // unhealthy one may have unapplied writes in its log.
    auto unused = server_->health();
    if (unused) unused = server_->check_unused();
    if (!unused)
        return make_error(Code::FailedPrecondition, "{}. This server keeps its cluster: {}",
                          first.error().message(), unused.error().message());

    auto joined = discard_and_join(addresses);
    if (joined) return joined;
    detach();
    if (const auto restarted = restart(options_.config->server().bootstrap_expect()); !restarted) {
        log::error("server", "cannot restart after a failed join", {{"error", restarted.error().message()}});
        if (options_.give_up) options_.give_up();
    }
    return joined;
}

Result<int> JoinableServer::discard_and_join(const std::vector<std::string>& addresses) {
    // Stop the server and check again that its cluster is unused, because a write may have arrived since
    // join() checked.
    auto unused = detach()->check_unused();
    DROVER_CHECK(std::move(unused).context("this server keeps its cluster"));
    DROVER_CHECK(set_state_aside(options_.data_dir));
    log::info("server", "discarded this server's unused cluster to join another one");
    DROVER_CHECK(restart(0));
    DROVER_TRY(auto* pool, gossip());
    return pool->join(addresses);
}

// Stops the current Server and returns it. New requests no longer reach it.
std::unique_ptr<Server> JoinableServer::detach() {
    std::unique_lock lock(mutex_);
    auto server = std::move(server_);
    released_.wait(lock, [this] { return borrowers_ == 0; });
    lock.unlock();
    if (server) server->stop();
    return server;
}

Status JoinableServer::restart(int64_t bootstrap_expect) {
    auto config = std::make_shared<agentconfig::AgentConfig>(*options_.config);
    config->mutable_server()->set_bootstrap_expect(bootstrap_expect);
    // Clear `start_join`, which applies when the agent starts but not when its server is restarted.
    config->mutable_server()->clear_start_join();
    config->mutable_server()->mutable_server_join()->clear_start_join();
    auto options = options_;
    options.config = std::move(config);
    DROVER_TRY(auto server, Server::start(std::move(options)));
    const std::lock_guard lock(mutex_);
    server_ = std::move(server);
    return {};
}

}  // namespace drover::server
