// SPDX-License-Identifier: Apache-2.0
// The logging component name and the leadership error that EtcdLog's source files share.
#pragma once
#include <string_view>

#include "server-lite/log/leadership_lost.h"

namespace drover::server::etcd {

inline constexpr std::string_view kEtcdComponent = "server.etcd";

}  // namespace drover::server::etcd
