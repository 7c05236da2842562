// SPDX-License-Identifier: Apache-2.0
// Checks a task's network namespace and DNS settings, and the networks that a driver creates.
#include <sched.h>
#include <sys/mount.h>

#include <algorithm>
#include <sstream>
#include <thread>

#include "base/files.h"
#include "base/strings.h"
#include "plugin-sdk/testing/isolation_rules.h"
#include "plugin-sdk/testing/probe_run.h"
#include "plugin-sdk/wire/msgpack.h"

namespace drover::sdk::testing {
namespace {

constexpr char kCheckHostname[] = "drover-check";

// By the convention of container drivers, this key of a task's config overrides the group's network.
bool sets_network_mode(const TaskConfig& task) {
    const auto config = msgpack_decode(task.msgpack_driver_config);
    const Value* mode = config ? config->find("network_mode") : nullptr;
    return mode && mode->as_string() && !mode->as_string()->empty();
}

Status mount_network_namespace(const std::string& path) {
    Status status = write_file(path, "");
    if (!status) return status;
    std::thread([&] {
        if (::unshare(CLONE_NEWNET) != 0 ||
            ::mount("/proc/thread-self/ns/net", path.c_str(), nullptr, MS_BIND, nullptr) != 0)
            status = Error::from_errno("cannot create a network namespace");
    }).join();
    return status;
}

Verdict check_group_network(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!sample.joins_group_networks()) return skipped("the network mode \"group\" is not declared");
    return with_group_network(bench, sample, [&] {
        ProbeRun run(bench, sample);
        if (Verdict started = run.start(); started.outcome != Outcome::Pass) return started;
        if (run.seen().host_processes(run.seen().task).empty()) return no_local_process();
        const Verdict verdict = apply_rule(run.seen(), is_in_given_network);
        if (verdict.outcome == Outcome::Fail && sets_network_mode(sample.task))
            return skipped("the running task's network_mode overrides the group's network; remove it");
        return verdict;
    });
}

Verdict check_create_network(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!sample.capabilities.must_create_network) return skipped("must_create_network is not declared");
    return with_group_network(bench, sample, [&]() -> Verdict {
        DROVER_TRY(PluginProcess * plugin, bench.relaunch_after_kill());
        DROVER_TRY(
            const CreatedNetwork again,
            plugin->create_network(sample.task.alloc_id, kCheckHostname).context("a repeated CreateNetwork"));
        if (again.created || again.network.path != sample.task.network_isolation->path)
            return failed("a repeated CreateNetwork: expected the existing network, found a new one");
        return {};
    });
}

bool has_resolver_setting(const std::string& resolv_conf, std::string_view key, std::string_view value) {
    for (const std::string& line : split(resolv_conf, '\n')) {
        std::istringstream words(line);
        if (std::string word; words >> word && word == key)
            while (words >> word)
                if (word == value) return true;
    }
    return false;
}

Verdict check_dns(Bench& bench) {
    DROVER_TRY(SampleTask sample, SampleTask::create(bench));
    if (!has_own_root(sample.capabilities)) return skipped("tasks share the host's /etc/resolv.conf");
    const DnsConfig dns{
        .servers = {"192.0.2.53"}, .searches = {"drover-check.invalid"}, .options = {"ndots:7"}};
    sample.task.dns = dns;
    const auto run = [&]() -> Verdict {
        ProbeRun task(bench, sample, {{probe::kRead, "/etc/resolv.conf"}});
        if (Verdict started = task.start_unless_rejected(); started.outcome != Outcome::Pass) return started;
        const auto& report = task.seen().task.report;
        if (!report) return not_asked();
        const std::string text = report->value(probe::kRead, "/etc/resolv.conf").value_or("");
        for (const auto& [key, value] : StringMap{
                 {"nameserver", dns.servers[0]}, {"search", dns.searches[0]}, {"options", dns.options[0]}})
            if (!has_resolver_setting(text, key, value))
                return failed("/etc/resolv.conf: expected \"{} {}\", found {:?}", key, value,
                              text.substr(0, 200));
        return {};
    };
    // In a network of its own, a container engine may put a forwarding resolver into the file.
    return sample.joins_group_networks() ? with_group_network(bench, sample, run) : run();
}

}  // namespace

Verdict with_group_network(Bench& bench, SampleTask& sample, const std::function<Verdict()>& body) {
    DROVER_TRY(PluginProcess * plugin, bench.plugin());
    NetworkIsolation& network = sample.task.network_isolation.emplace();
    if (sample.capabilities.must_create_network) {
        DROVER_TRY(const CreatedNetwork created,
                   plugin->create_network(sample.task.alloc_id, kCheckHostname).context("CreateNetwork"));
        network = created.network;
    } else {
        network.mode = NetworkMode::Group;
        network.path = bench.dir() + "/netns-" + sample.task.alloc_id;
        if (Status mounted = mount_network_namespace(network.path); !mounted)
            return skipped("{}", mounted.error().message());
    }
    const Verdict verdict = body();
    Status removed = bench.forget(sample.task.id);
    if (sample.capabilities.must_create_network) {
        DROVER_TRY(plugin, bench.plugin());
        if (Status destroyed = plugin->destroy_network(sample.task.alloc_id, network); !destroyed)
            removed = std::move(destroyed).context("DestroyNetwork");
    } else {
        ::umount2(network.path.c_str(), MNT_DETACH);
    }
    if (verdict.outcome != Outcome::Fail) DROVER_CHECK(std::move(removed));
    return verdict;
}

const std::vector<Check>& network_checks() {
    using enum CheckKind;
    using enum Needs;
    static const std::vector<Check> table = {
        {"runtime/network", "The task joins its group's network namespace", Driver, Tasks,
         check_group_network},
        {"runtime/create-network", "CreateNetwork finds its network again after kill -9 of the plugin",
         Driver, Tasks, check_create_network},
        {"runtime/dns", "The task's resolv.conf has the given servers, searches and options", Driver, Tasks,
         check_dns},
    };
    return table;
}

}  // namespace drover::sdk::testing
