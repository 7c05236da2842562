// SPDX-License-Identifier: Apache-2.0
// WebSocket routes that use the exec protocol: commands and job actions in a task, port forwarding and file
// upload.
#pragma once
#include "api/server/exchange.h"

namespace drover::api {

void run_command(const ExchangePtr& exchange);
void run_action(const ExchangePtr& exchange);
void forward_port(const ExchangePtr& exchange);
void upload_file(const ExchangePtr& exchange);

}  // namespace drover::api
