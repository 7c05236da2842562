// SPDX-License-Identifier: Apache-2.0
// What can be said without a daemon: how a name and a job's config are read, and what a container is made of.
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "base/files.h"
#include "base/image_ref.h"
#include "base/json.h"
#include "drivers/container/container_spec.h"
#include "drivers/container/image_config.h"
#include "drivers/docker/docker_request.h"
#include "drivers/docker/docker_task.h"
#include "drivers/docker/engine.h"
#include "drivers/images/registry_auth.h"
#include "plugin-sdk/wire/msgpack.h"

namespace drover::drivers {
namespace {

using nlohmann::json;

TEST(ImageRef, IsReadAsDockerReadsIt) {
    struct Case {
        std::string text, registry, repository, version;
    };
    const std::string digest = "sha256:" + std::string(64, 'a');
    for (const Case& c : std::vector<Case>{{"redis", "docker.io", "redis", "latest"},
                                           {"redis:7", "docker.io", "redis", "7"},
                                           {"team/app", "docker.io", "team/app", "latest"},
                                           {"host:5000/app", "host:5000", "host:5000/app", "latest"},
                                           {"localhost/app:1", "localhost", "localhost/app", "1"},
                                           {"https://quay.io/a/b:2", "quay.io", "quay.io/a/b", "2"},
                                           {"a@" + digest, "docker.io", "a", digest},
                                           {"a:1@" + digest, "docker.io", "a", digest}}) {
        auto image = parse_image(c.text);
        ASSERT_TRUE(image) << c.text;
        EXPECT_EQ(image->registry, c.registry) << c.text;
        EXPECT_EQ(image->repository, c.repository) << c.text;
        EXPECT_EQ(image->version(), c.version) << c.text;
    }
    for (const char* bad : {"", "a:", "a@sha256:1", "a b", "a/", ":1", "a?x=1"})
        EXPECT_FALSE(parse_image(bad)) << bad;
    EXPECT_FALSE(parse_image("docker://docker://host.example/app"));
}

TEST(Engine, SpeaksWhatTheDaemonKnows) {
    EXPECT_EQ(*choose_api("1.44", "1.52"), "1.44");  // docker 29
    EXPECT_EQ(*choose_api("1.24", "1.43"), "1.43");
    EXPECT_EQ(*choose_api("", "1.41"), "1.41");
    EXPECT_EQ(choose_api("1.60", "1.70").error().message(),
              "docker daemon: supports API versions 1.60 to 1.70, but this driver needs 1.25 to 1.44");
    EXPECT_FALSE(choose_api("1.12", "1.24"));
    EXPECT_FALSE(choose_api("1.24", "none"));
}

TEST(Engine, AMacAddressIsWhereTheDaemonLooksForIt) {
    const json body =
        json::parse(R"({"Image":"a","NetworkingConfig":{"EndpointsConfig":{"own":{"MacAddress":"02:1"}}}})");
    EXPECT_EQ(body_for_api(body, "1.44"), body);
    EXPECT_EQ(body_for_api(body, "1.43"),
              json::parse(R"({"Image":"a","MacAddress":"02:1","NetworkingConfig":{"EndpointsConfig":{"own":{}}}})"));
}

TEST(Engine, DockersOwnSeccompProfileHasANameForNewerDaemonsOnly) {
    const json body = json::parse(R"({"HostConfig":{"SecurityOpt":["seccomp=builtin","label=disable"]}})");
    EXPECT_EQ(body_for_api(body, "1.42"), body);
    EXPECT_EQ(body_for_api(body, "1.41")["HostConfig"]["SecurityOpt"], json({"label=disable"}));
}

TEST(Network, TheGatewayIsThatOfTheDefaultRoute) {
    const std::string
        head = "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n",
        own = "eth0\t00001AAC\t00000000\t0001\t0\t0\t0\t00F0FFFF\t0\t0\t0\n";
    EXPECT_EQ(default_gateway(head + own + "eth0\t00000000\t01001AAC\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"),
              "172.26.0.1");
    EXPECT_EQ(default_gateway(head + own), "");
    EXPECT_EQ(default_gateway(""), "");
}

class SpecTest : public ::testing::Test {
 protected:
    void SetUp() override {
        char name[] = "/tmp/drover-spec-XXXXXX";
        ASSERT_NE(::mkdtemp(name), nullptr);
        dir_ = name;
        ASSERT_TRUE(make_dirs(dir_ + "/web/local", 0755));
        task_.id = "a1/web/1";
        task_.name = "web";
        task_.alloc_id = "a1";
        task_.alloc_dir = dir_;
        task_.resources.memory_mb = 64;
        task_.resources.cpu_mhz = 500;
    }
    void TearDown() override { EXPECT_TRUE(remove_tree(dir_)); }
    Result<json> request() {
        DROVER_TRY(const auto spec, container_spec(task_, config_, plugin_, facts_));
        return docker_request(spec, task_, config_, plugin_, facts_);
    }
    json host() {
        auto spec = request();
        EXPECT_TRUE(spec) << spec.error().message();
        return spec ? (*spec)["HostConfig"] : json();
    }
    std::string error() {
        auto spec = request();
        return spec ? "" : spec.error().message();
    }
    std::string dir_;
    sdk::TaskConfig task_;
    DockerTaskConfig config_;
    DockerPluginConfig plugin_;
    ContainerFacts facts_{.image = "sha256:1", .owner = "me", .cores = 4, .runtimes = {"runc"}};
};

TEST_F(SpecTest, LimitsFollowTheTasksResources) {
    EXPECT_EQ(host()["Memory"], 64 << 20);
    EXPECT_EQ(host()["MemorySwap"], 64 << 20);
    EXPECT_EQ(host()["CpuShares"], 500);
    task_.resources.cpu_mhz = 300'000;  // a large machine as a whole
    EXPECT_EQ(host()["CpuShares"], 262'144);
    config_.memory_hard_limit = 128;
    EXPECT_EQ(host()["Memory"], 128 << 20);
    EXPECT_EQ(host()["MemoryReservation"], 64 << 20);
    task_.resources.memory_max_mb = -1;  // as much as there is
    EXPECT_FALSE(host().contains("Memory"));
    EXPECT_FALSE(host().contains("MemorySwap"));
    EXPECT_EQ(host()["MemoryReservation"], 64 << 20);
    task_.resources.memory_max_mb = 0;
    config_.memory_hard_limit = 32;
    EXPECT_EQ(error(), "memory_hard_limit: must be at least the task's memory (64 MB), found 32 MB");
    config_.memory_hard_limit = 0;
    config_.cpu_hard_limit = true;
    task_.resources.linux_resources.compute_fraction = 0.25;
    EXPECT_EQ(host()["CpuQuota"], 100'000);  // a quarter of four cores
    EXPECT_EQ(host()["CpuPeriod"], 100'000);
    config_.cpuset_cpus = "0-1";
    EXPECT_EQ(host()["CpusetCpus"], "0-1");
    task_.resources.linux_resources.cpuset_cpus = "3";
    EXPECT_EQ(host()["CpusetCpus"], "3");
    plugin_.pids_limit = 10;
    EXPECT_EQ(host()["PidsLimit"], 10);
    config_.pids_limit = 11;
    EXPECT_EQ(error(), "pids_limit: the agent allows at most 10, found 11");
}

TEST_F(SpecTest, PortsArePublishedAtTheAllocations) {
    task_.resources.ports = {{.label = "http", .host_port = 20001, .to = 80, .host_ip = "192.0.2.7"}};
    config_.ports = {"http"};
    auto spec = request();
    ASSERT_TRUE(spec);
    EXPECT_EQ((*spec)["HostConfig"]["PortBindings"]["80/tcp"],
              json::parse(R"([{"HostIp":"192.0.2.7","HostPort":"20001"}])"));
    EXPECT_TRUE((*spec)["ExposedPorts"].contains("80/udp"));
    // In an allocation's network the agent forwards the ports.
    facts_.network_container = "abc";
    EXPECT_EQ(host()["NetworkMode"], "container:abc");
    EXPECT_FALSE(host().contains("PortBindings"));
}

TEST_F(SpecTest, PortsOfTheTasksOwnNetworkAreAllPublished) {
    task_.resources.networks = {{.device = "",
                                 .cidr = "",
                                 .ip = "192.0.2.7",
                                 .mbits = 0,
                                 .reserved_ports = {{"admin", 9000}},
                                 .dynamic_ports = {{"http-1", 20001}}}};
    task_.env = {{"NOMAD_PORT_admin", "9000"}, {"NOMAD_PORT_http_1", "20001"}};
    config_.port_map = {{"http-1", 80}};
    auto spec = request();
    ASSERT_TRUE(spec) << spec.error().message();
    EXPECT_EQ((*spec)["HostConfig"]["PortBindings"]["80/tcp"],
              json::parse(R"([{"HostIp":"192.0.2.7","HostPort":"20001"}])"));
    EXPECT_EQ((*spec)["HostConfig"]["PortBindings"]["9000/udp"],
              json::parse(R"([{"HostIp":"192.0.2.7","HostPort":"9000"}])"));
    EXPECT_EQ((*spec)["HostConfig"]["PortBindings"].size(), 4u);
    EXPECT_EQ((*spec)["Env"],
              json({"NOMAD_PORT_admin=9000", "NOMAD_PORT_http_1=80", "NVIDIA_VISIBLE_DEVICES=void"}));
    config_.port_map = {{"db", 5432}};
    EXPECT_EQ(error(), "port_map: the task's network has no port \"db\"");
}

TEST_F(SpecTest, AContainersOwnAddressIsTold) {
    task_.resources.ports = {{.label = "http", .host_port = 20001, .to = 80, .host_ip = "192.0.2.7"}};
    config_.ports = {"http"};
    ContainerInfo info;
    TaskRecord record;
    EXPECT_FALSE(network_of(record, info));
    info.network = "bridge";
    info.ip = "172.17.0.2";
    info.ipv6 = "2001:db8::2";
    record.ports = container_ports(task_, config_);
    auto network = network_of(record, info);
    ASSERT_TRUE(network);
    EXPECT_EQ(network->address, "172.17.0.2");
    EXPECT_EQ(network->port_map, (std::map<std::string, int32_t>{{"http", 80}}));
    EXPECT_FALSE(network->auto_advertise);
    record.advertise_ipv6 = true;
    network = network_of(record, info);
    EXPECT_EQ(network->address, "2001:db8::2");
    EXPECT_TRUE(network->auto_advertise);
}

// What a job writes, in the daemon's words.
TEST_F(SpecTest, EveryKeyIsWhereTheApiHasIt) {
    using sdk::Value;
    auto config = docker_task_schema().decode(sdk::msgpack_encode(Value::Map{
        {"image", "app:1"},
        {"network_mode", "own"},
        {"network_aliases", Value::List{"db"}},
        {"ipv4_address", "192.0.2.5"},
        {"ipv6_address", "2001:db8::5"},
        {"mac_address", "02:42:ac:11:00:02"},
        {"extra_hosts", Value::List{"db:192.0.2.9"}},
        {"dns_servers", Value::List{"192.0.2.53"}},
        {"dns_search_domains", Value::List{"own.test"}},
        {"dns_options", Value::List{"ndots:1"}},
        {"storage_opt", Value::Map{{"size", "1G"}}},
        {"volume_driver", "local"},
        {"cgroupns", "private"},
        {"uts_mode", "host"},
        {"oom_score_adj", 5},
        {"group_add", Value::List{"wheel"}},
        {"interactive", true},
        {"mount", Value::List{Value::Map{{"type", "volume"},
                                         {"source", "data"},
                                         {"target", "/data"},
                                         {"volume_options", Value::Map{{"no_copy", true}}}}}}}));
    ASSERT_TRUE(config) << config.error().message();
    config_ = *config;
    plugin_.volumes = DockerVolumes{.enabled = true, .selinuxlabel = ""};
    plugin_.allowed_modes = DockerAllowedModes{.ipc = {}, .pid = {}, .userns = {}, .uts = {"host"}};
    auto spec = request();
    ASSERT_TRUE(spec) << spec.error().message();
    EXPECT_EQ((*spec)["NetworkingConfig"], json::parse(R"({"EndpointsConfig":{"own":{"Aliases":["db"],
        "MacAddress":"02:42:ac:11:00:02",
        "IPAMConfig":{"IPv4Address":"192.0.2.5","IPv6Address":"2001:db8::5"}}}})"));
    EXPECT_EQ((*spec)["OpenStdin"], true);
    const json& host = (*spec)["HostConfig"];
    const json expected = json::parse(R"({"NetworkMode":"own","ExtraHosts":["db:192.0.2.9"],
        "Dns":["192.0.2.53"],"DnsSearch":["own.test"],"DnsOptions":["ndots:1"],"StorageOpt":{"size":"1G"},
        "VolumeDriver":"local","CgroupnsMode":"private","UTSMode":"host","OomScoreAdj":5,"GroupAdd":["wheel"]})");
    for (const auto& [key, value] : expected.items()) EXPECT_EQ(host.value(key, json()), value) << key;
    EXPECT_EQ(host["Mounts"][0]["VolumeOptions"]["NoCopy"], true) << host["Mounts"].dump();
}

TEST_F(SpecTest, RuntimesAreTheOperatorsDecision) {
    facts_.runtimes = {"runc", "kata", "nvidia2"};
    config_.runtime = "kata";
    EXPECT_EQ(error(), "runtime: the agent allows runc, nvidia, found \"kata\" (allow_runtimes)");
    plugin_.allow_runtimes = {"kata", "nvidia2"};
    EXPECT_EQ(host()["Runtime"], "kata");
    config_.runtime = "";
    plugin_.nvidia_runtime = "nvidia2";
    task_.device_env = {{"NVIDIA_VISIBLE_DEVICES", "GPU-1"}};
    EXPECT_EQ(host()["Runtime"], "nvidia2");
}

TEST_F(SpecTest, GpusAreAskedForByRuntimeOrRequest) {
    task_.device_env = {{"NVIDIA_VISIBLE_DEVICES", "GPU-1,GPU-2"}};
    EXPECT_EQ(host()["DeviceRequests"][0]["DeviceIDs"], json({"GPU-1", "GPU-2"}));
    EXPECT_EQ(host()["DeviceRequests"][0]["Capabilities"], json::parse(R"([["gpu"]])"));
    facts_.runtimes = {"runc", "nvidia"};
    EXPECT_EQ(host()["Runtime"], "nvidia");
    EXPECT_FALSE(host().contains("DeviceRequests"));
    config_.runtime = "runc";
    EXPECT_EQ(error(), "runtime: the task has NVIDIA devices, which need \"nvidia\", found \"runc\"");
}

TEST_F(SpecTest, GpusUseCdiOnlyIfTheDaemonSupportsIt) {
    task_.device_env = {{"NVIDIA_VISIBLE_DEVICES", "GPU-1"}};
    task_.cdi_devices = {"nvidia.com/gpu=GPU-1"};
    facts_.runtimes = {"runc", "nvidia"};
    EXPECT_EQ(host()["Runtime"], "nvidia");
    facts_.daemon_supports_cdi = true;
    EXPECT_FALSE(host().contains("Runtime"));
    EXPECT_EQ(host()["DeviceRequests"],
              json::parse(R"([{"Driver":"cdi","DeviceIDs":["nvidia.com/gpu=GPU-1"]}])"));
}

TEST_F(SpecTest, CdiHooksNeedTheDaemon) {
    task_.cdi_devices = {"x.com/y=0"};
    facts_.cdi_edits.hooks.emplace_back().path = "/hook";
    EXPECT_TRUE(error().starts_with("CDI device x.com/y=0: hook /hook requires a Docker daemon with CDI"));
}

TEST_F(SpecTest, AnImageCannotAskForGpus) {
    const auto env = [&] { return request().value()["Env"]; };
    EXPECT_EQ(env(), json({"NVIDIA_VISIBLE_DEVICES=void"}));
    task_.env = {{"NVIDIA_VISIBLE_DEVICES", "all"}};
    EXPECT_EQ(env(), json({"NVIDIA_VISIBLE_DEVICES=all"}));
    task_.env = {};
    facts_.runtimes = {config_.runtime = "nvidia"};
    EXPECT_EQ(env(), json::array());
}

TEST_F(SpecTest, NoTasksPrivateDirectoryIsMounted) {
    ASSERT_TRUE(make_dirs(dir_ + "/web/private"));
    ASSERT_EQ(::symlink("../private", (dir_ + "/web/local/link").c_str()), 0);
    for (const auto& source :
         std::vector<std::string>{"private", "../other/private/words", "local/link", dir_ + "/web/private"}) {
        config_.volumes = {source + ":/x"};
        EXPECT_NE(error().find("/private is reserved"), std::string::npos) << source;
    }
    config_.volumes = {"../alloc/private:/x", "local/private:/y"};
    EXPECT_EQ(error(), "");
}

TEST_F(SpecTest, ASeccompProfileMustBeARegularFile) {
    ASSERT_EQ(::mkfifo((dir_ + "/web/local/fifo").c_str(), 0600), 0);
    config_.security_opt = {"seccomp=" + dir_ + "/web/local/fifo"};
    EXPECT_NE(error().find("is not a regular file"), std::string::npos);
}

TEST_F(SpecTest, PrivilegesAreTheOperatorsDecision) {
    EXPECT_EQ(host()["CapDrop"], json({"ALL"}));
    EXPECT_EQ(host()["CapAdd"].size(), 13u);
    config_.privileged = true;
    EXPECT_NE(error().find("privileged: "), std::string::npos);
    plugin_.allow_privileged = true;
    EXPECT_EQ(host()["Privileged"], true);
    config_.security_opt = {"seccomp=builtin"};
    EXPECT_EQ(host()["SecurityOpt"], json({"seccomp=builtin"}));
    config_.security_opt = {"seccomp=/no/such/profile.json", "no-new-privileges"};
    EXPECT_NE(error().find("/no/such/profile.json"), std::string::npos);
}

TEST_F(SpecTest, OtherNamespacesAreTheOperatorsDecision) {
    config_.ipc_mode = "private";
    EXPECT_EQ(host()["IpcMode"], "private");
    config_.pid_mode = "host";
    EXPECT_EQ(error(), "pid_mode: the agent's docker plugin does not allow \"host\" (allow_privileged, or pid in "
                       "allowed_modes)");
    plugin_.allowed_modes = DockerAllowedModes{.ipc = {"container:*"}, .pid = {"host"}, .userns = {}, .uts = {}};
    EXPECT_EQ(host()["PidMode"], "host");
    config_.ipc_mode = "container:db";
    EXPECT_EQ(host()["IpcMode"], "container:db");
    config_.ipc_mode = "host";
    EXPECT_NE(error().find("ipc_mode: "), std::string::npos);
    config_.ipc_mode = "";
    for (std::string* mode : {&config_.uts_mode, &config_.userns_mode}) {
        *mode = "host";
        EXPECT_NE(error().find("does not allow \"host\""), std::string::npos);
        *mode = "";
    }
    plugin_.allow_privileged = true;
    config_.userns_mode = "host";
    EXPECT_EQ(host()["UsernsMode"], "host");
}

TEST_F(SpecTest, LabelsCannotBeForged) {
    config_.labels = {{kTaskLabel, "other"}, {"team", "blue"}};
    plugin_.extra_labels = {"task_*", "node_id", "parent_job_id"};
    task_.node_id = "n1";
    task_.task_group_name = "g";
    auto spec = request();
    ASSERT_TRUE(spec);
    EXPECT_EQ((*spec)["Labels"], json({{kTaskLabel, "a1/web/1"},
                                       {kOwnerLabel, "me"},
                                       {kAllocLabel, "a1"},
                                       {"team", "blue"},
                                       {"com.hashicorp.nomad.task_name", "web"},
                                       {"com.hashicorp.nomad.task_group_name", "g"},
                                       {"com.hashicorp.nomad.node_id", "n1"}}));
    task_.parent_job_id = "batch";
    spec = request();
    ASSERT_TRUE(spec);
    EXPECT_EQ((*spec)["Labels"]["com.hashicorp.nomad.parent_job_id"], "batch");
}

TEST_F(SpecTest, PathsStayInTheAllocation) {
    ASSERT_TRUE(make_dirs(dir_ + "/alloc/data", 0755));
    ASSERT_EQ(::symlink("../alloc", (dir_ + "/web/inside").c_str()), 0);
    ASSERT_EQ(::symlink("/etc", (dir_ + "/web/outside").c_str()), 0);
    ASSERT_EQ(::symlink("/nowhere", (dir_ + "/web/dangling").c_str()), 0);
    for (const char* good : {"local", "local/new/dir", "../alloc/data", "inside/data", "./local/../local"})
        EXPECT_TRUE(path_in_alloc(task_, good, "volumes")) << good;
    for (const char* bad :
         {"../..", "outside", "outside/passwd", "dangling", "dangling/x", "new/../../..", "../../etc"})
        EXPECT_FALSE(path_in_alloc(task_, bad, "volumes")) << bad;
    for (const char* bad : {"/etc:/x", "..:/x", ".:/x", "../web:/x", "../other:/x"}) {
        config_.volumes = {bad};
        EXPECT_NE(error().find("volumes are not enabled"), std::string::npos) << bad;
    }
    for (const char* good : {"../alloc:/x", "local:/x", "../other/local:/x"}) {
        config_.volumes = {good};
        EXPECT_EQ(error(), "") << good;
    }
    config_.volumes = {};
    DockerMount mount;
    mount.target = "/data";
    mount.source = "others";
    config_.mount = {mount};
    EXPECT_EQ(error(),
              "mount /data: volumes are not enabled on this agent; cannot mount volume \"others\" "
              "(volumes.enabled)");
    config_.mount = {};
    config_.volumes = {"/etc:/x"};
    plugin_.volumes = DockerVolumes{.enabled = true, .selinuxlabel = "z"};
    EXPECT_EQ(host()["Binds"][3], "/etc:/x:z");
}

// Docker's binds are texts with colons between their parts.
TEST_F(SpecTest, PathsMayHaveColons) {
    task_.name = "web:1";
    ASSERT_TRUE(make_dirs(dir_ + "/web:1/local", 0755));
    facts_.resolv_conf = "/data:2/resolv.conf";
    facts_.hosts = "/data/hosts";
    config_.volumes = {"local/new:/x:ro,rslave", "../alloc:/y"};
    const json made = host();
    EXPECT_EQ(made["Binds"], json({dir_ + "/alloc:/alloc", "/data/hosts:/etc/hosts:ro", dir_ + "/alloc:/y"}));
    std::string said;
    for (const json& mount : made["Mounts"])
        said += fmt::format("{} {} {} {} {}\n", mount["Type"].get<std::string>(),
                            mount["Source"].get<std::string>(), mount["Target"].get<std::string>(),
                            mount.value("ReadOnly", false), mount["BindOptions"].value("Propagation", ""));
    EXPECT_EQ(said, fmt::format("bind {0}/web:1/local /local false \n"
                                "bind {0}/web:1/secrets /secrets false \n"
                                "bind /data:2/resolv.conf /etc/resolv.conf true \n"
                                "bind {0}/web:1/local/new /x true rslave\n",
                                dir_));
    plugin_.volumes = DockerVolumes{.enabled = false, .selinuxlabel = "z"};
    EXPECT_NE(error().find("its path has a colon"), std::string::npos) << error();
}

TEST_F(SpecTest, LogsAreKeptByTheDaemonWithinBounds) {
    EXPECT_EQ(host()["LogConfig"],
              json::parse(R"({"Type":"json-file","Config":{"max-file":"2","max-size":"32m"}})"));
    config_.logging = DockerLogging{.driver = "", .type = "syslog", .config = {{"tag", "x"}}};
    EXPECT_EQ(host()["LogConfig"], json::parse(R"({"Type":"syslog","Config":{"tag":"x"}})"));
    std::swap(plugin_.logging, config_.logging);
    EXPECT_EQ(host()["LogConfig"]["Type"], "syslog");
    config_.logging = DockerLogging{.driver = "", .type = "json-file", .config = {{"max-file", "3"}}};
    EXPECT_EQ(host()["LogConfig"],
              json::parse(R"({"Type":"json-file","Config":{"max-file":"3","max-size":"32m"}})"));
}

TEST(RegistryAuth, FindsCredentialsWhereDockerWould) {
    char dir[] = "/tmp/drover-auth-XXXXXX";
    ASSERT_NE(::mkdtemp(dir), nullptr);
    const std::string config = std::string(dir) + "/config.json";
    ASSERT_TRUE(write_file(
        std::string(dir) + "/docker-credential-test",
        "#!/bin/sh\nread server\n[ $server = none.example ] && { echo credentials not found in native "
        "keychain; exit 1; }\necho \"{\\\"Username\\\":\\\"$server\\\",\\\"Secret\\\":\\\"s\\\"}\"\n",
        0700));
    ::setenv("PATH", (std::string(dir) + ":/usr/bin:/bin").c_str(), 1);
    ASSERT_TRUE(write_file(
        config, R"({"auths":{"a.example":{"auth":"YW5uOnBhc3M6d29yZA=="},"bad.example":{"auth":"%"}},
                                       "credHelpers":{"h.example":"test"}})"));
    DockerTaskConfig task;
    DockerPluginConfig plugin;
    const auto find = [&](const std::string& registry) {
        return find_credentials(registry, to_image_request(task), to_image_settings(plugin));
    };
    EXPECT_TRUE(find("a.example")->empty());
    plugin.auth = DockerPluginAuth{.config = config, .helper = ""};
    auto found = find("a.example");
    ASSERT_TRUE(found);
    EXPECT_EQ(found->username, "ann");
    EXPECT_EQ(found->password, "pass:word");
    EXPECT_EQ(find("h.example")->username, "h.example");
    EXPECT_TRUE(find("other.example")->empty());
    auto bad = find("bad.example");
    ASSERT_FALSE(bad);
    EXPECT_EQ(bad.error().message().find("%"), std::string::npos);
    plugin.auth->helper = "test";
    EXPECT_EQ(find("other.example")->username, "other.example");
    EXPECT_TRUE(find("none.example")->empty());
    plugin.auth->helper = "missing";
    EXPECT_FALSE(find("other.example"));
    task.auth = DockerAuth{.username = "own", .password = "p", .email = "", .server_address = ""};
    EXPECT_EQ(find("a.example")->username, "own");
    ASSERT_TRUE(remove_tree(dir));
}

}  // namespace
}  // namespace drover::drivers
