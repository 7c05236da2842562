// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/process_view.h"

#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <sstream>

#include "base/files.h"
#include "base/strings.h"
#include "cgroup/cgroup.h"

namespace drover::sdk::testing {
namespace {

constexpr size_t kTaskFileBytesMax = 64 << 10;

Result<int64_t> effective_id(const ProcessView& process, std::string_view field, std::string_view map_file) {
    DROVER_TRY(const std::string status, read_file(process.path("status")));
    DROVER_TRY(const std::string map, read_file(process.path(map_file)));
    std::istringstream ids(status.substr(std::min(status.find(field), status.size())));
    std::string label;
    int64_t real = 0, effective = 0;
    if (!(ids >> label >> real >> effective))
        return make_error(Code::Internal, "cannot parse {}", process.path("status"));
    if (same_inode(process.path("ns/user"), "/proc/self/ns/user")) return effective;
    std::istringstream ranges(map);
    for (int64_t inside = 0, outside = 0, count = 0; ranges >> inside >> outside >> count;)
        if (effective >= outside && effective < outside + count) return inside + effective - outside;
    return effective;
}

// Returns the mount point for a line of /proc/PID/cgroup, or null if the line is not about `wanted`.
const std::string* hierarchy_root(const std::string& controllers, std::string_view wanted) {
    const cgroup::Layout& layout = cgroup::mounted();
    if (layout.version == cgroup::Version::V2) return controllers.empty() ? &layout.root2 : nullptr;
    for (const std::string& controller : split(controllers.empty() ? "unified" : controllers, ','))
        if (wanted.empty() || controller == wanted) return layout.hierarchy(controller);
    return nullptr;
}

}  // namespace

std::string ProcessView::path(std::string_view entry) const {
    return fmt::format("/proc/{}/{}", pid, entry);
}

std::string ProcessView::name() const {
    return std::string(trim(read_file(path("comm")).value_or("")));
}

Result<StringMap> ProcessView::environment() const {
    DROVER_TRY(const std::string text, read_file(path("environ")));
    StringMap variables;
    for (const std::string& entry : split(text, '\0'))
        if (const size_t equals = entry.find('='); equals != std::string::npos)
            variables.emplace(entry.substr(0, equals), entry.substr(equals + 1));
    return variables;
}

Result<int64_t> ProcessView::uid() const {
    return effective_id(*this, "\nUid:", "uid_map");
}

Result<int64_t> ProcessView::gid() const {
    return effective_id(*this, "\nGid:", "gid_map");
}

Result<UniqueFd> ProcessView::open(const std::string& file, int flags) const {
    const UniqueFd root(::open(path("root").c_str(), O_PATH | O_CLOEXEC));
    if (!root) return Error::from_errno(path("root"));
    open_how how{};
    how.flags = static_cast<uint64_t>(flags | O_CLOEXEC);
    how.resolve = RESOLVE_IN_ROOT;
    UniqueFd opened(static_cast<int>(::syscall(SYS_openat2, root.get(), file.c_str(), &how, sizeof how)));
    if (!opened && errno == ENOSYS)  // before Linux 5.6
        opened.reset(::openat(root.get(), ("." + file).c_str(), flags | O_CLOEXEC | O_NOFOLLOW));
    if (!opened) return Error::from_errno(file);
    return opened;
}

Result<std::string> ProcessView::read(const std::string& file) const {
    DROVER_TRY(const UniqueFd opened, open(file, O_RDONLY | O_NONBLOCK));
    std::string text(kTaskFileBytesMax, '\0');
    const ssize_t size = ::read(opened.get(), text.data(), text.size());
    if (size < 0) return Error::from_errno(file);
    text.resize(static_cast<size_t>(size));
    return text;
}

Result<std::vector<std::string>> ProcessView::cgroups(std::string_view controller) const {
    DROVER_TRY(const std::string text, read_file(path("cgroup")));
    std::vector<std::string> dirs;
    for (const std::string& line : split(text, '\n')) {
        const auto fields = split(line, ':');  // ID:CONTROLLERS:PATH; the path may contain colons
        const std::string* root = fields.size() < 3 ? nullptr : hierarchy_root(fields[1], controller);
        if (!root) continue;
        std::string group = line.substr(fields[0].size() + fields[1].size() + 2);
        if (!group.starts_with('/') || group.starts_with("/..")) continue;  // outside our cgroup namespace
        for (; group.size() > 1; group.erase(group.rfind('/'))) dirs.push_back(*root + group);
    }
    return dirs;
}

bool same_inode(const std::string& first, const std::string& second) {
    struct stat a {};
    struct stat b {};
    return ::stat(first.c_str(), &a) == 0 && ::stat(second.c_str(), &b) == 0 && a.st_dev == b.st_dev &&
           a.st_ino == b.st_ino;
}

}  // namespace drover::sdk::testing
