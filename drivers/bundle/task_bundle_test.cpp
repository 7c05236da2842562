// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/task_bundle.h"

#include <gtest/gtest.h>
#include <sched.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <unistd.h>

#include <algorithm>
#include <thread>

#include "base/files.h"
#include "drivers/bundle/cdi_edits.h"

namespace drover::drivers::oci {
namespace {

sdk::TaskConfig task() {
    sdk::TaskConfig t;
    t.id = "a/web/1";
    t.name = "web";
    t.alloc_dir = "/data/alloc/a";
    t.env = {{"A", "1"}};
    return t;
}

Result<Bundle> make(const sdk::TaskConfig& t, const IsolationTaskConfig& config = {},
                    const IsolationPluginConfig& plugin = {}) {
    return task_bundle(t, config, plugin, host_view(default_host_paths()), "/state");
}

const BindMount* find(const Bundle& bundle, const std::string& destination) {
    for (const auto& mount : bundle.mounts)
        if (mount.destination == destination) return &mount;
    return nullptr;
}

TEST(TaskBundle, ShowsTheMachineReadOnlyAndTheTasksOwnDirectories) {
    auto bundle = make(task());
    ASSERT_TRUE(bundle) << bundle.error().message();
    EXPECT_EQ(bundle->root, "/state/root");
    ASSERT_TRUE(find(*bundle, "/usr"));
    EXPECT_EQ(find(*bundle, "/usr")->options[0], "ro");
    EXPECT_EQ(find(*bundle, "/alloc")->source, "/data/alloc/a/alloc");
    for (const char* name : {"local", "secrets", "tmp"}) {
        const auto* mount = find(*bundle, std::string("/") + name);
        ASSERT_TRUE(mount) << name;
        EXPECT_EQ(mount->source, std::string("/data/alloc/a/web/") + name);
        EXPECT_EQ(std::count(mount->options.begin(), mount->options.end(), "ro"), 0);
    }
    EXPECT_EQ(bundle->uid, 65534u);  // nobody
    EXPECT_EQ(bundle->env[0], "A=1");
    EXPECT_TRUE(bundle->env[1].starts_with("PATH="));
    EXPECT_FALSE(bundle->capabilities.empty());
}

TEST(TaskBundle, OnlyMappedUsersBelowRestrictedReachSssd) {
    bool has_own_mounts = false;
    std::thread([&] {
        has_own_mounts = ::unshare(CLONE_NEWNS) == 0 &&
                         ::mount("", "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0 &&
                         ::mount("none", "/var/lib", "tmpfs", 0, nullptr) == 0;
        if (!has_own_mounts) return;
        const std::string socket = "/var/lib/sss/pipes/nss";
        ASSERT_TRUE(make_dirs("/var/lib/sss/pipes"));
        ASSERT_TRUE(write_file(socket, ""));
        const auto reaches = [&](Isolation level, const sdk::UserAccount& account, bool read_only = true) {
            sdk::TaskConfig t = task();
            t.isolation = level;
            t.account = account;
            IsolationTaskConfig config;
            config.readonly_rootfs = read_only;
            const HostView root = task_root(t, config, {}).value();
            return std::ranges::count(root.entries, socket, &HostView::Entry::source) > 0;
        };
        const sdk::UserAccount alice{.uid = 1000, .gid = 1000, .mapped = true};
        EXPECT_TRUE(reaches(Isolation::Baseline, alice));
        EXPECT_FALSE(reaches(Isolation::Baseline, alice, false));
        EXPECT_FALSE(reaches(Isolation::Restricted, alice));
        EXPECT_FALSE(reaches(Isolation::Baseline, {.uid = 1000, .gid = 1000}));
        EXPECT_FALSE(reaches(Isolation::Privileged, {.uid = 0, .gid = 0, .mapped = true}));
    }).join();
    if (!has_own_mounts) GTEST_SKIP() << "cannot create a mount namespace";
}

TEST(TaskBundle, MountsNoLinkThatATaskPutInPlaceOfTheLogs) {
    char dir[] = "/tmp/drover-bundle-XXXXXX";
    ASSERT_TRUE(::mkdtemp(dir));
    sdk::TaskConfig t = task();
    t.alloc_dir = dir;
    ASSERT_TRUE(make_dirs(t.shared_alloc_dir()));
    ASSERT_EQ(::symlink("/etc", (t.shared_alloc_dir() + "/logs").c_str()), 0);
    EXPECT_NE(make(t).error().message().find("is not a directory: a task has replaced it"),
              std::string::npos);
    ASSERT_TRUE(remove_tree(dir));
}

TEST(TaskBundle, RdmaLiftsTheLockedMemoryLimitWhereTheHostPermits) {
    using Limits = std::vector<Rlimit>;
    sdk::TaskConfig t = task();
    EXPECT_EQ(make(t)->rlimits, Limits());
    t.devices = {{"/dev/infiniband/uverbs0", "/dev/null", "rw"}};
    const bool permitted = std::system("ulimit -l unlimited 2>/dev/null") == 0;
    const Limits unlimited{{"RLIMIT_MEMLOCK", UINT64_MAX, UINT64_MAX}};
    EXPECT_EQ(make(t)->rlimits, permitted ? unlimited : Limits());
    IsolationTaskConfig config;
    config.ulimit = {{"memlock", "4096"}};
    EXPECT_EQ(make(t, config)->rlimits, (Limits{{"RLIMIT_MEMLOCK", 4096, 4096}}));
}

TEST(TaskBundle, CdiDoesNotReinstallTheHostsLibraries) {
    const HostView host = host_view({{"/etc", "/etc"}, {"/etc/passwd", "/libcard.so.1"}});
    cdi::Edits edits;
    edits.mounts = {{"/etc/passwd", "/libcard.so.1", "", {}}};
    for (const char* action : {"update-ldcache", "create-symlinks"})
        edits.hooks.push_back({"createContainer", "/hook", {"hook", action}, {}, {}});
    const auto hooks = [&](const HostView& root, std::optional<IdMap> ids) {
        Bundle bundle;
        bundle.id_map = ids;
        EXPECT_TRUE(apply_cdi_edits(edits, root, bundle));
        return bundle.hooks.size();
    };
    EXPECT_EQ(hooks(host_view({{"/etc", "/etc"}}), {}), 2u);
    EXPECT_EQ(hooks(host, {}), 1u);
    EXPECT_EQ(hooks(host, IdMap{100'000, 65'536}), 0u);
}

TEST(TaskBundle, OnlyRootHoldsTheDefaultCapabilities) {
    using Names = std::vector<std::string>;
    IsolationTaskConfig config;
    config.cap_add = {"CAP_chown"};
    EXPECT_EQ(make(task(), config)->held_capabilities, (Names{"CAP_CHOWN", "CAP_NET_BIND_SERVICE"}));
    config.cap_drop = {"all"};
    EXPECT_EQ(make(task(), config)->held_capabilities, Names{"CAP_CHOWN"});
    IsolationPluginConfig plugin;
    plugin.allow_caps = {"net_bind_service"};
    EXPECT_FALSE(make(task(), config, plugin));
    sdk::TaskConfig root = task();
    root.user = "root";
    EXPECT_EQ(make(root)->held_capabilities.size(), 13u);
}

TEST(TaskBundle, FollowsTheJob) {
    sdk::TaskConfig t = task();
    t.user = "root";
    t.mounts = {{"/vol", "/etc", true, "host-to-task", "", ""}};
    t.devices = {{"/dev/nothing", "/dev/null", "rw"}};
    t.network_isolation = sdk::NetworkIsolation{sdk::NetworkMode::Group, "/run/netns/x", {}, sdk::HostsConfig{"h", ""}};
    IsolationPluginConfig plugin;
    plugin.allowed_modes = AllowedModes{.ipc = {"host"}, .pid = {"host"}};
    auto bundle = make(t,
                       {.work_dir = "/local",
                        .pid_mode = "host",
                        .ipc_mode = "host",
                        .cap_add = {},
                        .cap_drop = {"all"}},
                       plugin);
    ASSERT_TRUE(bundle) << bundle.error().message();
    EXPECT_EQ(bundle->uid, 0u);
    EXPECT_EQ(bundle->work_dir, "/local");
    EXPECT_FALSE(bundle->private_pid);
    EXPECT_FALSE(bundle->private_ipc);
    EXPECT_TRUE(bundle->capabilities.empty());
    EXPECT_EQ(*find(*bundle, "/vol"), (BindMount{"/etc", "/vol", {"rslave", "ro"}}));
    ASSERT_EQ(bundle->devices.size(), 1u);
    EXPECT_EQ(bundle->devices[0].major, 1);
    EXPECT_EQ(bundle->devices[0].minor, 3);
    EXPECT_EQ(bundle->hostname, "h");
}

// Volumes and devices' files come in any order; the runtime mounts them in that of the bundle.
TEST(TaskBundle, AMountBelowAnotherComesAfterIt) {
    sdk::TaskConfig t = task();
    t.mounts = {{"/data/sub/deep", "/bin", false, "", "", ""},
                {"/data//./sub/", "/usr", false, "", "", ""},
                {"/other", "/usr", false, "", "", ""},
                {"/data/", "/etc", false, "", "", ""},
                {"/other", "/etc", false, "", "", ""}};
    auto bundle = make(t);
    ASSERT_TRUE(bundle) << bundle.error().message();
    std::string order;
    for (auto it = bundle->mounts.end() - 5; it != bundle->mounts.end(); ++it)
        order += it->destination + "=" + it->source + " ";
    EXPECT_EQ(order, "/other=/usr /data/=/etc /other=/etc /data//./sub/=/usr /data/sub/deep=/bin ");
    const HostView host = host_view({{"/bin", "/opt/x/bin"}, {"/etc", "/opt/x"}, {"/usr", "/opt"}});
    ASSERT_EQ(host.entries.size(), 3u);
    EXPECT_EQ(host.entries[0].destination, "/opt");
    EXPECT_EQ(host.entries[2].destination, "/opt/x/bin");
}

TEST(TaskBundle, TheMachinesNamespacesAreTheOperatorsDecision) {
    IsolationTaskConfig pid, ipc;
    pid.pid_mode = "host";
    ipc.ipc_mode = "host";
    auto refused = make(task(), pid);
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code(), Code::PermissionDenied);
    EXPECT_EQ(refused.error().message(), "pid_mode: the agent's plugin config does not allow \"host\" "
                                         "(default_pid_mode = \"host\", or pid in allowed_modes)");
    IsolationPluginConfig plugin;
    plugin.allowed_modes = AllowedModes{.ipc = {}, .pid = {"*"}};
    EXPECT_TRUE(make(task(), pid, plugin));
    EXPECT_FALSE(make(task(), ipc, plugin));
    plugin.default_ipc_mode = "host";
    EXPECT_TRUE(make(task(), ipc, plugin));
}

TEST(TaskBundle, LayersTheRootWhenItMayBeWritten) {
    IsolationTaskConfig config;
    config.readonly_rootfs = false;
    IsolationPluginConfig plugin;
    auto bundle = make(task(), config, plugin);
    ASSERT_TRUE(bundle) << bundle.error().message();
    EXPECT_TRUE(bundle->writable_root);
    EXPECT_FALSE(find(*bundle, "/usr"));
    ASSERT_FALSE(bundle->overlays.empty());
    EXPECT_EQ(bundle->overlays[0], (Overlay{"/etc", "/state/layers/0", "/etc"}));
    EXPECT_EQ(host_path("/etc/passwd", view_of(*bundle, host_view(default_host_paths()))), "/etc/passwd");
    plugin.userns_host_ids = "100000-165535";
    EXPECT_EQ(make(task(), config, plugin).error().message(),
              "readonly_rootfs = false needs userns_mode = \"host\": tasks have user namespaces");
    config.userns_mode = "host";
    EXPECT_TRUE(make(task(), config, plugin));
}

TEST(TaskBundle, ErrorsNameTheField) {
    sdk::TaskConfig t = task();
    EXPECT_EQ(make(t, {.work_dir = {}, .pid_mode = "shared"}).error().message(),
              "pid_mode: expected \"private\" or \"host\", found \"shared\"");
    t.mounts = {{"/vol", "/no/such", false, "", "", ""}};
    EXPECT_EQ(make(t).error().message(), "mount /vol: \"/no/such\" does not exist");
    t.mounts = {{"vol", "/etc", false, "", "", ""}};
    EXPECT_EQ(make(t).error().message(), "mount: \"vol\" is not an absolute path");
    t.mounts = {{"/vol", "/etc", false, "sideways", "", ""}};
    EXPECT_NE(make(t).error().message().find("found \"sideways\""), std::string::npos);
    t.mounts = {};
    t.devices = {{"/dev/x", "/etc/passwd", ""}};
    EXPECT_EQ(make(t).error().message(), "device /etc/passwd: is not a device node");
}

TEST(TaskBundle, CommandsAreLookedForInTheTasksView) {
    const HostView host = host_view(default_host_paths());
    auto bundle = make(task());
    ASSERT_TRUE(bundle);
    auto find = [&](const std::string& command) {
        return find_command(command, "/local", "/", kDefaultPath, view_of(*bundle, host));
    };
    auto found = find("env");
    ASSERT_TRUE(found);
    EXPECT_TRUE(*found == "/usr/bin/env" || *found == "/bin/env") << *found;
    // What lies outside of it is not found, though the machine has it.
    EXPECT_FALSE(find("/proc/self/exe"));
}

TEST(TaskBundle, ConfinesByDefaultAndAsTheOperatorSays) {
    auto bundle = make(task());
    ASSERT_TRUE(bundle);
    EXPECT_TRUE(bundle->no_new_privileges);
    EXPECT_NE(bundle->seccomp, "");
    EXPECT_FALSE(bundle->id_map);

    IsolationPluginConfig plugin;
    plugin.no_new_privileges = false;
    plugin.seccomp_profile = "unconfined";
    plugin.userns_host_ids = "100000-165535";
    plugin.denied_host_uids = "0-99";
    IsolationTaskConfig config;
    config.ulimit = {{"nofile", "100:200"}};
    bundle = make(task(), config, plugin);
    ASSERT_TRUE(bundle) << bundle.error().message();
    EXPECT_FALSE(bundle->no_new_privileges);
    EXPECT_EQ(bundle->seccomp, "");
    EXPECT_EQ(bundle->id_map, (IdMap{100'000, 65'536}));
    EXPECT_EQ(bundle->rlimits, (std::vector<Rlimit>{{"RLIMIT_NOFILE", 100, 200}}));
    config.pid_mode = "host";
    plugin.allowed_modes = AllowedModes{.ipc = {}, .pid = {"host"}};
    EXPECT_NE(make(task(), config, plugin).error().message().find("userns_mode"), std::string::npos);
    config.userns_mode = "host";
    EXPECT_FALSE(make(task(), config, plugin)->id_map);
    config.ulimit = {{"nofile", "200:100"}};
    EXPECT_EQ(make(task(), config, plugin).error().message(),
              "ulimit: nofile: expected SOFT:HARD or one number, found \"200:100\"");
    sdk::TaskConfig t = task();
    t.user = "root";
    EXPECT_EQ(make(t, {}, plugin).error().code(), Code::PermissionDenied);
}

// The machine has no /drover-app; its other names would lead to its own programs.
TEST(TaskBundle, FollowsTheLinksOfAnImage) {
    char name[] = "/tmp/drover-image-XXXXXX";
    ASSERT_NE(::mkdtemp(name), nullptr);
    const std::string dir = name, program = "#!/bin/sh\n";
    ASSERT_TRUE(make_dirs(dir + "/opt/app"));
    ASSERT_TRUE(write_file(dir + "/opt/app/run", program, 0755));
    ASSERT_EQ(::symlink("opt/app", (dir + "/drover-app").c_str()), 0);
    ASSERT_EQ(::symlink("/opt/app", (dir + "/sbin").c_str()), 0);
    auto image = image_view(dir);
    ASSERT_TRUE(image);
    auto bundle = task_bundle(task(), {}, {}, *image, "/state");
    ASSERT_TRUE(bundle) << bundle.error().message();
    for (const char* command : {"/drover-app/run", "/sbin/run", "run"}) {
        auto found = find_command(command, "/local", "/", kDefaultPath, view_of(*bundle, *image));
        EXPECT_TRUE(found) << found.error().message();
    }
    ASSERT_TRUE(remove_tree(dir));
}

TEST(TaskRoot, ImagesAreTakenFromAllowedPlacesOnly) {
    char name[] = "/tmp/drover-image-XXXXXX";
    ASSERT_NE(::mkdtemp(name), nullptr);
    const std::string dir = name;
    ASSERT_TRUE(make_dirs(dir + "/images/one/usr"));
    ASSERT_TRUE(make_dirs(dir + "/alloc/web/local/two/opt"));
    ASSERT_EQ(::symlink("/etc", (dir + "/alloc/web/local/escape").c_str()), 0);
    sdk::TaskConfig t = task();
    t.alloc_dir = dir + "/alloc";
    IsolationPluginConfig plugin;
    plugin.image_paths = {dir + "/images"};
    auto root = [&](const std::string& image) {
        IsolationTaskConfig config;
        config.image_dir = image;
        return task_root(t, config, plugin);
    };
    ASSERT_TRUE(root(dir + "/images/one"));
    EXPECT_EQ(root(dir + "/images/one")->entries[0].destination, "/usr");
    ASSERT_TRUE(root("local/two"));
    EXPECT_EQ(root("local/two")->entries[0].source, dir + "/alloc/web/local/two/opt");
    for (const std::string& refused : {std::string("/etc"), std::string("local/escape"), dir + "/images/../alloc",
                                       std::string("../../images/one/../.."), dir + "/images-2"}) {
        EXPECT_FALSE(root(refused)) << refused;
    }
    EXPECT_EQ(root("local/escape").error().code(), Code::PermissionDenied);
    EXPECT_EQ(root("local/none").error().code(), Code::NotFound);
    ASSERT_TRUE(remove_tree(dir));
}

TEST(TaskLimits, FollowResourcesAndConfig) {
    sdk::TaskConfig t = task();
    IsolationPluginConfig plugin;
    plugin.pids_limit = 100;
    EXPECT_EQ(task_limits(t, {}, plugin, 4)->pids_max, 100u);
    IsolationTaskConfig config;
    config.pids_limit = 7;
    EXPECT_EQ(task_limits(t, config, plugin, 4)->pids_max, 7u);
    config.pids_limit = 101;
    EXPECT_EQ(task_limits(t, config, plugin, 4).error().message(),
              "pids_limit: the agent's plugin config allows at most 100, found 101");
    config.pids_limit = 0;
    config.cpu_hard_limit = true;
    EXPECT_EQ(task_limits(t, config, plugin, 4).error().code(), Code::FailedPrecondition);
    t.resources.linux_resources.compute_fraction = 0.5;
    auto limits = task_limits(t, config, plugin, 4);
    ASSERT_TRUE(limits);
    EXPECT_EQ(limits->cpu_period_us, 100'000u);
    EXPECT_EQ(limits->cpu_quota_us, 200'000);
    t.resources.memory_mb = 5;
    EXPECT_EQ(task_limits(t, {}, plugin, 4).error().message(),
              "memory: 5 MB is less than the 6 MB that a container needs");
}

}  // namespace
}  // namespace drover::drivers::oci
