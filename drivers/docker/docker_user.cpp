// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/docker_user.h"

#include "drivers/container/image_user.h"
#include "drivers/docker/single_tar.h"
#include "drover/users.h"

namespace drover::drivers {
namespace {

Result<std::string> read_container_file(Engine& engine, const std::string& id, const std::string& path) {
    const auto tar = engine.get_archive(id, path);
    if (!tar && tar.error().code() == Code::NotFound) return std::string();
    if (!tar) return tar.error();
    if (auto text = file_in_tar(*tar)) return std::move(*text);
    return make_error(Code::FailedPrecondition, "the image's {} is not a regular file", path);
}

}  // namespace

Status prepare_container_user(Engine& engine, const std::string& id, const sdk::TaskConfig& task) {
    if (!task.account && std::ranges::none_of(task.mounts, &sdk::Mount::grant_access)) return {};
    DROVER_TRY(const ContainerInfo container, engine.inspect(id));
    if (container.user.empty()) return {};
    oci::AccountFiles files;
    DROVER_TRY(files.passwd, read_container_file(engine, id, "/etc/passwd"));
    DROVER_TRY(files.group, read_container_file(engine, id, "/etc/group"));
    DROVER_TRY(const auto user, oci::find_image_user(files, container.user, {}));
    DROVER_CHECK(sdk::grant_volume_access(task, user.ids));
    for (const auto& [name, text] : files.add_account(task))
        DROVER_CHECK(engine.put_archive(id, "/etc", tar_of_file(name, 0644, text)));
    return {};
}

}  // namespace drover::drivers
