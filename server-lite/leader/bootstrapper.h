// SPDX-License-Identifier: Apache-2.0
// Writes a new cluster's initial state: its ID, scheduler and autopilot configuration, and namespaces.
#pragma once
#include "server-lite/leader/duty.h"

namespace drover::server {

class Bootstrapper final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;

 private:
    void write_namespaces(const State& state);
    void write_scheduler_config(const State& state);
};

}  // namespace drover::server
