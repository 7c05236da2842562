// SPDX-License-Identifier: Apache-2.0
// Combines the task's process settings with the image's defaults, by Docker's rules.
#include "base/distribution.h"
#include "base/search_path.h"
#include "drivers/container/image_user.h"
#include "drivers/oci/container_request.h"
#include "drover/users.h"

namespace drover::drivers::oci {
namespace {

using Words = std::vector<std::string>;

Result<Words> image_command(const ContainerRequest& request, const images::ImageConfig& image) {
    const ContainerSpec& spec = request.spec;
    Words words = spec.entrypoint.empty() ? image.entrypoint : spec.entrypoint;
    if (words.size() == 1 && words[0].empty()) words.clear();
    // The image's arguments are meant for its own entrypoint.
    const Words& args = spec.command.empty() && spec.entrypoint.empty() ? image.cmd : spec.command;
    words.insert(words.end(), args.begin(), args.end());
    if (words.empty()) return invalid("command: required, because the image has no command to run");
    return words;
}

Status add_init(Bundle& bundle) {
    // No other mount can cover this path, so its mount point is never created in a host directory.
    constexpr char kInit[] = "/.drover-init";
    const auto path = find_init_program();
    if (!path)
        return make_error(Code::FailedPrecondition, "init: this node has no init program; install one ({})",
                          install_hint("tini"));
    DROVER_TRY(const auto root, Directory::open(bundle.root));
    DROVER_CHECK(root.remove_all(kInit));  // the image may have a symlink there
    bundle.mounts.push_back({*path, kInit, {"ro", "rprivate"}});
    bundle.args.insert(bundle.args.begin(), {kInit, "--"});
    return {};
}

}  // namespace

std::optional<std::string> find_init_program() {
    for (const char* name : {"tini-static", "catatonit", "docker-init"})
        if (const auto path = find_program(name, kDefaultPath)) return *path;
    return std::nullopt;
}

Status set_process(const ContainerRequest& request, const images::ImageConfig& image, Bundle& bundle) {
    DROVER_TRY(auto accounts, AccountFiles::read({{"/", bundle.root}}));
    for (const auto& [name, text] : accounts.add_account(request.task)) {
        DROVER_TRY(const auto root, Directory::open(bundle.root));
        DROVER_CHECK(root.write("etc/" + name, text, {0644, root.self().owner}));
    }
    DROVER_TRY(const ImageUser user,
               find_image_user(accounts, request.task.user.empty() ? image.user : request.task.user,
                               request.spec.groups));
    DROVER_CHECK(sdk::grant_volume_access(request.task, user.ids));
    bundle.uid = user.ids.uid;
    bundle.gid = user.ids.gid;
    bundle.groups = user.ids.groups;
    // Other users than root lose these at exec, except for the program's file capabilities.
    bundle.held_capabilities = bundle.capabilities;

    StringMap env{{"HOME", user.home},
                  {"HOSTNAME", bundle.hostname.empty() ? node_hostname() : bundle.hostname},
                  {"PATH", kDefaultPath}};
    for (const Words& entries : {image.env, request.spec.env})
        for (const std::string& entry : entries)
            if (const size_t equals = entry.find('='); equals != std::string::npos && equals > 0)
                env[entry.substr(0, equals)] = entry.substr(equals + 1);
    for (const auto& [name, value] : env) bundle.env.push_back(name + "=" + value);

    bundle.work_dir = request.config.work_dir.empty() ? image.working_dir : request.config.work_dir;
    if (!bundle.work_dir.starts_with('/')) bundle.work_dir.insert(0, "/");
    DROVER_TRY(bundle.args, image_command(request, image));
    return request.config.init && bundle.private_pid ? add_init(bundle) : Status();
}

}  // namespace drover::drivers::oci
