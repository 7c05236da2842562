// SPDX-License-Identifier: Apache-2.0
// Converts the image options of the docker and oci drivers to the SDK's types, which drivers/images takes.
#pragma once
#include "drivers/container/docker_config.h"
#include "drover/image.h"

namespace drover::drivers {

inline sdk::ImageRequest to_image_request(const DockerTaskConfig& task) {
    sdk::ImageRequest request;
    request.image = task.image;
    if (const auto& auth = task.auth)
        request.auth = {auth->username, auth->password, auth->email, auth->server_address};
    request.auth_soft_fail = task.auth_soft_fail;
    request.force_pull = task.force_pull;
    request.load = task.load;
    if (task.image_pull_timeout) request.pull_timeout_ns = task.image_pull_timeout->count();
    return request;
}

inline sdk::ImageSettings to_image_settings(const DockerPluginConfig& plugin) {
    const DockerPluginAuth auth = plugin.auth.value_or(DockerPluginAuth());
    return {.auth_config = auth.config,
            .auth_helper = auth.helper,
            .collect_unused = plugin.collection().image,
            .collection_delay_ns = plugin.collection().image_delay.count(),
            .pull_timeout_ns = plugin.image_pull_timeout.count(),
            .pull_activity_timeout_ns = plugin.pull_activity_timeout.count()};
}

}  // namespace drover::drivers
