// SPDX-License-Identifier: Apache-2.0
// /v1/client/*: what only the node that runs an allocation can answer. When this process runs it, the
// NodePort is asked; else the request is passed on to that node's agent (proxy.cpp). Everything here may
// block and runs on the pools.
#include "api/exec/exec_socket.h"
#include "api/routes/csi.h"
#include "api/routes/exec.h"
#include "api/routes/proxy.h"
#include "api/server/body_pump.h"
#include "api/server/context.h"
#include "api/server/router.h"
#include "api/server/services.h"
#include "base/strings.h"
#include "model/volumes.h"
#include "ports/node_port.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/node_identities.pb.h"

namespace drover::api {
namespace {

// Runs `local` on a pool thread when the allocation is here, else passes the request on.
template <class Local>
void at_alloc(const ExchangePtr& exchange, Local local) {
    auto* node = exchange->services.options.node;
    const auto& alloc_id = exchange->args.back();
    if (node && node->has_alloc(alloc_id))
        return exchange->run_blocking([exchange, node, local] { local(exchange, *node); });
    forward_to_alloc(exchange, alloc_id);
}

// A client RPC's refusals: what does not exist is 404, what was asked wrongly 400.
void fail_client(const ExchangePtr& exchange, const Error& error) {
    if (error.code() == Code::InvalidArgument || error.code() == Code::OutOfRange)
        return exchange->fail(400, error);
    exchange->fail(error);
}

bool need_path(const ExchangePtr& exchange, std::string& path) {
    path = exchange->request.param_or("path", "");
    if (!path.empty()) return true;
    exchange->fail(400, "must provide a file name");
    return false;
}

void list_files(const ExchangePtr& exchange) {
    at_alloc(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        auto files = node.list_files(on->args[0], on->request.param_or("path", "/"));
        if (!files) return fail_client(on, files.error());
        on->reply_json(model::json::encode_list(*files));
    });
}

void stat_file(const ExchangePtr& exchange) {
    std::string path;
    if (!need_path(exchange, path)) return;
    at_alloc(exchange, [path](const ExchangePtr& on, ports::NodePort& node) {
        auto info = node.stat_file(on->args[0], path);
        if (!info) return fail_client(on, info.error());
        on->reply_json(model::json::encode(*info));
    });
}

// Sends `limit` bytes (all when negative) from `offset`, a piece at a time.
void send_file(const ExchangePtr& exchange, ports::NodePort& node, const std::string& path, int64_t offset,
               int64_t limit) {
    auto file = node.open_file(exchange->args[0], path);
    if (!file) return fail_client(exchange, file.error());
    auto read = [file = std::make_shared<UniqueFd>(std::move(*file)), path, offset,
                 limit](const std::function<void()>&) mutable -> std::optional<Chunk> {
        constexpr int64_t kPieceBytes = 64 << 10;
        Chunk chunk;
        chunk.bytes.resize(static_cast<size_t>(limit < 0 ? kPieceBytes : std::min(limit, kPieceBytes)));
        ssize_t got = 0;
        do got = ::pread(file->get(), chunk.bytes.data(), chunk.bytes.size(), offset);
        while (got < 0 && errno == EINTR);
        if (got < 0) return Chunk{Error::from_errno(fmt::format("read {}", path)).message(), true};
        chunk.bytes.resize(static_cast<size_t>(got));
        offset += got;
        if (limit > 0) limit -= got;
        chunk.last = got == 0 || limit == 0;
        return chunk;
    };
    send_chunks(exchange, "text/plain; charset=utf-8", std::move(read));
}

void cat_file(const ExchangePtr& exchange) {
    std::string path;
    if (!need_path(exchange, path)) return;
    at_alloc(exchange,
             [path](const ExchangePtr& on, ports::NodePort& node) { send_file(on, node, path, 0, -1); });
}

bool read_int(const ExchangePtr& exchange, std::string_view name, int64_t& value, int64_t min = 0) {
    auto text = exchange->request.param_or(name, "");
    if (text.empty()) return true;
    auto number = parse_int(text);
    if (!number || *number < min) {
        exchange->fail(400, fmt::format("error parsing {}: \"{}\" is not a number of bytes", name, text));
        return false;
    }
    value = *number;
    return true;
}

void read_at(const ExchangePtr& exchange) {
    std::string path;
    int64_t offset = 0;
    int64_t limit = -1;
    if (!need_path(exchange, path)) return;
    if (!exchange->request.param("offset"))
        return exchange->fail(400, "error parsing offset: expected a number of bytes");
    // 0 and less is no limit, as Nomad's clients have it.
    if (!read_int(exchange, "offset", offset) || !read_int(exchange, "limit", limit, INT64_MIN)) return;
    at_alloc(exchange, [path, offset, limit](const ExchangePtr& on, ports::NodePort& node) {
        send_file(on, node, path, offset, limit > 0 ? limit : -1);
    });
}

std::string frame_json(const model::StreamFrame& frame) {
    if (frame.data().empty() && frame.file_event().empty()) return "{}";
    std::string json = "{";
    if (!frame.data().empty()) json += fmt::format("\"Data\":\"{}\",", base64_encode(frame.data()));
    json += "\"File\":";
    model::json::append_quoted(json, frame.file());
    if (!frame.file_event().empty()) {
        json += ",\"FileEvent\":";
        model::json::append_quoted(json, frame.file_event());
    }
    return json + fmt::format(",\"Offset\":{}}}", frame.offset());
}

void send_frames(const ExchangePtr& exchange, std::shared_ptr<ports::FrameStream> frames, bool plain) {
    auto next = [frames = std::move(frames), plain](std::function<void()> more) -> std::optional<Chunk> {
        auto frame = frames->next(std::move(more));
        // The head is out: what went wrong can only be told in the body.
        if (!frame)
            return Chunk{frame.error().code() == Code::OutOfRange ? "" : frame.error().message(), true};
        if (!*frame) return std::nullopt;
        return Chunk{plain ? (*frame)->data() : frame_json(**frame), false};
    };
    send_chunks(exchange, plain ? "text/plain; charset=utf-8" : "application/json", std::move(next));
}

bool read_origin(const ExchangePtr& exchange, std::string& origin, int64_t& offset) {
    origin = exchange->request.param_or("origin", "start");
    if (origin.empty()) origin = "start";
    if (origin == "start" || origin == "end") return read_int(exchange, "offset", offset);
    exchange->fail(400, "origin must be start or end");
    return false;
}

void stream_file(const ExchangePtr& exchange) {
    std::string path;
    std::string origin;
    int64_t offset = 0;
    bool follow = true;
    if (!need_path(exchange, path) || !read_origin(exchange, origin, offset) ||
        !read_flag(exchange, "follow", follow))
        return;
    at_alloc(exchange, [=](const ExchangePtr& on, ports::NodePort& node) {
        auto frames = node.stream_file(on->args[0], path, origin, offset, follow);
        if (!frames) return fail_client(on, frames.error());
        send_frames(on, std::move(*frames), false);
    });
}

void stream_logs(const ExchangePtr& exchange) {
    ports::LogRequest request;
    request.alloc_id = exchange->args[0];
    request.task = exchange->request.param_or("task", "");
    request.type = exchange->request.param_or("type", "");
    if (request.task.empty()) return exchange->fail(400, "must provide task name");
    if (request.type != "stdout" && request.type != "stderr")
        return exchange->fail(400, "type must be one of: stdout or stderr");
    bool plain = false;
    if (!read_origin(exchange, request.origin, request.offset) ||
        !read_flag(exchange, "follow", request.follow) || !read_flag(exchange, "plain", plain))
        return;
    at_alloc(exchange, [request, plain](const ExchangePtr& on, ports::NodePort& node) {
        auto frames = node.stream_logs(request);
        if (!frames) return fail_client(on, frames.error());
        send_frames(on, std::move(*frames), plain);
    });
}

void alloc_stats(const ExchangePtr& exchange) {
    at_alloc(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        auto stats = node.alloc_stats(on->args[0], on->request.param_or("task", ""));
        if (!stats) return fail_client(on, stats.error());
        on->reply_json(model::json::encode(*stats));
    });
}

void alloc_checks(const ExchangePtr& exchange) {
    at_alloc(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        auto checks = node.alloc_checks(on->args[0]);
        if (!checks) return fail_client(on, checks.error());
        on->reply_json(checks->by_id().empty() ? "null" : model::json::encode(*checks));
    });
}

void answer_status(const ExchangePtr& exchange, const Status& status) {
    if (!status) return fail_client(exchange, status.error());
    exchange->reply_json("{\"Index\":0,\"KnownLeader\":false,\"LastContact\":0,\"NextToken\":\"\"}");
}

void restart(const ExchangePtr& exchange) {
    model::AllocationRestartRequest body;
    if (!trim(exchange->request.body).empty() && !read_body(exchange, body)) return;
    at_alloc(exchange, [body](const ExchangePtr& on, ports::NodePort& node) {
        answer_status(on, node.restart_alloc(on->args[0], body.task_name(), body.all_tasks(), on->requester));
    });
}

void signal(const ExchangePtr& exchange) {
    model::AllocSignalRequest body;
    if (!read_body(exchange, body)) return;
    at_alloc(exchange, [body](const ExchangePtr& on, ports::NodePort& node) {
        answer_status(on, node.signal_alloc(on->args[0], body.task(), body.signal(), on->requester));
    });
}

void pause_task(const ExchangePtr& exchange) {
    model::AllocPauseRequest body;
    if (!read_body(exchange, body)) return;
    const auto& state = body.schedule_state();
    if (state != "pause" && state != "run" && state != "scheduled")
        return exchange->fail(400,
                              fmt::format("ScheduleState is {:?}: expected pause, run or scheduled", state));
    const auto paused = state == "scheduled" ? std::nullopt : std::optional(state == "pause");
    at_alloc(exchange, [task = body.task(), paused](const ExchangePtr& on, ports::NodePort& node) {
        answer_status(on, node.pause_task(on->args[0], task, paused));
    });
}

void pause_state(const ExchangePtr& exchange) {
    at_alloc(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        auto state = node.pause_state(on->args[0], on->request.param_or("task", ""));
        if (!state) return fail_client(on, state.error());
        model::AllocPauseResponse response;
        response.set_schedule_state(*state);
        on->reply_json(model::json::encode(response));
    });
}

// For the node of the allocation's successor, which shows a token that the servers gave it.
void send_disk(const ExchangePtr& exchange) {
    auto* node = exchange->services.options.node;
    if (!node) return exchange->fail(permission_denied_error());
    exchange->run_blocking([exchange, node] {
        auto pieces =
            node->pack_disk(exchange->args[0], std::string(exchange->request.header(model::kDiskTokenHeader)),
                            exchange->request.param_or("hard_links", "") == "true");
        if (!pieces && pieces.error().code() == Code::Unavailable) return exchange->fail(409, pieces.error());
        if (!pieces) return fail_client(exchange, pieces.error());
        send_chunks(exchange, "application/x-tar", [next = std::move(*pieces)](const std::function<void()>&) {
            auto bytes = next();
            return std::optional(bytes ? Chunk{*bytes, bytes->empty()} : Chunk{"", true, true});
        });
    });
}

void collect_alloc(const ExchangePtr& exchange) {
    at_alloc(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        if (auto status = node.collect_alloc(on->args[0]); !status) return fail_client(on, status.error());
        on->reply_empty();
    });
}

// For requests about a node: ?node_id= names it, without it this agent's own is meant.
template <class Local>
void at_node(const ExchangePtr& exchange, Local local, const std::string& id_in_body = "") {
    auto* node = exchange->services.options.node;
    auto id = exchange->request.param_or("node_id", id_in_body);
    if (node && (id.empty() || id == node->node_id()))
        return exchange->run_blocking([exchange, node, local] { local(exchange, *node); });
    if (id.empty())
        return exchange->fail(400, "client is not enabled on this agent: specify a node_id",
                              reason_headers(ErrorReason::NotAClient));
    forward_to_node(exchange, id);
}

void host_stats(const ExchangePtr& exchange) {
    at_node(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        auto stats = node.host_stats();
        if (!stats) return fail_client(on, stats.error());
        on->reply_json(model::json::encode(*stats));
    });
}

void get_node_identity(const ExchangePtr& exchange) {
    at_node(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        const auto claims = node.identity_claims_json();
        if (!claims) return fail_client(on, claims.error());
        on->reply_json(fmt::format(R"({{"Claims":{}}})", *claims));
    });
}

void renew_node_identity(const ExchangePtr& exchange) {
    cluster::NodeIdentityRequest body;
    if (!trim(exchange->request.body).empty() && !read_body(exchange, body)) return;
    const auto renew = [](const ExchangePtr& on, ports::NodePort& node) {
        if (auto status = node.renew_identity(); !status) return fail_client(on, status.error());
        on->reply_json("{}");
    };
    at_node(exchange, renew, body.node_id());
}

void read_node_meta(const ExchangePtr& exchange) {
    at_node(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        on->reply_json(model::json::encode(node.metadata()));
    });
}

void apply_node_meta(const ExchangePtr& exchange) {
    model::NodeMetaRequest body;
    if (!read_body(exchange, body)) return;
    const auto update = [body](const ExchangePtr& on, ports::NodePort& node) {
        if (auto status = node.update_metadata(body); !status) return fail_client(on, status.error());
        on->reply_json(model::json::encode(node.metadata()));
    };
    at_node(exchange, update, body.node_id());
}

void reply_to_repair(const ExchangePtr& on, const Status& status) {
    if (status) return on->reply_empty();
    if (status.error().code() == Code::FailedPrecondition) return on->fail(400, status.error());
    if (status.error().code() == Code::Aborted) return on->fail(409, status.error());
    fail_client(on, status.error());
}

void clear_device_fault(const ExchangePtr& exchange) {
    model::DeviceClearRequest body;
    if (!read_body(exchange, body)) return;
    const auto clear = [id = body.device_id()](const ExchangePtr& on, ports::NodePort& node) {
        const auto present = node.clear_device_fault(id);
        if (!present) return reply_to_repair(on, present.error());
        *present ? on->reply_empty() : on->reply_json(R"({"Forgotten":true})");
    };
    at_node(exchange, clear, body.node_id());
}

void release_gpus(const ExchangePtr& exchange) {
    bool resume = false;
    if (!read_flag(exchange, "resume", resume)) return;
    at_node(exchange, [resume](const ExchangePtr& on, ports::NodePort& node) {
        reply_to_repair(on, node.release_gpus(resume));
    });
}

void return_gpus(const ExchangePtr& exchange) {
    at_node(exchange,
            [](const ExchangePtr& on, ports::NodePort& node) { reply_to_repair(on, node.return_gpus()); });
}

void accept_volume(const ExchangePtr& exchange) {
    model::VolumeAcceptRequest body;
    if (!read_body(exchange, body)) return;
    const auto accept = [volume = body.volume()](const ExchangePtr& on, ports::NodePort& node) {
        reply_to_repair(on, node.accept_volume(volume));
    };
    at_node(exchange, accept, body.node_id());
}

void collect_all(const ExchangePtr& exchange) {
    at_node(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        if (auto status = node.collect_all(); !status) return fail_client(on, status.error());
        on->reply_empty();
    });
}

// ?type=csi is Nomad's question; without it, drover's own: the driver and device plugins of
// this agent, or of another node's.
void plugins(const ExchangePtr& exchange) {
    auto type = exchange->request.param_or("type", "");
    if (type == "csi") return list_csi_plugins(exchange);
    if (!type.empty() && type != "driver" && type != "device")
        return exchange->fail(
            400, fmt::format("unknown plugin type \"{}\": expected csi, driver or device", type));
    const bool none = !exchange->services.options.node && exchange->request.param_or("node_id", "").empty();
    if (none) return exchange->reply_json(R"({"Drivers":{},"Plugins":[]})");
    at_node(exchange,
            [](const ExchangePtr& on, ports::NodePort& node) { on->reply_json(node.plugin_status_json()); });
}

void restart_plugin(const ExchangePtr& exchange) {
    at_node(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        if (auto status = node.restart_plugin(on->args[0]); !status) return fail_client(on, status.error());
        on->reply_empty();
    });
}

void reply_image_command(const ExchangePtr& exchange, ports::NodePort& node,
                         std::vector<std::string> command) {
    auto output = node.image_command(std::move(command));
    if (output) return output->empty() ? exchange->reply_empty() : exchange->reply_json(std::move(*output));
    if (output.error().code() == Code::FailedPrecondition) return exchange->fail(409, output.error());
    fail_client(exchange, output.error());
}

// Names the images that belong to one job's credentials only for callers who may also remove them.
void list_images(const ExchangePtr& exchange) {
    at_node(exchange, [](const ExchangePtr& on, ports::NodePort& node) {
        if (on->services.open) return reply_image_command(on, node, {"list", "private"});
        cluster::JudgeRequest request;
        request.set_right("node:write");
        request.mutable_query()->set_auth_token(token_of(on->request));
        request.mutable_query()->set_allow_stale(true);
        const auto list = [on, &node](const Result<cluster::JudgeResponse>& judged) {
            std::vector<std::string> command{"list"};
            if (judged && judged->allowed()) command.emplace_back("private");
            on->run_blocking([on, &node, command] { reply_image_command(on, node, command); });
        };
        ports::call<cluster::JudgeResponse>(*on->services.options.cluster, "Access.Judge", std::move(request),
                                            list, on->cancel);
    });
}

void remove_image(const ExchangePtr& exchange) {
    const auto image = exchange->request.param_or("image", "");
    if (image.empty()) return exchange->fail(400, "missing image parameter");
    at_node(exchange, [image](const ExchangePtr& on, ports::NodePort& node) {
        reply_image_command(on, node, {"remove", image});
    });
}

void serve_image_session(const ExchangePtr& exchange, const std::vector<std::string>& command) {
    at_node(exchange, [command](const ExchangePtr& on, ports::NodePort& node) {
        on->post([on, &node, command] {
            serve_exec(on, false, [&node, command] { return node.image_session(command); });
        });
    });
}

void pull_image(const ExchangePtr& exchange) {
    const auto image = exchange->request.param_or("image", "");
    if (image.empty()) return exchange->fail(400, "missing image parameter");
    serve_image_session(exchange, {"pull", image});
}

void import_image(const ExchangePtr& exchange) {
    serve_image_session(exchange, {"import", exchange->request.param_or("name", "")});
}

constexpr Route kClientRoutes[] = {
    {"GET", "/v1/client/fs/ls/*", list_files, "read-fs"},
    {"GET", "/v1/client/fs/stat/*", stat_file, "read-fs"},
    {"GET", "/v1/client/fs/cat/*", cat_file, "read-fs"},
    {"GET", "/v1/client/fs/readat/*", read_at, "read-fs"},
    {"GET", "/v1/client/fs/stream/*", stream_file, "read-fs"},
    {"GET", "/v1/client/fs/logs/*", stream_logs, "read-logs|read-fs"},
    {"GET", "/v1/client/allocation/*/stats", alloc_stats, "read-job"},
    {"GET", "/v1/client/allocation/*/checks", alloc_checks, "read-job"},
    {"GET", "/v1/allocation/*/checks", alloc_checks, "read-job"},
    {"GET", "/v1/client/allocation/*/exec", run_command, "alloc-exec"},
    {"GET", "/v1/client/allocation/*/port-forward", forward_port, "alloc-exec"},
    {"GET", "/v1/client/allocation/*/upload", upload_file, "alloc-exec"},
    {"GET", "/v1/client/allocation/*/snapshot", send_disk},
    {"PUT", "/v1/client/allocation/*/restart", restart, "alloc-lifecycle"},
    {"PUT", "/v1/client/allocation/*/signal", signal, "alloc-lifecycle"},
    {"GET", "/v1/client/allocation/*/pause", pause_state, "read-job"},
    {"PUT", "/v1/client/allocation/*/pause", pause_task, "submit-job|pause-allocation"},
    {"GET", "/v1/client/allocation/*/gc", collect_alloc, "submit-job|gc-allocation"},
    {"PUT", "/v1/client/allocation/*/gc", collect_alloc, "submit-job|gc-allocation"},
    {"GET", "/v1/client/stats", host_stats, "node:read"},
    {"GET", "/v1/client/identity", get_node_identity, "node:read"},
    {"PUT", "/v1/client/identity/renew", renew_node_identity, "node:write"},
    {"GET", "/v1/client/gc", collect_all, "node:write"},
    {"PUT", "/v1/client/gc", collect_all, "node:write"},
    {"GET", "/v1/client/metadata", read_node_meta, "node:read"},
    {"PUT", "/v1/client/metadata", apply_node_meta, "node:write"},
    {"PUT", "/v1/client/device/clear", clear_device_fault, "node:write"},
    {"PUT", "/v1/client/gpus/release", release_gpus, "node:write"},
    {"PUT", "/v1/client/gpus/return", return_gpus, "node:write"},
    {"PUT", "/v1/client/volume/accept", accept_volume, "node:write"},
    {"GET", "/v1/client/images", list_images, "node:read"},
    {"DELETE", "/v1/client/images", remove_image, "node:write"},
    {"GET", "/v1/client/images/pull", pull_image, "node:write"},
    // An imported image runs in place of any job's image of that name, with that job's secrets.
    {"GET", "/v1/client/images/import", import_image, "management"},
    {"GET", "/v1/plugins", plugins, "plugin:list|plugin:read"},
    {"PUT", "/v1/client/plugin/*/restart", restart_plugin, "node:write"},
};

}  // namespace

std::span<const Route> client_routes() {
    return kClientRoutes;
}

}  // namespace drover::api
