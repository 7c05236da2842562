// SPDX-License-Identifier: Apache-2.0
#include "tests/sim/generated/cluster.h"

#include "model/feature_level.h"
#include "model/node_instance.h"
#include "proto/cluster/namespaces.pb.h"
#include "proto/cluster/queue.pb.h"
#include "proto/cluster/volumes.pb.h"
#include "server-lite/testing/testing.h"
#include "simulator/machine.h"

namespace drover::server::sim::generated {

Cluster::Cluster(const Step& settings, Coverage& coverage, bool trace)
    : world(static_cast<uint64_t>(settings.number("seed"))), ledger(world, coverage, trace) {
    const auto count = static_cast<size_t>(settings.number("servers", 1));
    auto options = testing::options(count > 1 ? dir.path : "", [&](auto& config) {
        config.mutable_acl()->set_enabled(settings.has("people"));
        auto& server = *config.mutable_server();
        server.set_batch_eval_gc_threshold(kMinute);
        server.set_eval_gc_threshold(kMinute);
        server.set_failover_heartbeat_ttl(kMinute);
        auto& preemption = *server.mutable_default_scheduler_config()->mutable_preemption_config();
        preemption.set_system_scheduler_enabled(true);
        preemption.set_service_scheduler_enabled(settings.has("preemption"));
        preemption.set_batch_scheduler_enabled(settings.has("preemption"));
        preemption.set_sysbatch_scheduler_enabled(settings.has("preemption"));
    });
    options.snapshot_threshold = 50;
    const auto on_apply = [this](size_t server, const raft::Entry&) { gpu_checks.before_apply(server); };
    servers = Servers::start(world, std::move(options), count, on_apply).value();
    if (settings.has("people")) add_people(*this);
    while (std::ssize(clients) < settings.number("nodes", 1)) add_client(settings);
    if (!settings.has("quota")) return;
    cluster::PutQuotaRequest quota;
    quota.mutable_quota()->set_name("team");
    auto& limit = *quota.mutable_quota()->add_limits();
    limit.set_region("global");
    limit.mutable_region_limit()->set_memory_mb(settings.number("quota"));
    cluster::PutNamespaceRequest ns;
    ns.mutable_namespace_()->set_name("default");
    ns.mutable_namespace_()->set_quota("team");
    EXPECT_TRUE(call("Quotas.Put", quota) && call("Namespaces.Put", ns));
}

Cluster::~Cluster() {
    gpu_checks.enable(false);
    for (auto& client : clients) client.kill_agent();
}

// Adds chip-0 to chip-3, of which a task needs connected ones, and their cores chip-0a and so on.
void Cluster::add_chip_ring(model::Node& node) {
    constexpr int kChips = 4;
    const auto add_group = [&](const char* name) {
        auto* group = node.mutable_node_resources()->add_devices();
        group->set_vendor("acme");
        group->set_type("npu");
        group->set_name(name);
        group->set_plugin("ring");
        group->set_device_class("accelerator");
        return group;
    };
    auto *chips = add_group("chip"), *cores = add_group("core");
    chips->mutable_valid_sets()->set_connected(true);
    for (int i = 0; i < kChips; ++i) {
        auto& chip = *chips->add_instances();
        chip.set_id(fmt::format("chip-{}", i));
        chip.set_healthy(true);
        (*chip.mutable_locality()->mutable_links())[fmt::format("chip-{}", (i + 1) % kChips)] = 1;
        for (const char* suffix : {"a", "b"}) {
            auto& core = *cores->add_instances();
            core.set_id(chip.id() + suffix);
            core.set_healthy(true);
            core.set_parent(chip.id());
        }
    }
}

void Cluster::add_client(const Step& settings) {
    auto node = simulated_node(world, fmt::format("n{}", clients.size()), 4, 1000, 2048);
    add_simulated_driver(node, "raw_exec");
    equip_node(node, clients.size(), settings);
    auto& memory = (*node.mutable_node_resources()->mutable_devices(0)->mutable_attributes())["memory"];
    memory.set_int_(16384);
    memory.set_unit("MiB");
    node.mutable_node_resources()->mutable_devices(0)->mutable_sharing()->set_memory_mb(memory.int_());
    if (settings.has("chips")) add_chip_ring(node);
    node.mutable_attributes()->insert({{"drover.feature_level", std::to_string(model::kFeatureLevel)},
                                       {model::kNodeInstanceAttribute, node.name()},
                                       {"os.signals", "SIGUSR1"},
                                       {"plugins.host_volume.mkdir.version", "1"}});
    cluster::VolumeWriteRequest request;
    auto& volume = *request.mutable_volume();
    volume.set_name("data");
    volume.set_node_id(node.id());
    volume.set_host_path("/data");
    auto& capability = *volume.add_requested_capabilities();
    capability.set_access_mode("single-node-single-writer");
    capability.set_attachment_mode("file-system");
    clients.emplace_back(world, *servers, ledger, node, 50 * kMillisecond + settings.number("late") * kSecond)
        .boot();
    const auto is_ready = [&] { return state()->node(node.id()) && node_ready(*state()->node(node.id())); };
    for (int seconds = 0; seconds < 30 && !is_ready(); ++seconds) world.run_for(kSecond);
    EXPECT_TRUE(call("Volumes.Register", request));
    cluster::VolumeWorkRequest work;
    work.set_node_id(node.id());
    work.set_secret_id(node.secret_id());
    *work.add_done() = *state()->volumes.in(Volumes::ByNode, node.id()).at(0);
    EXPECT_TRUE(call("Volumes.Work", work));
    clients.back().volume_id = work.done(0).id();
    EXPECT_EQ(state()->volumes.get(work.done(0).id())->state(), "ready");
}

StatePtr Cluster::state() const {
    if (auto current = servers->state()) state_ = std::move(current);
    return state_;
}

bool Cluster::call(std::string_view method, const google::protobuf::Message& request) {
    const std::shared_ptr<google::protobuf::Message> copy(request.New());
    copy->CopyFrom(request);
    complete_request(*copy);
    const auto* descriptor =
        request.GetDescriptor()->file()->pool()->FindMethodByName(fmt::format("drover.cluster.{}", method));
    std::optional<Status> status;
    servers->call(
        *descriptor, copy, [&](auto response) { status = response ? Status() : Status(response.error()); },
        nullptr);
    for (world.run_until_idle(); !status;) world.run_for(kMillisecond);
    if (!*status) ledger.note("  refused: " + status->error().message());
    return status->has_value();
}

void Cluster::wait(int64_t seconds) {
    for (int64_t i = 0; i < 2 * seconds && ledger.violation().empty(); ++i) {
        world.run_for(kSecond / 2);
        observer.observe();
    }
}

std::string release_of(const model::Job& job) {
    return job.task_groups(0).tasks(0).env().at("RELEASE");
}

bool has_eval(const State& state, const model::Job& job, std::string_view status) {
    return std::ranges::any_of(state.job_evals(job.namespace_(), job.id()),
                               [&](const EvalPtr& eval) { return eval->status() == status; });
}

namespace {

void print_queue(Cluster& cluster) {
    cluster::QueueRequest request;
    complete_request(request);
    request.mutable_query()->set_namespace_("*");
    if (const auto listed = cluster.servers->call_sync<cluster::QueueResponse>("Queue.List", request))
        for (const auto& job : listed->queue().jobs()) fmt::print("queue: {}\n", job.ShortDebugString());
}

}  // namespace

Verdict run_scenario(const Scenario& scenario, Coverage& coverage, bool trace) {
    Cluster cluster(scenario.front(), coverage, trace);
    User user(cluster);
    for (size_t i = 1; i < scenario.size() && cluster.ledger.violation().empty(); ++i) {
        const auto& step = scenario[i];
        if (step.verb == "wait") {
            cluster.wait(step.number("s"));
            continue;
        }
        cluster.ledger.note(format_step(step));
        // An entry with a count of 0 shows that something is generated, but never takes effect.
        const int performed = user.perform(step) ? 1 : 0;
        coverage["operation " + step.verb] += performed;
        for (const auto& [name, value] : step.settings)
            if (step.verb == "run") coverage["setting " + name] += performed;
        cluster.observer.observe();
    }
    if (cluster.ledger.violation().empty()) check_convergence(cluster, user);
    if (trace && !cluster.ledger.violation().empty()) print_queue(cluster);
    return {cluster.ledger.violation(), cluster.ledger.digest()};
}

}  // namespace drover::server::sim::generated
