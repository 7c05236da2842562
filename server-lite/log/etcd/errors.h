// SPDX-License-Identifier: Apache-2.0
// What the parts of EtcdLog have in common to say.
#pragma once
#include <string_view>

#include "base/result.h"

namespace drover::server::etcd {

inline constexpr std::string_view kEtcdComponent = "server.etcd";

inline Error leadership_lost() {
    return {Code::Cancelled, "leadership was lost"};
}

}  // namespace drover::server::etcd
