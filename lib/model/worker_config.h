// SPDX-License-Identifier: Apache-2.0
// The valid settings of a server's scheduler workers, in the agent configuration and in the API.
#pragma once
#include <algorithm>
#include <array>

#include "base/result.h"
#include "model/status.h"

namespace drover::model {

inline constexpr int64_t kWorkersMax = 1024;
// `_core` has no effect, because garbage collection needs no worker. Nomad's configurations list it.
inline constexpr std::array kSchedulerTypes = {kJobTypeService, kJobTypeBatch, kJobTypeSystem,
                                               kJobTypeSysBatch, kJobTypeCore};

template <class Strings>
Status check_enabled_schedulers(const Strings& types) {
    for (const std::string_view type : types)
        if (std::ranges::find(kSchedulerTypes, type) == kSchedulerTypes.end())
            return make_error(
                Code::InvalidArgument,
                "enabled_schedulers has {:?}, expected service, batch, system, sysbatch or _core", type);
    return {};
}

}  // namespace drover::model
