// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/bundle.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "base/files.h"
#include "drivers/bundle/capabilities.h"
#include "drivers/bundle/seccomp.h"

namespace drover::drivers::oci {
namespace {

using nlohmann::json;

Bundle bundle() {
    Bundle b;
    b.root = "/b/root";
    b.args = {"/bin/sh", "-c", "exit"};
    b.env = {"A=1"};
    b.work_dir = "/local";
    b.uid = 7;
    b.gid = 8;
    b.groups = {9};
    b.capabilities = b.held_capabilities = {"CAP_CHOWN"};
    b.mounts = {{"/usr", "/usr", {"ro", "nosuid"}}};
    b.devices = {{"/dev/x", 'b', 1, 2, 0640, 3, 4, "rw"}};
    b.cgroup = "drover/t/container";
    return b;
}

const json* find(const json& list, const char* key, const std::string& value) {
    for (const json& item : list)
        if (item.at(key) == value) return &item;
    return nullptr;
}

TEST(OciBundle, AFileGetsNoRecursiveOptions) {
    Bundle with_file = bundle();
    with_file.mounts = {{.source = "/bin/sh", .destination = "/sh", .options = {"ro"}, .is_file = true}};
    const json config = json::parse(config_json(with_file));
    EXPECT_EQ(config["mounts"].back()["options"], json({"rbind", "ro"}));
}

TEST(OciBundle, DescribesTheContainer) {
    json config = json::parse(config_json(bundle()));
    EXPECT_EQ(config["process"]["args"], json({"/bin/sh", "-c", "exit"}));
    EXPECT_EQ(config["process"]["env"], json::array({"A=1"}));
    EXPECT_EQ(config["process"]["cwd"], "/local");
    EXPECT_EQ(config["process"]["user"], json({{"uid", 7}, {"gid", 8}, {"additionalGids", {9}}}));
    for (const char* set : {"bounding", "effective", "inheritable", "permitted", "ambient"})
        EXPECT_EQ(config["process"]["capabilities"][set], json::array({"CAP_CHOWN"})) << set;
    EXPECT_EQ(config["root"], json({{"path", "/b/root"}, {"readonly", true}}));
    EXPECT_EQ(config["linux"]["cgroupsPath"], "/drover/t/container");
    const json* usr = find(config["mounts"], "destination", "/usr");
    ASSERT_TRUE(usr);
    EXPECT_EQ(usr->at("options"), json({"rbind", "ro", "rro", "nosuid", "rnosuid"}));
    EXPECT_EQ(config["linux"]["devices"][0]["type"], "b");
    // All devices are denied, then those given allowed.
    EXPECT_EQ(config["linux"]["resources"]["devices"][0], json({{"allow", false}, {"access", "rwm"}}));
    EXPECT_EQ(config["linux"]["resources"]["devices"][1]["access"], "rw");
    EXPECT_FALSE(config.contains("hostname"));
}

TEST(OciBundle, NamesAnAppArmorProfileOnlyIfItHasOne) {
    Bundle b = bundle();
    EXPECT_FALSE(json::parse(config_json(b))["process"].contains("apparmorProfile"));
    b.apparmor_profile = "name";
    EXPECT_EQ(json::parse(config_json(b))["process"]["apparmorProfile"], "name");
}

TEST(OciBundle, NamespacesFollowTheModes) {
    auto types = [](const Bundle& b) {
        std::vector<std::string> out;
        const json config = json::parse(config_json(b));
        for (const json& item : config["linux"]["namespaces"]) out.push_back(item["type"]);
        return out;
    };
    Bundle b = bundle();
    EXPECT_EQ(types(b), (std::vector<std::string>{"mount", "pid", "ipc"}));
    b.private_pid = false;
    b.private_ipc = false;
    EXPECT_EQ(types(b), (std::vector<std::string>{"mount"}));
    const json config = json::parse(config_json(b));
    EXPECT_EQ(find(config["mounts"], "destination", "/dev/shm")->at("source"), "/dev/shm");
    b.hostname = "h";
    EXPECT_EQ(types(b), (std::vector<std::string>{"mount", "uts"}));
    EXPECT_EQ(json::parse(config_json(b))["hostname"], "h");
}

TEST(OciBundle, UserNamespacesMapIds) {
    Bundle b = bundle();
    b.id_map = IdMap{100'000, 65'536};
    b.no_new_privileges = true;
    b.rlimits = {{"RLIMIT_NOFILE", 10, 20}};
    const json config = json::parse(config_json(b));
    // runc 1.2.8 and 1.3.3 refuse a mount over the root.
    EXPECT_FALSE(find(config["mounts"], "destination", "/"));
    EXPECT_EQ(config["root"]["path"], "/b/root");
    EXPECT_EQ(config["linux"]["uidMappings"],
              json::array({{{"containerID", 0}, {"hostID", 100'000}, {"size", 65'536}}}));
    EXPECT_EQ(config["linux"]["gidMappings"], config["linux"]["uidMappings"]);
    EXPECT_EQ(config["process"]["noNewPrivileges"], true);
    EXPECT_EQ(config["process"]["rlimits"],
              json::array({{{"type", "RLIMIT_NOFILE"}, {"soft", 10}, {"hard", 20}}}));
}

TEST(Seccomp, CapabilitiesOpenWhatTheyAreFor) {
    auto denied = [](const std::vector<std::string>& capabilities, const std::string& call) {
        const json profile = json::parse(default_seccomp_profile(capabilities));
        for (const json& rule : profile["syscalls"])
            for (const json& name : rule["names"])
                if (name == call && !rule.contains("args")) return true;
        return false;
    };
    for (const char* call : {"mount", "bpf", "keyctl", "clone3", "reboot", "io_uring_setup"})
        EXPECT_TRUE(denied({}, call)) << call;
    for (const char* call : {"read", "execve", "ptrace", "clone"}) EXPECT_FALSE(denied({}, call)) << call;
    EXPECT_FALSE(denied({"CAP_SYS_ADMIN"}, "mount"));
    EXPECT_FALSE(denied({"CAP_SYS_ADMIN"}, "clone3"));
    EXPECT_TRUE(denied({"CAP_SYS_ADMIN"}, "keyctl"));
    EXPECT_EQ(load_seccomp_profile("/no/such/file").error().code(), Code::NotFound);
    EXPECT_NE(load_seccomp_profile("/proc/self/comm").error().message().find("/proc/self/comm"), std::string::npos);
}

// Any bytes may be in a job's environment; the file must stay JSON.
TEST(OciBundle, SurvivesBytesThatAreNoText) {
    Bundle b = bundle();
    b.env = {"A=\xff\xfe\"\n"};
    EXPECT_TRUE(json::accept(config_json(b)));
}

TEST(OciBundle, TheRootHasAPlaceForEachMount) {
    char name[] = "/tmp/drover-oci-XXXXXX";
    ASSERT_NE(::mkdtemp(name), nullptr);
    const std::string dir = name;
    ASSERT_TRUE(make_dirs(dir + "/host/usr/bin"));
    ASSERT_EQ(::symlink("usr/bin", (dir + "/host/bin").c_str()), 0);
    ASSERT_TRUE(write_file(dir + "/host/file", "x"));
    ASSERT_TRUE(make_dirs(dir + "/host/proc"));
    auto image = image_view(dir + "/host");
    ASSERT_TRUE(image);
    EXPECT_EQ(image->entries, (std::vector<HostView::Entry>{{dir + "/host/file", "/file", false},
                                                            {dir + "/host/usr", "/usr", true}}));
    EXPECT_FALSE(image_view(dir + "/nowhere"));
    EXPECT_EQ(image->symlinks, (std::vector<HostView::Symlink>{{dir + "/host/bin", "/bin", "usr/bin"}}));
    HostView view = host_view({{dir + "/host/usr", "/usr"},
                               {dir + "/host/file", "/etc/file"},
                               {dir + "/host/missing", "/missing"}});
    ASSERT_EQ(view.entries.size(), 2u);
    view.symlinks = image->symlinks;
    for (int again = 0; again < 2; ++again) {
        ASSERT_TRUE(make_root(dir + "/root", view, {"/proc", "/run/x"}));
        EXPECT_TRUE(path_exists(dir + "/root/usr"));
        EXPECT_EQ(read_file(dir + "/root/etc/file").value(), "");
        char target[16] = {};
        EXPECT_EQ(::readlink((dir + "/root/bin").c_str(), target, sizeof target), 7);
        EXPECT_TRUE(path_exists(dir + "/root/run/x"));
    }
    ASSERT_TRUE(remove_tree(dir));
}

// A symlink is made again only where it leads to the same thing for the task.
TEST(OciBundle, SymlinksOfTheMachineStayOrAreFollowed) {
    char name[] = "/tmp/drover-oci-XXXXXX";
    ASSERT_NE(::mkdtemp(name), nullptr);
    const std::string dir = name, usr = dir + "/usr", bin = dir + "/bin", tool = usr + "/bin/tool";
    ASSERT_TRUE(make_dirs(usr + "/bin"));
    ASSERT_TRUE(write_file(tool, "x"));
    ASSERT_EQ(::symlink("usr/bin", bin.c_str()), 0);
    ASSERT_EQ(::symlink("nowhere", (dir + "/dangling").c_str()), 0);
    using Links = std::vector<HostView::Symlink>;
    using Entries = std::vector<HostView::Entry>;
    HostView kept = host_view({{usr, usr}, {bin, bin}, {dir + "/dangling", dir + "/dangling"}});
    EXPECT_EQ(kept.symlinks, (Links{{bin, bin, "usr/bin"}}));
    EXPECT_EQ(kept.entries, (Entries{{usr, usr, true}}));
    HostView alone = host_view({{bin, bin}});
    EXPECT_EQ(alone.symlinks, Links());
    EXPECT_EQ(alone.entries, (Entries{{usr + "/bin", bin, true}}));
    HostView elsewhere = host_view({{usr, usr}, {bin, "/sbin"}, {bin + "/tool", "/tool"}});
    EXPECT_EQ(elsewhere.symlinks, Links());
    EXPECT_EQ(elsewhere.entries,
              (Entries{{usr + "/bin", "/sbin", true}, {bin + "/tool", "/tool", false}, {usr, usr, true}}));
    ASSERT_TRUE(remove_tree(dir));
}

TEST(OciBundle, WritableRootsAreOverlays) {
    if (::geteuid() != 0) GTEST_SKIP() << "needs root";
    char name[] = "/tmp/drover-oci-XXXXXX";
    ASSERT_NE(::mkdtemp(name), nullptr);
    const std::string dir = name;
    ASSERT_TRUE(make_dirs(dir + "/lower"));
    ASSERT_EQ(::chmod((dir + "/lower").c_str(), 01777), 0);
    ASSERT_EQ(::chown((dir + "/lower").c_str(), 12, 34), 0);
    Bundle b = bundle();
    EXPECT_EQ(json::parse(config_json(b))["root"]["readonly"], true);
    b.writable_root = true;
    b.overlays = {{dir + "/lower", dir + "/a,b:c\\d", "/etc"}};
    const json config = json::parse(config_json(b));
    EXPECT_EQ(config["root"]["readonly"], false);
    const json* overlay = find(config["mounts"], "destination", "/etc");
    ASSERT_TRUE(overlay);
    EXPECT_EQ((*overlay)["type"], "overlay");
    EXPECT_EQ((*overlay)["options"],
              json({"nosuid", "nodev", "lowerdir=" + dir + "/lower", "upperdir=" + dir + "/a\\,b\\:c\\\\d/upper",
                    "workdir=" + dir + "/a\\,b\\:c\\\\d/work"}));
    for (int again = 0; again < 2; ++again) ASSERT_TRUE(make_layers(b.overlays));
    struct stat info {};
    ASSERT_EQ(::stat((dir + "/a,b:c\\d/upper").c_str(), &info), 0);
    EXPECT_EQ(info.st_mode & 07777, 01777u);
    EXPECT_EQ(info.st_uid, 12u);
    EXPECT_EQ(info.st_gid, 34u);
    ASSERT_TRUE(remove_tree(dir));
}

TEST(Capabilities, DefaultsAddsAndDrops) {
    auto none = task_capabilities(default_capabilities(), {}, {});
    ASSERT_TRUE(none);
    EXPECT_EQ(none->size(), default_capabilities().size());
    EXPECT_EQ(*task_capabilities(default_capabilities(), {"net_bind_service"}, {"ALL"}),
              std::vector<std::string>{"CAP_NET_BIND_SERVICE"});
    auto dropped = task_capabilities(default_capabilities(), {}, {"CAP_CHOWN"});
    EXPECT_EQ(std::count(dropped->begin(), dropped->end(), "CAP_CHOWN"), 0);
    EXPECT_EQ(*task_capabilities({"chown"}, {}, {}), std::vector<std::string>{"CAP_CHOWN"});

    EXPECT_TRUE(task_capabilities({}, {}, {})->empty());
    EXPECT_FALSE(task_capabilities({}, {"chown"}, {}));
    auto refused = task_capabilities(default_capabilities(), {"sys_admin", "chown"}, {});
    ASSERT_FALSE(refused);
    EXPECT_EQ(refused.error().code(), Code::PermissionDenied);
    EXPECT_EQ(refused.error().message(), "cap_add: the agent's plugin config (allow_caps) does not allow sys_admin");
    EXPECT_TRUE(task_capabilities({"all"}, {"sys_admin"}, {}));
    auto unknown = task_capabilities(default_capabilities(), {}, {"flying"});
    ASSERT_FALSE(unknown);
    EXPECT_EQ(unknown.error().message(), "cap_drop: \"flying\" is not a Linux capability");
}

}  // namespace
}  // namespace drover::drivers::oci
