// SPDX-License-Identifier: Apache-2.0
// The routes that run a program inside a task, over a WebSocket: any command, or an action of the task's job.
// And those that speak the same way: a connection to a port of an allocation, a file for its directory.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void run_command(const ExchangePtr& exchange);
void run_action(const ExchangePtr& exchange);
void forward_port(const ExchangePtr& exchange);
void upload_file(const ExchangePtr& exchange);

}  // namespace drover::api
