// SPDX-License-Identifier: Apache-2.0
#include "api/routes/schedulers.h"

#include "api/routes/acl.h"
#include "proto/cluster/workers.pb.h"

namespace drover::api {
namespace {

template <class Response, class Req>
void call_own_server(const ExchangePtr& exchange, std::string_view method, Req request) {
    if (!exchange->services.options.server)
        return exchange->fail(400, "this agent is not a server: send the request to a server's address");
    call_acl<Response>(exchange, method, std::move(request), answer_json);
}

}  // namespace

void list_schedulers(const ExchangePtr& exchange) {
    cluster::WorkersRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    call_own_server<cluster::WorkerList>(exchange, "Workers.List", std::move(request));
}

void get_schedulers_config(const ExchangePtr& exchange) {
    cluster::WorkersRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    call_own_server<cluster::WorkerConfig>(exchange, "Workers.GetConfig", std::move(request));
}

void set_schedulers_config(const ExchangePtr& exchange) {
    cluster::SetWorkerConfigRequest request;
    if (!read_body(exchange, *request.mutable_config())) return;
    read_write(exchange, *request.mutable_write());
    call_own_server<cluster::WorkerConfig>(exchange, "Workers.SetConfig", std::move(request));
}

}  // namespace drover::api
