// SPDX-License-Identifier: Apache-2.0
// Routes for variables and for the keyring that encrypts them.
#include "api/server/context.h"
#include "api/server/router.h"
#include "base/strings.h"
#include "proto/cluster/identities.pb.h"

namespace drover::api {
namespace {

using cluster::VariableWriteRequest;

std::string path_of(const ExchangePtr& exchange) {
    std::string_view path = exchange->args[0];
    while (path.ends_with('/')) path.remove_suffix(1);
    while (path.starts_with('/')) path.remove_prefix(1);
    return std::string(path);
}

void get_variable(const ExchangePtr& exchange) {
    cluster::VariableGetRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    request.set_path(path_of(exchange));
    ask<cluster::VariableGetResponse>(exchange, "Variable.Get", std::move(request),
                                      [](const ExchangePtr& on, auto& response) {
                                          const auto headers = meta_headers(response.meta());
                                          if (!response.has_variable())
                                              return on->fail(404, "variable not found", headers);
                                          on->reply_json(model::json::encode(response.variable()), headers);
                                      });
}

// Writes a variable. Clients use the status to decide whether to retry: 409 is a conflict and carries the
// conflicting variable, while 400 is a permanent error.
void write(const ExchangePtr& exchange, VariableWriteRequest request) {
    const auto action = request.action();
    ports::call<cluster::VariableWriteResponse>(
        exchange->cluster(), "Variable.Write", std::move(request),
        [exchange, action](Result<cluster::VariableWriteResponse> result) {
            if (!result && result.error().code() == Code::InvalidArgument)
                return exchange->fail(400, result.error());
            if (!result) return exchange->fail(result.error());
            Response response;
            if (result->conflict()) response.status = 409;
            if (action == VariableWriteRequest::DELETE && !result->conflict()) {
                response.status = 204;
                response.content_type.clear();
            } else {
                response.body = model::json::encode(result->variable());
            }
            exchange->reply(std::move(response));
        },
        exchange->cancel);
}

bool read_check_index(const ExchangePtr& exchange, VariableWriteRequest& request) {
    const auto text = exchange->request.param("cas");
    if (!text) return true;
    const auto index = parse_uint(*text);
    if (index)
        request.set_check_index(*index);
    else
        exchange->fail(400, fmt::format("invalid cas \"{}\": expected a modify index", *text));
    return index.has_value();
}

// Like read_body(), but errors omit the offending value, which may be a secret.
bool read_variable(const ExchangePtr& exchange, model::Variable& variable) {
    const auto& body = exchange->request.body;
    if (trim(body).empty()) return read_body(exchange, variable);
    const auto decoded = model::json::decode(body, variable);
    if (decoded) return true;
    const auto& text = decoded.error().message();
    exchange->fail(400, text.substr(0, text.find(", found ")));
    return false;
}

void put_variable(const ExchangePtr& exchange) {
    VariableWriteRequest request;
    auto& variable = *request.mutable_variable();
    if (!read_variable(exchange, variable) || !read_check_index(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    const auto path = path_of(exchange);
    if (!variable.path().empty() && variable.path() != path)
        return exchange->fail(400,
                              fmt::format("variable path \"{}\" in the body does not match \"{}\" in the URL",
                                          variable.path(), path));
    variable.set_path(path);
    int operations = request.has_check_index();
    for (const auto& [name, action] : {std::pair("lock-acquire", VariableWriteRequest::LOCK),
                                       {"lock-renew", VariableWriteRequest::RENEW},
                                       {"lock-release", VariableWriteRequest::UNLOCK}})
        if (exchange->request.param(name)) {
            request.set_action(action);
            ++operations;
        }
    if (operations > 1)
        return exchange->fail(400, "cas, lock-acquire, lock-renew and lock-release are mutually exclusive");
    write(exchange, std::move(request));
}

void delete_variable(const ExchangePtr& exchange) {
    VariableWriteRequest request;
    if (!read_check_index(exchange, request)) return;
    read_write(exchange, *request.mutable_write());
    request.set_action(VariableWriteRequest::DELETE);
    request.mutable_variable()->set_path(path_of(exchange));
    write(exchange, std::move(request));
}

// The leader creates the first root key on demand. Requesting the signing keys makes it do so now, because
// scripts wait for a key to tell that a new cluster is ready. If that fails, the list stays empty.
void list_first_key(const ExchangePtr& exchange, const cluster::ListRequest& list) {
    cluster::IdentityKeysRequest request;
    request.set_region(list.query().region());
    const auto list_again = [exchange, list](const Result<cluster::IdentityKeysResponse>&) {
        answer_list(exchange, "Keyring.List", list, &cluster::KeyringListResponse::keys);
    };
    ports::call<cluster::IdentityKeysResponse>(exchange->cluster(), "Identities.Keys", std::move(request),
                                               list_again, exchange->cancel);
}

void list_keys(const ExchangePtr& exchange) {
    cluster::ListRequest request;
    if (!read_query(exchange, *request.mutable_query())) return;
    ask<cluster::KeyringListResponse>(
        exchange, "Keyring.List", request, [request](const ExchangePtr& on, auto& response) {
            if (response.keys().empty()) return list_first_key(on, request);
            on->reply_json(model::json::encode_list(response.keys()), meta_headers(response.meta()));
        });
}

void rotate_keys(const ExchangePtr& exchange) {
    cluster::KeyringRotateRequest request;
    bool full = false;
    if (!read_flag(exchange, "full", full)) return;
    read_write(exchange, *request.mutable_write());
    request.set_full(full);
    if (const auto text = exchange->request.param("publish_time")) {
        const auto time = parse_int(*text);
        if (!time || *time < 0)
            return exchange->fail(
                400, fmt::format("invalid publish_time \"{}\": expected a Unix time in nanoseconds", *text));
        request.set_publish_time(*time);
    }
    ask<cluster::KeyringRotateResponse>(
        exchange, "Keyring.Rotate", std::move(request), [](const ExchangePtr& on, auto& response) {
            on->reply_json(fmt::format("{{\"Index\":{},\"Key\":{}}}", response.meta().index(),
                                       model::json::encode(response.key())));
        });
}

void remove_key(const ExchangePtr& exchange) {
    cluster::KeyringRemoveRequest request;
    bool force = false;
    if (!read_flag(exchange, "force", force)) return;
    read_write(exchange, *request.mutable_write());
    request.set_key_id(exchange->args[0]);
    request.set_force(force);
    ask<cluster::WriteMeta>(exchange, "Keyring.Remove", std::move(request),
                            [](const ExchangePtr& on, auto& meta) {
                                on->reply_json(fmt::format("{{\"Index\":{}}}", meta.index()));
                            });
}

constexpr Route kVariableRoutes[] = {
    {"GET", "/v1/vars", rpc<cluster::ListRequest>("Variable.List").returns("variables")},
    {"GET", "/v1/var/**", get_variable},
    {"PUT", "/v1/var/**", put_variable},
    {"DELETE", "/v1/var/**", delete_variable},
    {"GET", "/v1/operator/keyring/keys", list_keys},
    {"PUT", "/v1/operator/keyring/rotate", rotate_keys},
    {"DELETE", "/v1/operator/keyring/key/*", remove_key},
};

}  // namespace

std::span<const Route> variable_routes() {
    return kVariableRoutes;
}

}  // namespace drover::api
