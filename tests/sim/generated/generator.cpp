// SPDX-License-Identifier: Apache-2.0
// Generates scenarios. A feature or an operation is one row of a table here. `a|b` is a choice, and a setting
// that ends in `?` is sometimes left out.
#include <random>

#include "base/strings.h"
#include "tests/sim/generated/scenario.h"

namespace drover::server::sim::generated {

namespace {

struct JobFeature {
    std::string_view types;  // s: service, b: batch, S: system, B: sysbatch
    std::string_view settings;
    std::string_view excludes = {};
};

const std::vector<JobFeature> kJobFeatures = {
    {"b", "array=1|2|4"},
    {"b", "array=2|4 stagger=15|40"},
    {"sbS", "disk=sticky"},
    {"bB", "exits-cleanly"},
    {"b", "array=2|3 stagger=7|20"},
    {"sb", "gang=together|individual", "array"},
    {"b", "gang=together ends-with-leader", "array"},
    {"sbSB", "groups=2"},
    {"sbSB", "prestart=1|8"},
    {"sbSB", "poststart=3|40"},
    {"sbSB", "poststop=2|12|25|45"},
    {"sbSB", "sidecar"},
    {"sbSB", "sibling=5|70 leader?"},
    {"sbSB", "delay=4|20"},
    {"sbSB", "task-delay=6"},
    {"sbSB", "stops-in=3|12|40"},
    {"sbSB", "exits-cleanly"},
    {"sbSB", "restarts=1"},
    {"sbSB", "priority=20|80"},
    {"sbSB", "memory=700|1500"},
    {"sbSB", "port"},
    {"sbSB", "gpus=1|2"},
    {"sbSB", "gpus=1 gpu-share=5|8"},
    {"sbSB", "cores=1|2"},
    {"sbSB", "chips=1|2|2"},
    {"sbSB", "chip-cores=1|3"},
    {"sb", "volume"},
    {"sbS", "disk=sticky|migrate"},
    {"sb", "placement=distinct|spread|affinity|pinned"},
    {"sb", "reschedules=1|2"},
    {"sbSB", "lost-after=60|3600 reconcile=keep_original|keep_replacement|longest_running?"},
    {"b", "wait-until-lost lost-after=60|300 reschedules=2"},
    {"sb", "no-replace lost-after=60|3600", "gang"},
    {"sb", "stop-after=5|40", "lost-after"},
    {"bB", "limit=15|50 warning=8?"},
    {"bB", "warning=10 exits-cleanly?"},
    {"bB", "no-requeue"},
    {"b", "requeue"},
    {"bB", "fails=0|1"},
    {"bB", "stagger=10|45"},
    {"bB", "needs=a after=failure|any?"},
    {"bB", "retention"},
    {"bB", "launch=periodic|dispatch"},
    {"sS", "parallel=1|2 auto-revert?"},
    {"s", "parallel=1 canary=1|2 auto-promote? auto-revert?", "gang"},
    {"b", "gang=together misses-peers=1|1|8|45 requeue? reschedules=1?", "array"},
};

// The steps of a row have the same job and node. They keep their order, and other steps can come between
// them.
const std::vector<std::vector<std::string_view>> kOperations = {
    {"edit job priority=30|60|90"},
    {"edit job tasks broken?"},
    {"edit job array=1|3"},
    {"edit job limit=30|300"},
    {"edit job avoid=0|1"},
    {"scale job count=0|1|2|3|5"},
    {"stop job no-delay?", "start job"},
    {"stop job", "edit job priority=40", "start job"},
    {"stop job", "wait s=420", "start|retry job"},
    {"purge job", "run job"},
    {"power-off|partition node", "wait s=25", "purge job", "run job", "boot node"},
    {"run job"},
    {"revert job"},
    {"evaluate job force?"},
    {"launch job"},
    {"hold job index=0|1|2?", "release job"},
    {"cancel job index=0|1|2"},
    {"requeue job index=0|1?"},
    {"wait s=1|35", "retry job index=0|1? all?"},
    {"edit job tasks", "promote|fail-deployment|set-healthy job"},
    {"pause-deployment job", "resume-deployment job"},
    {"stop-alloc job pick=0|1|2 force?"},
    {"restart-alloc job pick=0|1 all?"},
    {"pause-task job pick=0|1", "resume-task job"},
    {"crash-task job pick=0|1|2"},
    {"fail-device job pick=0|1"},
    {"drain node deadline=1|20|90 keep-system?", "undrain node"},
    {"cordon node", "undrain node"},
    {"partition node", "reconnect node"},
    {"partition node", "wait s=40", "reconnect node late=heartbeats|list|reports?"},
    {"power-off node", "wait s=5|40", "boot node late=heartbeats|list|reports?"},
    {"shut-down node", "boot node"},
    {"shut-down|partition node", "stop|edit job priority=60 tasks?", "boot node"},
    {"kill-agent node", "boot node"},
    {"partition node", "drain node deadline=1", "wait s=40", "reconnect node late=list|reports?"},
    {"hang-volume node", "stop-alloc|restart-alloc|crash-task job", "repair-volume node"},
    {"hang-volume node", "edit job priority=60 tasks?", "repair-volume node"},
    {"evacuate-gpu node", "wait s=20|60", "repair-hardware node"},
    {"fail-check node", "stop-alloc|crash-task job", "repair-hardware node"},
    {"break-node node", "wait s=20|60", "repair-hardware node"},
    {"run job", "break-disk node", "wait s=20|60", "repair-hardware|power-off|kill-agent|shut-down node",
     "boot node"},
    {"change-address node"},
    {"run job", "hang-volume node", "wait s=310", "repair-volume node"},
    {"power-off node", "purge-node node", "boot node"},
    {"gc"},
    {"power-off|partition node", "wait s=40", "gc", "boot node"},
    {"snapshot", "restore"},
    {"snapshot", "wait s=60", "gc", "restore"},
    {"snapshot", "stop-alloc job", "edit job priority=60 tasks?", "lose-servers"},
    {"kill-leader", "revive-servers"},
    {"announce-drain node in=10|40|100 for=20|120? deadline=1|20", "run job", "wait s=20|60", "undrain node"},
    {"cordon node", "wait s=8", "undrain node"},
    {"scale job count=5", "wait s=200|620"},
    {"break-node node checked?", "run job=sweep count=5|8 memory=600|900 runs=12|30 reschedules=1|2",
     "wait s=20|60", "repair-hardware node"},
    {"break-setup node", "run job", "run job=sweep count=5 memory=900 runs=12 no-requeue?", "wait s=20|60",
     "repair-hardware node"},
};

// Some seeds run a service with several replicas beside waiting batch work, and mostly do this to it.
const std::vector<std::vector<std::string_view>> kRoutineWork = {
    {"edit job tasks broken?"},
    {"edit job tasks broken", "wait s=20|60", "revert job"},
    {"crash-task job pick=0", "crash-task job pick=1", "edit job tasks broken?", "crash-task job pick=2"},
    {"change-template job"},
    {"change-template job", "partition node", "wait s=40", "reconnect node late=list"},
    {"crash-task job pick=0|1|2"},
    {"break-check job pick=0|1|2 warns?", "repair-checks job"},
    {"drain node deadline=0|300", "wait s=20|60", "undrain node"},
};

// In some seeds, teams compete for a few GPUs with these jobs.
const std::vector<std::string> kTeams = {"red", "blue", "green"};
const std::map<char, std::vector<std::string_view>> kTeamJobs = {
    {'b',
     {"count=10|16 runs=4|7|12 stagger=0|1 gpus=1 requeue|no-requeue",
      "count=4|8 runs=4|7|12 stagger=0|1 gpus=1 requeue|no-requeue priority=30|70? limit=60?",
      "count=3|6 runs=40|90 stagger=0 gpus=1 requeue|no-requeue gpu-share=5|8?",
      "count=1|2 runs=7|30 gpus=1|2 priority=30|70? limit=60? no-requeue?",
      "count=2|3 runs=12|40 gpus=1|2 gang=together priority=30|70? no-requeue?"}},
    {'s',
     {"count=1|2 gpus=1 priority=70? parallel=1?", "count=1|2|3 gpus=1 gpu-share=5|8?",
      "count=1 gpus=2 priority=50|70|70", "count=1|2 gpus=2 priority=70",
      "count=2 gpus=1 gang=together|individual priority=70?"}},
    {'S', {"gpus=1 gpu-share=5?"}},
    {'B', {"runs=4|30 gpus=1"}},
};
const std::vector<std::vector<std::string_view>> kTeamWork = {
    {"purge job", "run job"},
    {"stop job", "start job"},
    {"edit job tasks"},
    {"scale job count=1|2|3|5"},
    {"stop-alloc|crash-task job pick=0|1"},
    {"cordon node", "undrain node"},
};

// Other seeds run a gang whose ranks need each other, and mostly interrupt it.
constexpr std::string_view kTrainingGang =
    "run count=2|3 runs=60|150 gang=together misses-peers=1|1|8|45 requeue? reschedules=1? placement=spread";
const std::vector<std::vector<std::string_view>> kInterruptions = {
    {"stop-alloc job pick=0|1|2"},
    {"drain node deadline=1", "undrain node"},
    {"shut-down node", "boot node"},
    {"power-off node", "wait s=40", "boot node"},
};

// Yet others chain ann's batch jobs, in a namespace with Unix users. A teammate and an operator edit them.
const std::vector<JobFeature> kChainFeatures = {
    {"b", "array=2|4 stagger=7|15", "gang"},
    {"b", "needs=a needs-index=0|1 after=failure|any|start?"},
    {"b", "needs=a paired after=any?"},
    {"b", "needs=a after=start"},
    {"b", "singleton"},
    {"b", "begin=5|40"},
};
const std::vector<std::vector<std::string_view>> kEditsByOthers = {
    {"edit job as=operator|tom priority=30|60"},
    {"edit job as=operator|tom limit=300"},
    {"edit job as=operator|tom tasks"},
};

bool uses_chips(const JobFeature& feature) {
    return feature.settings.starts_with("chip");
}

class Generator {
 public:
    explicit Generator(uint64_t seed) : seed_(seed), random_(seed) {
        const size_t rarity = 2 + pick(7);
        for (const auto& feature : kJobFeatures)
            if (pick(rarity) == 0) features_.push_back(feature);
        for (const size_t count = 2 + pick(5); operations_.size() < count;)
            if (const auto& steps = kOperations[pick(kOperations.size())]; suits(steps.back()))
                operations_.push_back(steps);
        for (const auto& steps : operations_) {
            if (steps[0] == "change-address node") features_.push_back({"sbSB", "port"});
            if (steps.back() == "repair-volume node") features_.push_back({"sbSB", "volume", "groups"});
            if (steps[0] == "evacuate-gpu node") features_.push_back({"sb", "gpus=1 gpu-share=5|8"});
            if (steps[0] == "shut-down node") features_.push_back({"b", "requeue limit=15|50?"});
            if (steps[0] == "shut-down node") features_.push_back({"b", "requeue gang=together", "array"});
            if (steps[0].starts_with("announce-drain")) features_.push_back({"b", "limit=15|50"});
            if (steps[0] == "scale job count=5") features_.push_back({"s", "memory=700|1500"});
            if (steps[0].starts_with("break-node")) features_.push_back({"b", "reschedules=2"});
        }
        if (has_teams_) std::erase_if(features_, uses_chips);  // the teams' checks know only GPUs
        if (routine_) operations_.insert(operations_.end(), kRoutineWork.begin(), kRoutineWork.end());
        if (has_teams_) operations_.insert(operations_.end(), kTeamWork.begin(), kTeamWork.end());
        if (training_) operations_.insert(operations_.end(), kInterruptions.begin(), kInterruptions.end());
        if (training_) types_["a"] = 'b';
        if (chained_) operations_.insert(operations_.end(), kEditsByOthers.begin(), kEditsByOthers.end());
        if (!crowded_) return;
        features_.push_back({"sbSB", "priority=20|50|80"});
        operations_.push_back({"stop job"});
    }

    Scenario generate() {
        Scenario scenario = {choose("cluster preemption? late=1|4? quota=3000|5000?")};
        scenario[0].settings["seed"] = std::to_string(seed_);
        scenario[0].settings["nodes"] = std::to_string(nodes_);
        const auto fails_server = [](const auto& steps) { return steps[0] == "kill-leader"; };
        if (std::ranges::any_of(operations_, fails_server) && pick(4) == 0)
            scenario[0].settings["servers"] = "3";
        if (std::ranges::any_of(features_, uses_chips))
            scenario[0].settings.merge(choose("cluster chips").settings);
        if (has_teams_) add_teams(scenario);
        if (chained_) {
            scenario[0].settings.merge(choose("cluster people").settings);
            scenario.push_back(choose("map-users"));
        }
        if (routine_ && pick(3) == 0) {
            types_["migration"] = 'b';
            scenario.push_back(choose("run job=migration runs=4"));
            operations_.push_back({"run job=migration runs=20|60 fails=0?", "edit job tasks"});
        }
        for (size_t job = 0; job < jobs_; ++job) {
            scenario.push_back(choose_job(job_name(job)));
            if (pick(2) == 0) scenario.push_back(choose("wait s=2|6|15"));
        }
        if (routine_) scenario.push_back(choose("wait s=25"));
        std::vector<Scenario> begun;
        for (size_t left = has_teams_ ? 2 + pick(8) : 8 + pick(18); left > 0; --left) {
            if (pick(6) > 0)
                scenario.push_back(choose(hurried_ ? "wait s=1|1|2|3|5|8|20" : "wait s=1|2|4|7|11|18|30|50"));
            const size_t which = pick(begun.size() + 1);
            if (which == begun.size()) begun.push_back(choose_operation());
            scenario.push_back(begun[which].front());
            begun[which].erase(begun[which].begin());
            std::erase_if(begun, [](const Scenario& rest) { return rest.empty(); });
        }
        return scenario;
    }

 private:
    size_t pick(size_t below) { return random_() % below; }
    // Returns false for a step that would mostly be refused for this seed's usual job type.
    bool suits(std::string_view step) const {
        if (step.find("deployment") != std::string::npos) return std::tolower(usual_type_) == 's';
        for (const char* word :
             {"release", "cancel", "requeue", "retry job index", "launch", "array=", "limit="})
            if (step.find(word) != std::string::npos) return std::tolower(usual_type_) == 'b';
        return true;
    }

    char pick_type() { return "bbbbsssSB"[pick(9)]; }
    std::string job_name(size_t job) const {
        return (has_teams_ ? team_of_job_[job] + "_" : "") + static_cast<char>('a' + job);
    }

    // The guarantees add up to at most the cluster's GPUs.
    void add_teams(Scenario& scenario) {
        scenario[0].settings.merge(choose(nodes_ > 2 ? "cluster gpus=2" : "cluster gpus=2|4").settings);
        scenario[0].settings.merge(choose("cluster people mixed? mps?").settings);
        mixed_ = scenario[0].has("mixed") && nodes_ > 1;
        const size_t teams = 2 + pick(3) / 2;
        size_t left = nodes_ * static_cast<size_t>(scenario[0].number("gpus"));
        const bool mostly_borrowed = pick(4) == 0;
        for (size_t team = 0; team < teams; ++team) {
            const size_t even = (left + teams - team - 1) / (teams - team);
            const size_t usual = pick(3) > 0 ? even : pick(left + 1);
            const size_t guarantee = mostly_borrowed ? std::min(usual, pick(2)) : usual;
            left -= guarantee;
            auto& step = scenario.emplace_back(choose("team isolated? min-run=8|30? name=" + kTeams[team]));
            step.settings["guarantee"] = std::to_string(guarantee);
            if (pick(4) == 0) step.settings["limit"] = std::to_string(guarantee + 1 + pick(3));
        }
        for (size_t job = 0; job < jobs_; ++job) team_of_job_.push_back(kTeams[pick(teams)]);
    }

    Step choose_team_job(const std::string& name) {
        static const std::map<char, std::string> kTypes = {
            {'b', "batch"}, {'s', "service"}, {'S', "system"}, {'B', "sysbatch"}};
        const bool is_first = types_.empty();  // a sweep, which fills the cluster
        const char other_type = pick(15) > 0 ? "bbbss"[pick(5)] : "SB"[pick(2)];
        const char type = types_.try_emplace(name, is_first ? 'b' : other_type).first->second;
        const auto& kinds = kTeamJobs.at(type);
        auto step = choose(fmt::format("run job={} type={} by=ann|bob|eve {}", name, kTypes.at(type),
                                       kinds[is_first ? 0 : pick(kinds.size())]));
        if (mixed_ && std::islower(type)) step.settings.merge(choose("run model=simulated|older?").settings);
        for (const auto& feature : features_)
            if (feature.types.find(type) != std::string::npos && !step.has(std::string(feature.excludes)) &&
                pick(8) == 0)
                step.settings.merge(choose(std::string("run ").append(feature.settings)).settings);
        // The first two are in the namespace `default`, and periodic sweeps would take long.
        for (const char* setting : {"volume", "needs", "launch"}) step.settings.erase(setting);
        return step;
    }

    Step choose(std::string_view pattern) {
        std::string line;
        for (auto word : split(pattern, ' ')) {
            if (word.ends_with('?') && pick(3) > 0) continue;
            if (word.ends_with('?')) word.pop_back();
            const size_t values = word.find('=') + 1;  // 0 without a name
            const auto choices = split(word.substr(values), '|');
            line.append(word, 0, values).append(choices[pick(choices.size())]).append(" ");
        }
        return parse_scenario(line)[0];
    }

    Step choose_job(const std::string& name) {
        if (has_teams_) return choose_team_job(name);
        static const std::map<char, std::string> kTypes = {{'b', "batch count=1|2|3|4 runs=4|12|30|90"},
                                                           {'s', "service count=1|2|3"},
                                                           {'S', "system"},
                                                           {'B', "sysbatch runs=4|30|90"}};
        if (routine_) types_.insert({{"a", "sssS"[pick(4)]}, {"b", 'b'}});
        const char type = types_.try_emplace(name, pick(3) > 0 ? usual_type_ : pick_type()).first->second;
        auto step = choose("run job=" + name + " type=" + kTypes.at(type));
        if (routine_ && name == "b") {
            step.settings["count"] = "6";
            step.settings["memory"] = "600";
        }
        if (routine_ && name == "a") {
            step.settings.merge(
                choose("run parallel=1|1|2 auto-revert? memory=100|600 warms-up=2|9?").settings);
            if (type == 's' && pick(4) == 0)
                step.settings.merge(choose("run canary=1 auto-promote").settings);
            if (type == 's') step.settings["count"] = std::to_string(2 + pick(3));
        }
        for (const auto& feature : features_)
            if (feature.types.find(type) != std::string::npos && !step.has(std::string(feature.excludes)) &&
                pick(4) > 0)
                step.settings.merge(choose(std::string("run ").append(feature.settings)).settings);
        if (chained_) step.settings["by"] = "ann";
        for (const auto& feature : kChainFeatures)
            if (chained_ && type == 'b' && !step.has(std::string(feature.excludes)) &&
                (&feature == &kChainFeatures.front() || pick(3) == 0))
                step.settings.merge(choose(std::string("run ").append(feature.settings)).settings);
        if (step.has("canary")) step.settings.erase("gang");
        if (name == "a" || std::tolower(types_.at("a")) != 'b') step.settings.erase("needs");
        if (routine_ && name == "a" && type == 's' && types_.contains("migration"))
            step.settings["needs"] = "migration";
        if (training_ && name == "a") {
            for (const auto& [key, value] : choose(kTrainingGang).settings) step.settings[key] = value;
            step.settings.erase("array");
            if (seed_ % 2 == 0 && !step.has("stop-after"))  // as under `submit`
                step.settings.merge(choose("run lost-after=60 wait-until-lost").settings);
        }
        if (crowded_) step.settings.try_emplace("memory", "900");
        return step;
    }

    Scenario choose_operation() {
        const auto job = job_name(pick(2) == 0 ? 0 : pick(jobs_));  // operations often meet
        const auto node = std::to_string(pick(nodes_));
        Scenario steps;
        for (const auto pattern : operations_[pick(operations_.size())]) {
            auto& step = steps.emplace_back(pattern == "run job" ? choose_job(job) : choose(pattern));
            if (step.has("job") && step.text("job").empty()) step.settings["job"] = job;
            if (step.has("node")) step.settings["node"] = node;
        }
        return steps;
    }

    const uint64_t seed_;
    std::mt19937_64 random_;
    const bool has_teams_ = seed_ % 6 == 3, chained_ = seed_ % 12 == 7;
    const size_t nodes_ = 1 + pick(3), jobs_ = (has_teams_ ? 3 : chained_ ? 2 : 1) + pick(4);
    const char usual_type_ = chained_ ? 'b' : pick_type();
    const bool crowded_ = pick(3) == 0, hurried_ = pick(2) == 0;
    const bool routine_ = seed_ % 6 == 0;
    const bool training_ = seed_ % 12 == 5;
    std::vector<JobFeature> features_;
    std::vector<std::vector<std::string_view>> operations_;
    bool mixed_ = false;
    std::vector<std::string> team_of_job_;
    std::map<std::string, char> types_;  // a job keeps its type
};

}  // namespace

Scenario generate_scenario(uint64_t seed) {
    return Generator(seed).generate();
}

}  // namespace drover::server::sim::generated
