// SPDX-License-Identifier: Apache-2.0
// Runs a scenario on real servers and simulated clients.
#pragma once
#include "server-lite/endpoints/health/job_problem_index.h"
#include "server-lite/testing/server_fixture.h"
#include "tests/sim/generated/client.h"
#include "tests/sim/generated/gpu_checks.h"
#include "tests/sim/generated/maintenance.h"
#include "tests/sim/generated/scenario.h"
#include "tests/sim/generated/teams.h"

namespace drover::server::sim::generated {

class Cluster;

// Compares what the servers report with the ledger, while the scenario runs.
class Observer {
 public:
    explicit Observer(Cluster& cluster) : cluster_(cluster) {}
    void observe();

 private:
    struct Seen {
        std::string status;
        uint64_t index = 0;  // of the log
    };
    void observe_allocs(const State& state);
    void check_problem_index();
    void check_run_numbers(const model::Job& job);
    void observe_run(const State& state, const model::Job& job);
    void check_index(const model::Job& job, const model::RunIndex& range, const std::string& slot);
    void check_priority(const State& state, const AllocRecord& placed);

    Cluster& cluster_;
    StatePtr last_;
    MaintenanceChecker maintenance_;
    std::map<const StateStore*, JobProblemIndex> problems_;
    int64_t problems_checked_ = 0;
    std::map<uint64_t, std::string> numbered_runs_;
    std::map<std::string, Seen> outcomes_;            // by job or slot
    std::map<std::string, int64_t> forgotten_since_;  // runs that wait although nothing is scheduled
};

class Cluster {
 public:
    Cluster(const Step& settings, Coverage& coverage, bool trace);
    ~Cluster();

    void wait(int64_t seconds);
    // Sends a request, and returns whether it was accepted.
    bool call(std::string_view method, const google::protobuf::Message& request);
    StatePtr state() const;  // the last one that a leader had

    const testing::TempDir dir;
    SimulatedRuntime world;
    Ledger ledger;
    std::deque<Client> clients;
    GpuChecks gpu_checks{*this};
    std::unique_ptr<Servers> servers;
    Observer observer{*this};

 private:
    static void add_chip_ring(model::Node& node);
    void add_client(const Step& settings);
    mutable StatePtr state_;
};

// Performs steps, and records in the ledger what they allow.
class User {
 public:
    explicit User(Cluster& cluster) : cluster_(cluster), ledger_(cluster.ledger) {}
    bool perform(const Step& step);  // returns false if it was refused or did not apply

 private:
    std::optional<bool> change_job(const Step& step, const JobPtr& job);
    std::optional<bool> control_run(const Step& step, const model::Job& job);
    std::optional<bool> change_deployment(const Step& step, const model::Job& job);
    bool change_alloc(const Step& step);
    bool change_node(const Step& step);
    bool change_servers(const Step& step);
    bool submit(const model::Job& job);
    bool restore();
    bool lose_servers();  // and restores the snapshot on a new one
    void allow_update(const model::Job& before, const model::Job& after);
    void release_unreachable(const std::function<bool(const Attempt&)>& matches);
    uint64_t next_index() const { return cluster_.state()->index + 1; }

    Cluster& cluster_;
    Ledger& ledger_;
    StatePtr snapshot_;
    int64_t snapshot_time_ = 0;
    int releases_ = 0;
};

// Repairs all faults, and checks that the cluster reaches the desired state without further help.
void check_convergence(Cluster& cluster, User& user);

struct Verdict {
    std::string violation;  // empty if all invariants held
    uint64_t digest = 0;    // of everything that happened
};
Verdict run_scenario(const Scenario& scenario, Coverage& coverage, bool trace = false);

// Returns the value that changes with each edit of the job's tasks.
std::string release_of(const model::Job& job);
bool has_eval(const State& state, const model::Job& job, std::string_view status);

}  // namespace drover::server::sim::generated
