// SPDX-License-Identifier: Apache-2.0
#include "api/routes/exec.h"

#include "api/exec/exec_socket.h"
#include "api/routes/proxy.h"
#include "api/server/context.h"
#include "base/strings.h"
#include "model/status.h"
#include "ports/node_port.h"

namespace drover::api {
namespace {

Result<std::vector<std::string>> parse_command(const std::string& text) {
    auto value = model::json::parse_value(text);
    std::vector<std::string> command;
    bool texts = value && value->has_list_value();
    if (texts)
        for (const auto& part : value->list_value().values()) {
            texts = texts && part.has_string_value();
            command.push_back(part.string_value());
        }
    if (!texts) return make_error(Code::InvalidArgument, "command must be a JSON array of strings");
    if (command.empty() || command[0].empty()) return make_error(Code::InvalidArgument, "missing command");
    return command;
}

bool read_exec(const ExchangePtr& exchange, ports::ExecRequest& request) {
    request.task = exchange->request.param_or("task", "");
    if (!exchange->request.same_origin())
        exchange->fail(403, "request origin not allowed by this server");
    else if (request.task.empty())
        exchange->fail(400, "missing task parameter");
    else
        return read_flag(exchange, "tty", request.tty);
    return false;
}

// Reads the required parameter `name` of a request that applies to the whole allocation.
bool read_alloc_param(const ExchangePtr& exchange, std::string_view name, std::string& value) {
    value = exchange->request.param_or(name, "");
    if (!exchange->request.same_origin()) exchange->fail(403, "request origin not allowed by this server");
    // Reject a `task` parameter, because the ACL check would then cover only that task. The request affects
    // all tasks of the allocation, and some of them may require the alloc-node-exec capability.
    else if (exchange->request.param("task"))
        exchange->fail(400, "unexpected task parameter: this request applies to the whole allocation");
    else if (value.empty())
        exchange->fail(400, fmt::format("missing {} parameter", name));
    else
        return true;
    return false;
}

}  // namespace

void forward_port(const ExchangePtr& exchange) {
    ports::PortRequest request;
    request.alloc_id = exchange->args[0];
    if (!read_alloc_param(exchange, "port", request.port) ||
        !read_flag(exchange, "check", request.check_only))
        return;
    auto* node = exchange->services.options.node;
    if (!node || !node->has_alloc(request.alloc_id)) return forward_to_alloc(exchange, request.alloc_id);
    serve_exec(exchange, false, [node, request] { return node->forward_port(request); });
}

void upload_file(const ExchangePtr& exchange) {
    ports::UploadRequest request;
    request.alloc_id = exchange->args[0];
    if (!read_alloc_param(exchange, "path", request.path) ||
        !read_flag(exchange, "directory", request.directory))
        return;
    const auto size = exchange->request.param_or("size", "0"),
               mode = exchange->request.param_or("mode", "644");
    const auto bytes = parse_uint(size);
    if (!bytes) return exchange->fail(400, fmt::format("size: expected a number of bytes, found {:?}", size));
    if (mode.size() != 3 || mode.find_first_not_of("01234567") != std::string::npos)
        return exchange->fail(400, fmt::format("mode: expected three octal digits, found {:?}", mode));
    request.size = *bytes;
    request.mode = static_cast<uint32_t>(std::stoul(mode, nullptr, 8));
    auto* node = exchange->services.options.node;
    if (!node || !node->has_alloc(request.alloc_id)) return forward_to_alloc(exchange, request.alloc_id);
    serve_exec(exchange, false, [node, request] { return node->upload(request); });
}

void run_command(const ExchangePtr& exchange) {
    ports::ExecRequest request;
    request.alloc_id = exchange->args[0];
    if (!read_exec(exchange, request)) return;
    auto command = parse_command(exchange->request.param_or("command", "[]"));
    if (!command) return exchange->fail(400, command.error());
    request.command = std::move(*command);
    auto* node = exchange->services.options.node;
    if (!node || !node->has_alloc(request.alloc_id)) return forward_to_alloc(exchange, request.alloc_id);
    serve_exec(exchange, request.tty, [node, request] { return node->exec(request); });
}

void run_action(const ExchangePtr& exchange) {
    ports::ExecRequest request;
    request.alloc_id = exchange->request.param_or("allocID", "");
    if (!read_exec(exchange, request)) return;
    auto* node = exchange->services.options.node;
    if (!node || !node->has_alloc(request.alloc_id)) return forward_to_alloc(exchange, request.alloc_id);
    cluster::AllocGetRequest get;
    if (!read_query(exchange, *get.mutable_query())) return;
    get.set_alloc_id(request.alloc_id);
    ask<cluster::AllocGetResponse>(
        exchange, "Alloc.Get", std::move(get), [node, request](const ExchangePtr& on, auto& found) mutable {
            const auto& alloc = found.alloc();
            const auto name = on->request.param_or("action", "");
            const auto* action =
                alloc.job_id() == on->args[0] ? model::find_action(alloc, request.task, name) : nullptr;
            if (!action)
                return on->fail(404,
                                fmt::format("task {:?} of job {:?} has no action {:?} in this allocation",
                                            request.task, on->args[0], name));
            request.command = {action->command()};
            request.command.insert(request.command.end(), action->args().begin(), action->args().end());
            on->post([on, node, request] {
                serve_exec(on, request.tty, [node, request] { return node->exec(request); });
            });
        });
}

}  // namespace drover::api
