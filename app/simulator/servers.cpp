// SPDX-License-Identifier: Apache-2.0
#include "simulator/servers.h"

#include "base/files.h"
#include "model/feature_level.h"
#include "server-lite/backup/run_numbers.h"
#include "server-lite/backup/save_restore.h"
#include "server-lite/core.h"
#include "server-lite/leader/leader.h"
#include "server-lite/log/raft_io/raft_log.h"
#include "server-lite/rpc/rpc_router.h"
#include "server-lite/runtime/skewed_runtime.h"
#include "server-lite/state/restore.h"

namespace drover::server::sim {
namespace {

// Twenty times the real tick, so that simulated days run faster. Elections then take 10 to 20 s.
constexpr int64_t kSimulatedRaftTick = kSecond;
constexpr uint64_t kOneMessageLostOf = 200;

std::string simulated_address(size_t which) {
    return fmt::format("server-{}.invalid:4647", which);
}

class ObservedStateMachine final : public raft::StateMachine {
 public:
    ObservedStateMachine(raft::StateMachine& inner, size_t server, Servers::OnApply on_apply)
        : inner_(inner), server_(server), on_apply_(std::move(on_apply)) {}

    std::vector<Status> apply(std::span<const raft::Entry> entries) override {
        if (on_apply_)
            for (const auto& entry : entries) on_apply_(server_, entry);
        return inner_.apply(entries);
    }
    std::function<Status(const raft::RecordSink&)> capture() override { return inner_.capture(); }
    Status restore(const raft::RecordSource& source) override { return inner_.restore(source); }

 private:
    raft::StateMachine& inner_;
    const size_t server_;
    const Servers::OnApply on_apply_;
};

}  // namespace

// A Raft transport that reorders and drops messages.
class Servers::Transport final : public raft::Network {
 public:
    explicit Transport(Servers& all) : all_(all) {}
    void start(std::string own_address, Receive receive) override {
        address_ = std::move(own_address);
        receive_ = std::move(receive);
    }
    void send(const std::string& address, raft::Message message) override;
    void stop() override { receive_ = nullptr; }

    bool partitioned = false;

 private:
    Servers& all_;
    std::string address_;
    Receive receive_;
};

struct Servers::Instance {
    explicit Instance(Servers& all) : runtime(all.world_), transport(all) {}
    bool leads() const { return core && core->leader(); }
    bool reachable() const { return core && !killed && !transport.partitioned; }

    SkewedRuntime runtime;
    Transport transport;
    Disk disk = Disk::Healthy;
    bool killed = false, refusing = false;
    std::unique_ptr<raft::StateMachine> machine;
    std::unique_ptr<Core> core;  // null while the server is down
    RpcRouter* router = nullptr;
};

void Servers::Transport::send(const std::string& address, raft::Message message) {
    if (partitioned || !receive_ || all_.world_.random() % kOneMessageLostOf == 0) return;
    for (const auto& one : all_.servers_)
        if (one->transport.address_ == address)
            all_.world_.after(all_.latency(), [&to = one->transport, from = address_, message]() mutable {
                if (!to.partitioned && to.receive_) to.receive_(std::move(from), std::move(message));
            });
}

// Carries the RPCs of one server to another.
class Servers::PeerChannel final : public ports::ClusterPort {
 public:
    PeerChannel(Servers& all, size_t from, const std::string& address) : all_(all), from_(from) {
        while (to_ < all.size() && simulated_address(to_) != address) ++to_;
        DROVER_ASSERT(to_ < all.size());
    }

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override {
        const Done finish = [pending = std::make_shared<Done>(std::move(done))](auto result) {
            if (*pending) std::exchange(*pending, nullptr)(std::move(result));
        };
        cancel->on_cancel([finish] { finish(Error(Code::Cancelled, "cancelled")); });
        auto& world = all_.world_;
        world.after(30 * kSecond, [finish] { finish(Error(Code::DeadlineExceeded, "no response")); });

        const Instance *from = all_.servers_[from_].get(), *to = all_.servers_[to_].get();
        if (to->refusing) return finish(Error(Code::Unavailable, "refused"));
        const auto connected = [from, to] { return from->reachable() && to->reachable(); };
        const Done respond = [&world, connected, finish, latency = all_.latency()](auto result) {
            const auto kept = std::make_shared<decltype(result)>(std::move(result));
            if (connected()) world.after(latency, [finish, kept] { finish(std::move(*kept)); });
        };
        const bool observed = all_.on_worker_rpc && method.service()->name() == "Scheduling";
        const int64_t delay = observed ? all_.on_worker_rpc(from_, *request) : 0;
        world.after(all_.latency() + delay, [connected, to, &method, request, respond] {
            if (connected()) to->router->call(method, request, RpcRouter::kHopsMax, respond, nullptr);
        });
    }

 private:
    Servers& all_;
    const size_t from_;
    size_t to_ = 0;
};

Servers::Servers(SimulatedRuntime& world, ServerOptions options)
    : world_(world), options_(std::move(options)) {}

Servers::~Servers() {
    for (size_t i = 0; i < size(); ++i) kill(i);
}

Result<std::unique_ptr<Servers>> Servers::start(SimulatedRuntime& world, ServerOptions options, size_t count,
                                                OnApply on_apply) {
    std::unique_ptr<Servers> all(new Servers(world, std::move(options)));
    all->on_apply_ = std::move(on_apply);
    for (size_t i = 0; i < count; ++i) all->servers_.push_back(std::make_unique<Instance>(*all));
    std::vector<raft::Peer> peers;
    for (size_t i = 0; i < count; ++i) {
        DROVER_CHECK(all->revive(i));
        peers.push_back({all->servers_[i]->core->log->standing().id, simulated_address(i), true});
    }
    if (count > 1)
        for (const auto& one : all->servers_) one->core->log->bootstrap(peers, [](const auto&) {});
    for (int i = 0; i < 600 && !all->state(); ++i) world.run_for(kSecond);
    if (!all->state()) return Error(Code::Unavailable, "the simulated servers have not elected a leader");
    // The leader learns its peers' feature levels partly from gossip, which is not simulated.
    const auto upgraded = [&] {
        const auto current = all->state();
        return current && current->features != nullptr;
    };
    cmd::Command upgrade;
    upgrade.mutable_feature_level()->set_level(model::kFeatureLevel);
    for (int i = 0; i < 600 && count > 1 && !upgraded(); ++i) {
        for (const auto& one : all->servers_)
            if (one->leads()) one->core->term()->propose_quietly(upgrade, "raise the feature level");
        world.run_for(kSecond);
    }
    return all;
}

Status Servers::revive(size_t which) {
    auto& one = *servers_[which];
    if (one.core) return {};
    auto options = options_;
    if (!options.data_dir.empty()) options.data_dir = join_path(options.data_dir, std::to_string(which));
    raft::RaftLogOptions log_options{
        .dir = options.data_dir.empty() ? "" : join_path(options.data_dir, "server"),
        .snapshot_threshold = options.snapshot_threshold,
        .trailing_entries = options.snapshot_threshold / 4,
        .bootstraps = size() == 1,
        .tick_ns = kSimulatedRaftTick};
    if (size() > 1) log_options.before_write = [this, &one] { return simulate_write(one); };
    one.killed = false;
    options.runtime = &one.runtime;
    options.connect = [this, which](const std::string& address) {
        return std::make_shared<PeerChannel>(*this, which, address);
    };
    auto core = std::make_unique<Core>(std::move(options));
    core->replica.set_bound_address(simulated_address(which));
    one.machine = std::make_unique<ObservedStateMachine>(core->fsm, which, on_apply_);
    DROVER_TRY(auto log, raft::RaftLog::open(log_options, world_, &one.transport, *one.machine));
    DROVER_CHECK(core->start(std::move(log)));
    one.router = &core->start_rpc([](const std::string& region) -> Result<std::vector<std::string>> {
        return make_error(Code::NotFound, "region {:?} is not simulated", region);
    });
    one.core = std::move(core);
    return {};
}

// Stops the network first, so that peers see a crash rather than a clean shutdown.
void Servers::kill(size_t which) {
    auto& one = *servers_[which];
    if (!one.core) return;
    one.killed = true;
    one.transport.stop();
    one.core->stop();
    one.core.reset();
}

void Servers::set_partitioned(size_t which, bool partitioned) {
    servers_[which]->transport.partitioned = partitioned;
}

void Servers::set_disk(size_t which, Disk disk) {
    servers_[which]->disk = disk;
}

void Servers::set_clock(size_t which, int64_t ahead_ns) {
    servers_[which]->runtime.set_offset(ahead_ns);
}

void Servers::set_refusing(size_t which, bool refusing) {
    servers_[which]->refusing = refusing;
}

void Servers::set_workers(size_t which, int count, const std::vector<std::string>& types) {
    cluster::WorkerConfig config;
    config.set_num_schedulers(count);
    for (const auto& type : types) config.add_enabled_schedulers(type);
    const auto& core = servers_[which]->core;
    const Status configured = core ? core->workers.configure(config) : Status();
    DROVER_ASSERT(configured.has_value());
}

Status Servers::restore(State saved, int64_t age_ns) {
    const auto current = state();
    if (!current) return no_leader_error();
    saved.last_run_number = last_run_number_to_restore(*current, saved, age_ns);
    std::vector<std::string> records;
    DROVER_CHECK(write_state(saved, [&](std::string_view record) -> Status {
        records.emplace_back(record);
        return {};
    }));
    Runtime& runtime = world_;
    const auto id = runtime.new_uuid();
    for (const auto step : {cmd::Restore::BEGIN, cmd::Restore::RECORDS, cmd::Restore::END}) {
        const auto leader = std::ranges::find_if(servers_, [](const auto& one) { return one->leads(); });
        if (leader == servers_.end()) return no_leader_error();
        auto& replica = (*leader)->core->replica;
        cmd::Command command;
        auto& part = *command.mutable_restore();
        part.set_id(id);
        part.set_step(step);
        if (step == cmd::Restore::RECORDS) part.mutable_records()->Assign(records.begin(), records.end());
        if (step == cmd::Restore::END) {
            part.set_before(records.size());
            part.set_min_index(restore_min_index(replica.runtime.unix_now()));
        }
        std::optional<Status> applied;
        replica.propose(std::move(command), [&applied](const Result<uint64_t>& index) {
            applied = index ? Status() : Status(index.error());
        });
        while (!applied) world_.run_for(10 * kMillisecond);
        if (!*applied) return *applied;
    }
    return {};
}

bool Servers::leads(size_t which) const {
    return servers_[which]->leads();
}

// Simulates the latency and faults of a disk write. Runs on the thread that writes this server's Raft log,
// while the rest of the simulation is paused.
Status Servers::simulate_write(Instance& one) {
    std::mutex mutex;
    std::condition_variable never;
    std::unique_lock lock(mutex);
    world_.wait(
        never, lock, [&] { return one.killed; }, latency());
    world_.wait(
        never, lock, [&] { return one.killed || one.disk != Disk::Hanging; }, Runtime::kNoLimit);
    if (one.killed) return Error(Code::Cancelled, "the server was killed while it wrote");
    return one.disk == Disk::Full ? Error(Code::ResourceExhausted, "the simulated disk is full") : Status();
}

std::vector<raft::Standing> Servers::standings() const {
    std::vector<raft::Standing> out;
    for (const auto& one : servers_)
        if (one->core) out.push_back(one->core->log->standing());
    return out;
}

StatePtr Servers::state() const {
    const auto* store = leader_store();
    return store ? store->snapshot() : nullptr;
}

const StateStore* Servers::leader_store() const {
    const Core* newest = nullptr;
    for (const auto& one : servers_)
        if (one->leads() && (!newest || one->core->log->standing().term > newest->log->standing().term))
            newest = one->core.get();
    return newest ? &newest->store : nullptr;
}

int64_t Servers::latency() {
    return static_cast<int64_t>(1 + world_.random() % 5) * kMillisecond;
}

void Servers::call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
                   Done done, std::shared_ptr<ports::CancelToken> cancel) {
    // The jitter lets responses overtake one another.
    const int64_t return_latency = latency() + static_cast<int64_t>(world_.random() % kMillisecond);
    const Done back = [this, return_latency,
                       done = std::move(done)](Result<std::unique_ptr<Message>> result) {
        const auto kept = std::make_shared<decltype(result)>(std::move(result));
        world_.after(return_latency, [done, kept] { done(std::move(*kept)); });
    };
    world_.after(latency(), [this, &method, request = std::move(request), back, cancel = std::move(cancel)] {
        const size_t first = world_.random() % size();
        for (size_t i = 0; i < size(); ++i)
            if (const auto& one = *servers_[(first + i) % size()]; one.leads() && !one.refusing)
                return one.router->call(method, request, RpcRouter::kHopsMax, back,
                                        cancel);  // kHopsMax prevents forwarding
        back(no_leader_error());
    });
}

}  // namespace drover::server::sim
