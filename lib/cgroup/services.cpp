// SPDX-License-Identifier: Apache-2.0
#include "cgroup/services.h"

#include <libcgroup.h>
#include <unistd.h>

#include <algorithm>
#include <mutex>

#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"

namespace drover::cgroup {
namespace {

constexpr size_t kCgconfigBytesMax = 1 << 20;

// Serializes calls to libcgroup, whose state is global.
std::mutex library;

struct Group {
    ::cgroup* made;
    explicit Group(const std::string& path) : made(::cgroup_new_cgroup(path.c_str())) {}
    Group(const Group&) = delete;
    Group& operator=(const Group&) = delete;
    ~Group() { ::cgroup_free(&made); }
};

// Logs a warning if `error` is a libcgroup failure. It logs the numeric code, because cgroup_strerror()
// returns a wrong message or none for some codes.
void check(int error, std::string_view what, const std::string& where) {
    if (error == 0) return;
    const std::string why =
        error == ECGOTHER ? std::strerror(::cgroup_get_last_errno()) : fmt::format("libcgroup's {}", error);
    log::warn("cgroup", what, {{"at", where}, {"error", why}});
}

// Adds the controllers that every drover cgroup uses, plus cpuset and pids if the configuration mentions them
// (see Cgroup::uses).
void add_controllers(const Group& group, std::string_view configuration) {
    cgroup_mount_point mounted{};
    void* handle = nullptr;
    for (int end = ::cgroup_get_controller_begin(&handle, &mounted); end == 0;
         end = ::cgroup_get_controller_next(&handle, &mounted)) {
        const std::string_view name = mounted.name;
        const bool always = name == "cpu" || name == "cpuacct" || name == "memory" || name == "freezer";
        const bool limits = name == "cpuset" || name == "pids";
        if (always || (limits && configuration.find(name) != std::string_view::npos))
            ::cgroup_add_controller(group.made, mounted.name);
    }
    ::cgroup_get_controller_end(&handle);
}

void make(std::string path, const std::vector<std::string>& configuration) {
    const Group plain(path);
    add_controllers(plain, "");
    // Ignore a failure here. The caller runs Cgroup::create() afterwards, which reports it.
    if (::cgroup_create_cgroup(plain.made, 0) != 0) return;
    for (std::string file : configuration) {
        const int unread = ::cgroup_init_templates_cache(file.data());
        check(unread, "ignoring an unreadable cgconfig file", file);
        if (unread != 0) continue;
        const Group group(path);
        add_controllers(group, read_file(file, kCgconfigBytesMax).value_or(""));
        const int failed =
            ::cgroup_config_create_template_group(group.made, path.data(), CGFLAG_USE_TEMPLATE_CACHE);
        const auto created = Cgroup::open(path);
        const auto unknown =
            failed != 0 && created ? unknown_settings(file, *created) : std::vector<std::string>();
        if (unknown.empty())
            check(failed, "cannot apply a cgconfig template", file);
        else
            log::warn("cgroup", "a cgconfig template has settings that this host's cgroups lack",
                      {{"at", file}, {"settings", join(unknown, ", ")}});
    }
}

}  // namespace

std::vector<std::string> cgconfig_files() {
    std::vector<std::string> files;
    if (path_exists("/etc/cgconfig.conf")) files.emplace_back("/etc/cgconfig.conf");
    for (const std::string& name : list_dir("/etc/cgconfig.d").value_or(std::vector<std::string>()))
        if (name.ends_with(".conf")) files.push_back("/etc/cgconfig.d/" + name);
    std::sort(files.begin(), files.end());
    return files;
}

std::vector<std::string> unknown_settings(const std::string& file, const Cgroup& group) {
    std::vector<std::string> unknown;
    for (const auto& line : split(read_file(file, kCgconfigBytesMax).value_or(""), '\n')) {
        auto assignments = split(line.substr(0, line.find('#')), '=');
        if (!assignments.empty()) assignments.pop_back();
        for (const auto& text : assignments) {
            const auto left = trim(text);
            const std::string key(left.substr(left.find_last_of(" \t{;") + 1));
            const auto controller = key.substr(0, key.find('.'));
            const auto files = list_dir(group.dir(controller)).value_or(std::vector<std::string>());
            const auto belongs_to_controller = [&](const std::string& name) {
                return name.starts_with(controller + ".");
            };
            if (key != controller && std::ranges::any_of(files, belongs_to_controller) &&
                std::ranges::count(files, key) == 0)
                unknown.push_back(key);
        }
    }
    return unknown;
}

Result<Cgroup> make_service_group(const std::string& path, const std::vector<std::string>& configuration) {
    DROVER_TRY(const Cgroup whole, Cgroup::open(path));
    {
        const std::lock_guard lock(library);
        static const int unusable = ::cgroup_init();
        check(unusable, "libcgroup finds no hierarchies", path);
        for (size_t end = 0; unusable == 0 && end != std::string::npos;) {
            end = path.find('/', end + 1);
            DROVER_TRY(const Cgroup group, Cgroup::open(path.substr(0, end)));
            if (!group.exists()) make(group.path(), configuration);
        }
    }
    // Cgroup::create() does what libcgroup omits: it initializes a new cpuset, enables subtree controllers on
    // v2, and reports errors.
    return Cgroup::create(path);
}

}  // namespace drover::cgroup
