// SPDX-License-Identifier: Apache-2.0
#include "model/container_checks.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "model/json/json.h"
#include "model/validate.h"

namespace drover::model {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

TaskGroup container_group(std::string_view config, std::string_view network_mode = "host") {
    TaskGroup group;
    const auto text =
        fmt::format(R"({{"Name": "g", "Tasks": [{{"Name": "t", "Driver": "docker", "Config": {{{}}}}}],
        "Networks": [{{"Mode": "{}", "DynamicPorts": [{{"Label": "http", "To": 80}}]}}]}})",
                    config, network_mode);
    EXPECT_TRUE(json::decode(text, group)) << text;
    return group;
}

std::vector<std::string> container_errors(const TaskGroup& group) {
    std::vector<std::string> lines;
    std::ranges::transform(container_config_errors(group, group.tasks(0)), std::back_inserter(lines),
                           [](const ConfigError& error) { return error.key + " | " + error.message; });
    return lines;
}

std::vector<std::string> port_warnings(const TaskGroup& group) {
    std::vector<std::string> warnings;
    warn_unpublished_ports(group, warnings);
    return warnings;
}

TEST(ContainerChecks, RefusesWhatFailsOnEveryNode) {
    for (const auto& [config, message] : std::map<std::string, std::string>{
             {R"("ports": ["8080:80"])", "port \"http\" {\n      static = 8080\n      to     = 80\n"},
             {R"("ports": ["127.0.0.1:53:5353/udp"])", "static = 53\n      to     = 5353\n"},
             {R"("ports": ["web"])",
              "ports | ports: the group's network has no port \"web\". Its ports are: http"},
             {R"("image": "nginx:")", "image | image: \"nginx:\": the tag"},
             {R"("volumes": ["data"])", "volumes | volumes: expected \"host:container\""},
             {R"("volumes": ["a:b"])", "is not an absolute path"},
             {R"("work_dir": "app")", "work_dir | "},
             {R"("mount": [{"target": "data"}])", "mount | mount: target"},
             {R"("ulimit": [{"nofile": "1:2:3"}])", "ulimit | ulimit.nofile"},
         })
        EXPECT_THAT(container_errors(container_group(config)), ElementsAre(HasSubstr(message))) << config;
}

TEST(ContainerChecks, AcceptsWhatSomeNodeRuns) {
    for (const char* config : {
             R"("image": "host:5000/app:1", "ports": ["http"], "volumes": ["a:/b:ro"], "work_dir": "/")",
             R"("image": "${meta.image}:", "ports": ["${meta.port}"], "work_dir": "${NOMAD_TASK_DIR}")",
             R"("ports": ["8080:80"], "network_mode": "host")",
             R"("ports": ["8080:80"], "network_mode": "${meta.mode}")",
         })
        EXPECT_THAT(container_errors(container_group(config)), ElementsAre()) << config;
    EXPECT_THAT(container_errors(container_group(R"("ports": ["8080:80"])", "bridge")), ElementsAre());
    auto other_driver = container_group(R"("work_dir": "app")");
    other_driver.mutable_tasks(0)->set_driver("podman");
    EXPECT_THAT(container_errors(other_driver), ElementsAre());
}

TEST(ContainerChecks, WarnsOfAPortThatNoTaskPublishes) {
    auto group = container_group("");
    EXPECT_THAT(port_warnings(group),
                ElementsAre(HasSubstr(R"(Add ports = ["http"] to the config of task "t")")));
    EXPECT_THAT(port_warnings(container_group(R"("ports": ["http"])")), ElementsAre());
    EXPECT_THAT(port_warnings(container_group(R"("network_mode": "host")")), ElementsAre());
    EXPECT_THAT(port_warnings(container_group("", "bridge")), ElementsAre());
    group.add_tasks()->set_driver("exec");
    EXPECT_EQ(port_warnings(group).size(), 1U);
    group.mutable_networks(0)->mutable_dynamic_ports(0)->set_to(0);
    EXPECT_THAT(port_warnings(group), ElementsAre());
}

TEST(ContainerChecks, WarnsOfAVolumeNameThatIsAPath) {
    const auto warnings_of = [](const std::string& config, const std::string& template_path = "local/a") {
        Job job;
        auto& group = *job.add_task_groups() = container_group(R"("ports": ["http"], )" + config);
        group.mutable_tasks(0)->add_templates()->set_dest_path(template_path);
        return job_warnings(job);
    };
    const std::string volume = R"("volumes": ["pgdata:/data"])";
    EXPECT_THAT(warnings_of(volume), ElementsAre(HasSubstr(R"("pgdata" is no named volume)")));
    EXPECT_THAT(warnings_of(volume, "pgdata/seed.sql"), ElementsAre());
    EXPECT_THAT(warnings_of(volume + R"(, "volume_driver": "local")"), ElementsAre());
    EXPECT_THAT(warnings_of(R"("volumes": ["local:/a", "/srv:/b", "${x}:/c"])"), ElementsAre());
}

TEST(ContainerChecks, WarnsOfHabitsThatMeanSomethingElseHere) {
    const auto warnings_of = [](const TaskGroup& group) {
        Job job;
        *job.add_task_groups() = group;
        return job_warnings(job);
    };
    auto group = container_group(R"("ports": ["http"], "volumes": ["./html:/www", "local/a:/a"])");
    EXPECT_THAT(warnings_of(group), ElementsAre(HasSubstr(R"(volume "./html:/www" is an empty directory)")));
    auto& task = *group.mutable_tasks(0);
    task.add_templates()->set_embedded_tmpl(R"({{ env "MODE" }} {{ with $x }}{{ $x.Env.A }}{{ end }})");
    EXPECT_THAT(warnings_of(group), ElementsAre());
    task.add_templates()->set_embedded_tmpl("mode={{ .Env.MODE }}");
    task.set_driver("${oci}");
    EXPECT_THAT(warnings_of(group),
                ElementsAre(HasSubstr(R"(write driver = "oci")"), HasSubstr(R"(write env "MODE")")));
}

}  // namespace
}  // namespace drover::model
