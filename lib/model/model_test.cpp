// SPDX-License-Identifier: Apache-2.0
// Goal: defaults, differences and fits are those that Nomad's users know. Method: recorded jobs and plans
// where there are any, else the rules one by one.
#include <gtest/gtest.h>

#include "base/clock.h"
#include "model/canonicalize.h"
#include "model/diff.h"
#include "model/job_compare.h"
#include "model/json/json.h"
#include "model/resources.h"
#include "model/status.h"
#include "model/validate.h"
#include "model/validate_parts.h"
#include "proto/model/model.pb.h"
#include "tests/support/json_diff.h"

namespace drover::model {
namespace {

template <class T>
T recorded(const std::string& name) {
    T message;
    auto status = json::decode(testing::golden_text("nomad/api/" + name), message);
    EXPECT_TRUE(status) << status.error().message();
    return message;
}

Job job_of(const std::string& text) {
    Job job;
    auto status = json::decode(text, job);
    EXPECT_TRUE(status) << status.error().message();
    return job;
}

Job small_job(const std::string& type = "service") {
    auto job = job_of(R"({"ID":"j","TaskGroups":[{"Name":"g","Tasks":[{"Name":"t","Driver":"raw_exec"}]}]})");
    job.set_type(type);
    canonicalize(job);
    return job;
}

TEST(Resources, AreShownInTheOlderFormToo) {
    const auto wanted = recorded<Allocation>("allocation.json");
    auto alloc = wanted;
    alloc.clear_resources();
    alloc.clear_task_resources();
    alloc.clear_shared_resources();
    fill_legacy_resources(alloc);
    EXPECT_EQ(json::encode(alloc), json::encode(wanted));
}

TEST(Canonicalize, LeavesRecordedJobsAsTheyAre) {
    auto job = recorded<Job>("job.json");
    auto before = json::encode(job);
    canonicalize(job);
    EXPECT_EQ(testing::json_differences(before, json::encode(job)), "");
}

TEST(Canonicalize, IsIdempotent) {
    for (const char* type : {"service", "batch", "system", "sysbatch"}) {
        auto job = small_job(type);
        auto once = json::encode(job);
        canonicalize(job);
        EXPECT_EQ(once, json::encode(job)) << type;
        EXPECT_TRUE(validate(job)) << type;
    }
}

TEST(Canonicalize, DefaultsDependOnTheType) {
    auto service = small_job("service").task_groups(0);
    EXPECT_TRUE(service.has_update());
    EXPECT_TRUE(service.has_migrate());
    EXPECT_EQ(service.restart_policy().interval(), 30 * kMinute);
    EXPECT_TRUE(service.reschedule_policy().unlimited());
    auto batch = small_job("batch").task_groups(0);
    EXPECT_FALSE(batch.has_update());
    EXPECT_FALSE(batch.has_migrate());
    EXPECT_EQ(batch.restart_policy().attempts(), 3);
    EXPECT_EQ(batch.reschedule_policy().attempts(), 1);
    EXPECT_EQ(batch.reschedule_policy().delay_function(), "constant");
    auto system = small_job("system").task_groups(0);
    EXPECT_TRUE(system.has_update());
    EXPECT_FALSE(system.has_reschedule_policy());
    auto sysbatch = small_job("sysbatch").task_groups(0);
    EXPECT_FALSE(sysbatch.has_update());
    EXPECT_FALSE(sysbatch.has_reschedule_policy());
    EXPECT_EQ(sysbatch.restart_policy().interval(), 24 * kHour);
}

TEST(Canonicalize, GroupsInheritFromTheJobAndTasksFromTheGroup) {
    auto job = job_of(R"({"ID":"j","Update":{"MaxParallel":3,"Canary":1},"TaskGroups":[{"Name":"g",
        "Update":{"Canary":2},"RestartPolicy":{"Attempts":7,"Delay":1000000000},
        "Tasks":[{"Name":"t","Driver":"exec","RestartPolicy":{"Mode":"delay"}}]}]})");
    canonicalize(job);
    const auto& group = job.task_groups(0);
    EXPECT_EQ(group.update().max_parallel(), 3);
    EXPECT_EQ(group.update().canary(), 2);
    EXPECT_EQ(group.tasks(0).restart_policy().attempts(), 7);
    EXPECT_EQ(group.tasks(0).restart_policy().mode(), "delay");
    EXPECT_EQ(group.restart_policy().mode(), "fail");
    EXPECT_EQ(job.update().max_parallel(), 3);
    EXPECT_EQ(job.update().canary(), 0);
}

TEST(Canonicalize, ZeroesOfClientsCountAsUnset) {
    auto job = job_of(R"({"ID":"j","TaskGroups":[{"Name":"g","Tasks":[
        {"Name":"t","Driver":"raw_exec","KillTimeout":0,"Resources":{"DiskMB":300}}]}]})");
    canonicalize(job);
    EXPECT_EQ(job.task_groups(0).tasks(0).kill_timeout(), 5 * kSecond);
    // Disk is the group's; older files and clients ask for it here.
    EXPECT_EQ(job.task_groups(0).tasks(0).resources().disk_mb(), 0);
    EXPECT_TRUE(validate(job));
}

TEST(Canonicalize, AddsWhatFeaturesImply) {
    auto job = job_of(R"({"ID":"j","TaskGroups":[{"Name":"g","Networks":[{"Mode":"bridge"}],
        "Services":[{"Provider":"nomad"},{"Name":"c"}],
        "Tasks":[{"Name":"t","Driver":"exec","KillSignal":"SIGUSR1"}]}]})");
    canonicalize(job);
    std::string text;
    for (const auto& constraint : job.task_groups(0).constraints())
        text += fmt::format("{} {} {}\n", constraint.l_target(), constraint.operand(), constraint.r_target());
    EXPECT_EQ(
        text,
        "${attr.nomad.service_discovery} = true\n${attr.consul.version} semver >= 1.8.0\n"
        "${attr.plugins.cni.version.bridge} semver >= 0.4.0\n${attr.plugins.cni.version.firewall} semver >= "
        "0.4.0\n"
        "${attr.plugins.cni.version.host-local} semver >= 0.4.0\n${attr.plugins.cni.version.loopback} semver "
        ">= 0.4.0\n"
        "${attr.plugins.cni.version.portmap} semver >= 0.4.0\n${attr.os.signals} set_contains SIGUSR1\n");
    EXPECT_EQ(job.task_groups(0).services(0).name(), "j-g");
}

TEST(Diff, EqualsARecordedPlan) {
    auto plan = recorded<cluster::JobPlanResponse>("plan.json");
    auto before = recorded<Job>("job.json");
    auto after = before;
    after.mutable_task_groups(0)->set_count(5);
    after.mutable_task_groups(0)->mutable_tasks(0)->mutable_resources()->set_cpu(4000);
    (*after.mutable_task_groups(0)->mutable_tasks(0)->mutable_env())["NEW"] = "x";
    auto diff = diff_jobs(&before, &after, true);
    annotate_diff(diff, plan.annotations());
    EXPECT_EQ(testing::json_differences(json::encode(plan.diff()), json::encode(diff)), "");
}

TEST(Diff, EqualsARecordedHistory) {
    auto versions = recorded<cluster::JobVersionsResponse>("job-versions.json");
    ASSERT_EQ(versions.diffs_size() + 1, versions.versions_size());
    for (int i = 0; i < versions.diffs_size(); i++) {
        auto diff = diff_jobs(&versions.versions(i + 1), &versions.versions(i), true);
        EXPECT_EQ(testing::json_differences(json::encode(versions.diffs(i)), json::encode(diff)), "") << i;
    }
}

TEST(Diff, OfANewJobEqualsARecordedPlan) {
    auto plan = recorded<cluster::JobPlanResponse>("plan-failed-placement.json");
    auto job = job_of(R"({"ID":"big","TaskGroups":[
        {"Name":"g","Count":2,"Constraints":[{"LTarget":"${meta.rack}","Operand":"=","RTarget":"r1"}],
         "Tasks":[{"Name":"t","Driver":"raw_exec","Config":{"command":"/bin/sleep","args":["600"]},
                   "Resources":{"CPU":90000,"MemoryMB":64}}]},
        {"Name":"h","Constraints":[{"LTarget":"${attr.kernel.name}","Operand":"=","RTarget":"windows"}],
         "Tasks":[{"Name":"t","Driver":"docker","Config":{"image":"redis"}}]}]})");
    canonicalize(job);
    auto diff = diff_jobs(nullptr, &job, true);
    annotate_diff(diff, plan.annotations());
    EXPECT_EQ(testing::json_differences(json::encode(plan.diff()), json::encode(diff)), "");
}

TEST(Diff, SaysWhatEachChangeForces) {
    auto before = small_job();
    auto after = before;
    after.mutable_task_groups(0)->mutable_tasks(0)->set_kill_timeout(kSecond);
    PlanAnnotations annotations;
    auto diff = diff_jobs(&before, &after, true);
    annotate_diff(diff, annotations);
    EXPECT_EQ(diff.task_groups(0).tasks(0).annotations(0), "forces in-place update");
    EXPECT_EQ(group_update(before, after, "g"), GroupUpdate::InPlace);
    after.mutable_task_groups(0)->mutable_tasks(0)->set_user("nobody");
    diff = diff_jobs(&before, &after, true);
    annotate_diff(diff, annotations);
    EXPECT_EQ(diff.task_groups(0).tasks(0).annotations(0), "forces create/destroy update");
    EXPECT_EQ(group_update(before, after, "g"), GroupUpdate::Destructive);
    diff = diff_jobs(&before, &before, true);
    EXPECT_EQ(diff.type(), "None");
}

TEST(Diff, KnowsWhatIsTheSameThing) {
    auto before = job_of(R"({"ID":"x","TaskGroups":[{"Name":"g","Services":[{"Name":"one"}],
        "Tasks":[{"Name":"t","Driver":"exec","Resources":{"Devices":[{"Name":"gpu","Count":1}]}}]}]})");
    auto after = before;
    auto& group = *after.mutable_task_groups(0);
    group.mutable_services(0)->set_name("two");
    group.mutable_tasks(0)->mutable_resources()->mutable_devices(0)->set_count(2);
    const auto diff = diff_jobs(&before, &after, false);
    ASSERT_EQ(diff.task_groups(0).objects_size(), 1);
    EXPECT_EQ(diff.task_groups(0).objects(0).type(), "Edited");
    const auto& resources = diff.task_groups(0).tasks(0).objects(0);
    ASSERT_EQ(resources.objects_size(), 1) << resources.DebugString();
    EXPECT_EQ(resources.objects(0).type(), "Edited");
}

TEST(Diff, NamesTheHeaderOfACheck) {
    auto before = job_of(R"({"ID":"x","TaskGroups":[{"Name":"g","Services":[{"Name":"one",
        "Checks":[{"Name":"c","Type":"http"}]}]}]})");
    auto after = before;
    auto& header = *after.mutable_task_groups(0)->mutable_services(0)->mutable_checks(0)->mutable_header();
    header["Accept"].add_values("text/plain");
    const auto diff = diff_jobs(&before, &after, false);
    const auto& shown = diff.task_groups(0).objects(0).objects(0).objects(0);
    EXPECT_EQ(shown.name(), "Header");
    EXPECT_EQ(shown.type(), "Added");
    ASSERT_EQ(shown.fields_size(), 1) << diff.DebugString();
    EXPECT_EQ(shown.fields(0).name(), "Accept[0]");
    EXPECT_EQ(shown.fields(0).new_(), "text/plain");
}

TEST(JobCompare, BookkeepingIsNoChange) {
    auto before = small_job();
    auto after = before;
    after.set_version(7);
    after.set_status("running");
    after.set_submit_time(99);
    after.set_job_modify_index(12);
    EXPECT_FALSE(spec_changed(before, after));
    after.set_stop(true);
    EXPECT_TRUE(spec_changed(before, after));
}

TEST(JobCompare, FindsWhatIsDestructive) {
    auto before = small_job();
    auto changed = [&](const std::function<void(Job&)>& change) {
        auto after = before;
        change(after);
        EXPECT_TRUE(spec_changed(before, after));
        return group_update(before, after, "g") == GroupUpdate::Destructive;
    };
    auto task = [](Job& job) { return job.mutable_task_groups(0)->mutable_tasks(0); };
    EXPECT_FALSE(changed([](Job& job) { job.set_priority(70); }));
    EXPECT_FALSE(changed([](Job& job) { job.mutable_task_groups(0)->set_count(9); }));
    EXPECT_FALSE(changed([&](Job& job) { task(job)->mutable_log_config()->set_max_files(3); }));
    EXPECT_FALSE(changed([&](Job& job) { task(job)->add_services()->set_name("s"); }));
    EXPECT_FALSE(changed([&](Job& job) { task(job)->mutable_restart_policy()->set_attempts(9); }));
    EXPECT_TRUE(changed([&](Job& job) { task(job)->set_driver("exec"); }));
    EXPECT_TRUE(changed([&](Job& job) { task(job)->mutable_log_config()->set_output("/data/out"); }));
    EXPECT_TRUE(changed([&](Job& job) { (*task(job)->mutable_env())["A"] = "1"; }));
    EXPECT_TRUE(changed([](Job& job) { (*job.mutable_meta())["A"] = "1"; }));
    EXPECT_TRUE(changed([&](Job& job) { task(job)->mutable_resources()->set_memory_mb(11); }));
    EXPECT_TRUE(
        changed([](Job& job) { job.mutable_task_groups(0)->mutable_ephemeral_disk()->set_size_mb(11); }));
    EXPECT_TRUE(changed(
        [](Job& job) { job.mutable_task_groups(0)->add_networks()->add_dynamic_ports()->set_label("x"); }));
    EXPECT_TRUE(changed([](Job& job) { job.mutable_task_groups(0)->add_tasks()->set_name("second"); }));
    EXPECT_TRUE(changed([](Job& job) { job.mutable_task_groups(0)->set_name("other"); }));
}

TEST(Validate, SaysWhatWasFoundAndWhatIsAllowed) {
    auto job = job_of(R"({"ID":"my job","Name":"x","Type":"sevice","TaskGroups":[{"Name":"g","Count":-1,
        "RestartPolicy":{"Attempts":0,"Interval":1000000000,"Mode":"sometimes"},
        "Tasks":[{"Name":"t","Resources":{"MemoryMB":5}}]}]})");
    canonicalize(job);
    auto status = validate(job);
    ASSERT_FALSE(status);
    auto text = status.error().message();
    while (text.ends_with('\n')) text.pop_back();
    EXPECT_EQ(text,
              "3 errors occurred:\n\t* the job's ID \"my job\" contains a space: use \"-\" or \"_\" instead\n"
              "\t* job type \"sevice\" is unknown: expected service, batch, system or sysbatch\n"
              "\t* Task group g validation failed: 5 errors occurred:\n\t* count is -1, expected 0 or more\n"
              "\t* restart mode \"sometimes\" is unknown: expected fail or delay\n"
              "\t* restart mode \"sometimes\" with 0 attempts never restarts a task: set mode = \"fail\", or "
              "increase "
              "attempts\n"
              "\t* restart interval 1s is too short: expected at least 5s\n"
              "\t* Task t validation failed: 2 errors occurred:\n"
              "\t* Missing task driver\n\t* 1 error occurred:\n\t* 1 error occurred:\n"
              "\t* memory is 5 MB, expected at least 10");
}

TEST(Validate, TellsWhatConstraintsMayName) {
    const auto finding = [](const char* left, const char* operand, const char* right,
                            Level level = Level::Job) {
        Constraint constraint;
        constraint.set_l_target(left);
        constraint.set_operand(operand);
        constraint.set_r_target(right);
        const auto all = check_constraint(constraint, level).all();
        return all.empty() ? "" : all[0];
    };
    for (const char* good :
         {"${attr.kernel.name}", "${meta.rack}", "${node.unique.id}", "${node.datacenter}"})
        EXPECT_EQ(finding(good, "=", "x"), "");
    EXPECT_EQ(finding("x", "=", "${attr.kernel.name}"), "");
    EXPECT_EQ(finding("${device.attr.memory}", ">", "2 GiB", Level::Device), "");
    EXPECT_EQ(finding("${attrib.kernel.name}", "=", "linux").substr(0, 51),
              "\"${attrib.kernel.name}\" is unknown: expected ${attr");
    for (const char* bad :
         {"${attr.}", "${node.unique}", "${kernel.name}", "${attr.kernel.name", "${device.model}"})
        EXPECT_NE(finding(bad, "is_set", ""), "") << bad;
    EXPECT_NE(finding("kernel.name", "=", "linux"), "") << "two texts";
    EXPECT_NE(finding("${attr.kernel.name}", "=", "x", Level::Device), "");
    EXPECT_EQ(finding("${attr.os.version}", "version", "~> 1.2"), "");
    EXPECT_NE(finding("${attr.os.version}", "semver", "~> 1.2"), "");
}

TEST(Validate, TakesWhatNomadTakes) {
    auto job = small_job();
    auto& group = *job.mutable_task_groups(0);
    auto& task = *group.mutable_tasks(0);
    task.mutable_resources()->add_devices()->set_name("acme/gpu/x1/80g");
    auto& service = *group.add_services();
    service.set_name("web");
    service.set_port_label("http");
    canonicalize(job);
    EXPECT_TRUE(validate(job)) << validate(job).error().message();
    EXPECT_NE(format_warnings(job_warnings(job)).find("\"http\""), std::string::npos);
    // A task sees the ports of its group by the same variables as its own.
    group.add_networks()->add_dynamic_ports()->set_label("http");
    EXPECT_TRUE(validate(job));
    task.mutable_resources()->add_networks()->add_dynamic_ports()->set_label("http");
    EXPECT_FALSE(validate(job));
}

TEST(Validate, TaskNamesMustFitTheNamesOfTheirLogs) {
    auto job = small_job();
    auto& task = *job.mutable_task_groups(0)->mutable_tasks(0);
    task.set_name(std::string(193, 'n'));
    EXPECT_TRUE(validate(job));
    task.set_name(std::string(200, 'n'));
    const auto refused = validate(job);
    ASSERT_FALSE(refused);
    EXPECT_NE(refused.error().message().find("has 200 bytes, expected at most 193"), std::string::npos);
}

TEST(Canonicalize, AnUpdateBlockOfZeroesIsNone) {
    const auto job = small_job("batch");
    auto again = job;
    again.mutable_update();  // as servers show it
    again = job_of(json::encode(again));
    canonicalize(again);
    EXPECT_FALSE(spec_changed(job, again));
    EXPECT_TRUE(validate(again));
}

TEST(Validate, RescheduleAttemptsMustFitTheInterval) {
    struct Case {
        const char* function;
        int64_t attempts, max_delay, enough;  // seconds; the delay is 30 s
    };
    for (const auto& one : {Case{"constant", 3, 0, 90}, Case{"exponential", 5, 3600, 481},
                            Case{"exponential", 10, 60, 541}, Case{"fibonacci", 1, 3600, 30},
                            Case{"fibonacci", 5, 3600, 150}, Case{"fibonacci", 5, 60, 120}}) {
        auto job = small_job();
        auto& policy = *job.mutable_task_groups(0)->mutable_reschedule_policy();
        policy.set_unlimited(false);
        policy.set_delay_function(one.function);
        policy.set_attempts(one.attempts);
        policy.set_delay(30 * kSecond);
        policy.set_max_delay(one.max_delay * kSecond);
        policy.set_interval(one.enough * kSecond);
        EXPECT_TRUE(validate(job)) << one.function << one.attempts;
        policy.set_interval((one.enough - 1) * kSecond);
        EXPECT_FALSE(validate(job)) << one.function << one.attempts;
    }
}

// In the frame that Nomad's users know, and of the same groups.
TEST(Validate, WarnsOfWhatNomadWarnsOf) {
    const auto text = format_warnings(job_warnings(recorded<Job>("job.json")));
    const auto wanted = recorded<cluster::JobPlanResponse>("plan.json").warnings();
    for (const char* fact : {"1 warning:\n\n* ", "group \"app\"", "services", "shutdown_delay"}) {
        EXPECT_NE(text.find(fact), std::string::npos) << text;
        EXPECT_NE(wanted.find(fact), std::string::npos) << wanted;
    }
    EXPECT_EQ(format_warnings({}), "");
}

TEST(Resources, LifecycleDecidesWhatRunsTogether) {
    AllocatedResources resources;
    auto add = [&](const std::string& name, int64_t cpu, const std::string& hook, bool sidecar) {
        (*resources.mutable_tasks())[name].mutable_cpu()->set_cpu_shares(cpu);
        (*resources.mutable_task_lifecycles())[name].set_hook(hook);
        (*resources.mutable_task_lifecycles())[name].set_sidecar(sidecar);
    };
    add("main", 100, "", false);
    add("init", 500, "prestart", false);
    add("sidecar", 50, "prestart", true);
    add("cleanup", 200, "poststop", false);
    EXPECT_EQ(comparable(resources).cpu, 550);  // init and sidecar, more than main and sidecar
    add("main", 1000, "", false);
    EXPECT_EQ(comparable(resources).cpu, 1050);
    (*resources.mutable_tasks())["main"].mutable_cpu()->add_reserved_cores(3);
    EXPECT_EQ(comparable(resources).cpu, 1550);
}

TEST(Resources, ScoresMatchRecordedOnes) {
    // Recorded: the second allocation of 100 MHz and 64 MB on a node of 5192 MHz and 24105 MB got binpack
    // 0.0539.
    Comparable total{.cpu = 5192, .memory_mb = 24105};
    EXPECT_NEAR(score_binpack(total, {.cpu = 200, .memory_mb = 128}), 0.0539, 0.00005);
    EXPECT_DOUBLE_EQ(score_binpack(total, total), 1.0);
    EXPECT_DOUBLE_EQ(score_spread(total, {}), 1.0);
    EXPECT_DOUBLE_EQ(score_spread(total, total), 0.0);
    EXPECT_DOUBLE_EQ(score_binpack(total, {}), 0.0);
}

TEST(Resources, PortRanges) {
    std::vector<uint16_t> ports;
    EXPECT_TRUE(parse_port_ranges("", ports));
    EXPECT_TRUE(parse_port_ranges("1, 3-5", ports));
    EXPECT_EQ(ports, (std::vector<uint16_t>{1, 3, 4, 5}));
    for (const char* bad : {"x", "5-3", "1-70000", "1-2-3", "-1"})
        EXPECT_FALSE(parse_port_ranges(bad, ports)) << bad;
}

TEST(Status, Helpers) {
    EXPECT_EQ(alloc_index("web.app[12]"), 12);
    EXPECT_EQ(alloc_index("web.app"), -1);
    EXPECT_EQ(alloc_index("web[x]"), -1);
    Allocation alloc;
    alloc.set_client_status("unknown");
    EXPECT_FALSE(terminal(alloc));
    alloc.set_desired_status("stop");
    EXPECT_TRUE(terminal(alloc));
    EXPECT_FALSE(client_terminal(alloc));
    EXPECT_TRUE(eval_terminal("canceled"));
    EXPECT_FALSE(deployment_active("cancelled"));
}

TEST(Diff, MapsInsideListsHaveNoOrder) {
    const char* text = R"({"ID":"j","TaskGroups":[{"Name":"g","Tasks":[{"Name":"t","Driver":"exec","Artifacts":[
        {"GetterSource":"http://x/y","GetterOptions":{"a":"1","b":"2","c":"3","d":"4","e":"5"}}]}]}]})";
    for (int i = 0; i < 20; ++i) {
        auto before = job_of(text), after = job_of(text);
        EXPECT_EQ(diff_jobs(&before, &after, false).type(), "None");
    }
}

TEST(Diff, AListIsAddedToTakenFromOrEdited) {
    auto datacenters = [](const char* before, const char* after) {
        const char* text = R"({{"ID":"j","Datacenters":{},"Periodic":{{"Specs":["@daily"],"TimeZone":"{}"}}}})";
        auto a = job_of(fmt::format(fmt::runtime(text), before, before[2]));
        auto b = job_of(fmt::format(fmt::runtime(text), after, after[2]));
        const auto diff = diff_jobs(&a, &b, true);
        std::string out;
        for (const auto& object : diff.objects())
            out += fmt::format("{} {} {}, ", object.type(), object.name(), object.objects_size());
        return out;
    };
    EXPECT_EQ(datacenters(R"(["a"])", R"(["a","b"])"), "Added Datacenters 0, ");
    EXPECT_EQ(datacenters(R"(["a","b"])", R"(["a"])"), "Deleted Datacenters 0, ");
    // The times of the edited periodic block are not shown beside its time zone.
    EXPECT_EQ(datacenters(R"(["a"])", R"(["b"])"), "Edited Datacenters 0, Edited Periodic 0, ");
}

TEST(Diff, AnEditedBlockShowsItsListsWhereContextIsWanted) {
    const char* text = R"({{"ID":"j","TaskGroups":[{{"Name":"g","Services":[
        {{"Name":"web","PortLabel":"{}","Tags":["a","b"]}}]}}]}})";
    auto before = job_of(fmt::format(fmt::runtime(text), "http")), after = job_of(fmt::format(fmt::runtime(text), "x"));
    const auto service = diff_jobs(&before, &after, true).task_groups(0).objects(0);
    ASSERT_EQ(service.objects_size(), 1);
    EXPECT_EQ(service.objects(0).name(), "Tags");
    EXPECT_EQ(service.objects(0).type(), "None");
    ASSERT_EQ(service.objects(0).fields_size(), 2);
    EXPECT_EQ(service.objects(0).fields(1).type(), "None");
    EXPECT_EQ(service.objects(0).fields(1).new_(), "b");
    EXPECT_EQ(diff_jobs(&before, &after, false).task_groups(0).objects(0).objects_size(), 0);
    EXPECT_EQ(diff_jobs(&before, &before, true).type(), "None");
}

TEST(Diff, ServicesMayShareAName) {
    const char* text = R"({{"ID":"j","TaskGroups":[{{"Name":"g","Services":[
        {{"Name":"web","PortLabel":"http","Tags":["{}"]}},{{"Name":"web","PortLabel":"admin"}}]}}]}})";
    auto before = job_of(fmt::format(fmt::runtime(text), "a")), after = job_of(fmt::format(fmt::runtime(text), "b"));
    EXPECT_EQ(diff_jobs(&before, &after, false).type(), "Edited");
}

TEST(Canonicalize, NamesOfServicesKnowWhereTheyAre) {
    auto job = job_of(R"({"ID":"j","Name":"j","TaskGroups":[{"Name":"g","Services":[{"Name":"${JOB}-${TASKGROUP}"}],
        "Tasks":[{"Name":"t","Driver":"exec","Services":[{"Name":"${BASE}"}]}]}]})");
    canonicalize(job);
    EXPECT_EQ(job.task_groups(0).services(0).name(), "j-g");
    EXPECT_EQ(job.task_groups(0).tasks(0).services(0).name(), "j-g-t");
}

}  // namespace
}  // namespace drover::model
