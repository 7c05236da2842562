// SPDX-License-Identifier: Apache-2.0
// The runtime of the current test or benchmark: simulated once a fixture has called simulation()
// (server_fixture.h), otherwise the system's.
#pragma once
#include <future>
#include <memory>

#include "server-lite/runtime/simulated_runtime.h"

namespace drover::server::testing {

inline std::shared_ptr<SimulatedRuntime> active_simulation;

inline Runtime& runtime() {
    return active_simulation ? *active_simulation : system_runtime();
}

// Returns the future's value. A simulation runs only until the value is set, so follow-up work stays pending.
template <class T>
T await(std::future<T> future) {
    if (active_simulation)
        active_simulation->block_until(
            [&] { return future.wait_for(std::chrono::seconds(0)) == std::future_status::ready; });
    return future.get();
}

}  // namespace drover::server::testing
