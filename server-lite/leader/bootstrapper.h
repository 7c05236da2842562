// SPDX-License-Identifier: Apache-2.0
// Founder: what the first leader of a new cluster writes: its id, how it schedules at first, what becomes
// of failed servers, and its namespaces.
#pragma once
#include "server-lite/leader/duty.h"

namespace drover::server {

class Bootstrapper final : public Duty {
 public:
    using Duty::Duty;
    void begin(const State& state) override;

 private:
    void write_namespaces(const State& state);
};

}  // namespace drover::server
