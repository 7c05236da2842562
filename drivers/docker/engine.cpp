// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/engine.h"

#include <sys/socket.h>

#include <algorithm>

#include "base/clock.h"
#include "base/disk_usage.h"
#include "base/files.h"
#include "base/json.h"
#include "base/strings.h"
#include "http/connection.h"
#include "http/url.h"

namespace drover::drivers {
namespace {

using nlohmann::json;

// The versions of the API that this client was written against.
constexpr int kApiMinorMin = 25;
constexpr int kApiMinorMax = 44;  // docker 29 speaks nothing older
constexpr int kEndpointMacMinor = 44;  // from here on a MAC address belongs to an endpoint
constexpr int kSeccompBuiltinMinor = 42;  // and the daemon's own seccomp profile has a name
constexpr int64_t kCallNs = 30 * kSecond;
constexpr int64_t kEventQueryNs = 5 * kSecond;
constexpr int64_t kSlowCallNs = 2 * kMinute;  // create, start, remove: the daemon waits for disks
constexpr size_t kAnswerMax = 64 << 20;
constexpr std::string_view kDaemon = "docker daemon";  // before errors that are not its own words

Code code_of(int status) {
    switch (status) {
        case 400:
            return Code::InvalidArgument;
        case 401:
        case 403:
            return Code::PermissionDenied;
        case 404:
            return Code::NotFound;
        case 409:
            return Code::AlreadyExists;
        case 501:
            return Code::Unimplemented;
        default:
            return Code::Internal;
    }
}

Error error_of(int status, const std::string& body) {
    json answer = try_parse_json(body);
    std::string message = text_at(answer, "message");
    if (message.empty()) message = fmt::format("docker daemon: HTTP status {}", status);
    return Error(code_of(status), message);
}

Result<json> parse(const std::string& text) {
    json value = try_parse_json(text);
    if (value.is_discarded())
        return make_error(Code::Internal, "docker daemon: the response is not valid JSON");
    return value;
}

std::vector<std::string> volumes_of(const json& container) {
    std::vector<std::string> out;
    if (const json* mounts = member_at(container, "Mounts"); mounts && mounts->is_array())
        for (const json& mount : *mounts)
            if (text_at(mount, "Type") == "volume") out.push_back(text_at(mount, "Name"));
    return out;
}

// Returns the upper directory of the overlay that is a process's root, or an empty string.
std::string mounted_upper_dir(int64_t pid) {
    constexpr std::string_view kOption = ",upperdir=";
    const auto table = read_file(fmt::format("/proc/{}/mountinfo", pid), kAnswerMax);
    for (const std::string& line : split(table.value_or(""), '\n')) {
        const auto fields = split(line, ' ');  // the fifth is the mount point, and the last has the options
        if (fields.size() < 5 || fields[4] != "/") continue;
        const size_t at = fields.back().find(kOption);
        if (at == std::string::npos) break;
        std::string path = fields.back().substr(at + kOption.size());
        path.resize(std::min(path.find(','), path.size()));
        return replace_all(path, "\\040", " ");
    }
    return "";
}

// With the containerd image store, the daemon does not report the writable layer.
std::string upper_dir_of(const json& container) {
    if (const json* driver = member_at(container, "GraphDriver"))
        if (auto reported = text_at(*driver, "Data", "UpperDir"); !reported.empty()) return reported;
    const json* state = member_at(container, "State");
    return state ? mounted_upper_dir(int_at(*state, "Pid")) : "";
}

// A port of "1.41": 41; -1 for anything else.
int minor_of(const std::string& version) {
    auto parts = split(version, '.');
    if (parts.size() != 2 || parts[0] != "1") return -1;
    return static_cast<int>(parse_int(parts[1]).value_or(-1));
}

}  // namespace

Result<std::string> choose_api(const std::string& oldest, const std::string& newest) {
    const int chosen = std::min(minor_of(newest), kApiMinorMax);
    if (chosen < std::max(minor_of(oldest), kApiMinorMin))
        return make_error(Code::FailedPrecondition,
                          "docker daemon: supports API versions {} to {}, but this driver needs 1.{} to 1.{}",
                          oldest, newest, kApiMinorMin, kApiMinorMax);
    return fmt::format("1.{}", chosen);
}

json body_for_api(json body, const std::string& version) {
    if (minor_of(version) < kSeccompBuiltinMinor && body.contains("HostConfig") &&
        body["HostConfig"].contains("SecurityOpt"))  // what they do unasked
        std::erase(body["HostConfig"]["SecurityOpt"].get_ref<json::array_t&>(), json("seccomp=builtin"));
    if (minor_of(version) >= kEndpointMacMinor || !body.contains("NetworkingConfig")) return body;
    // Older daemons join one network at creation.
    for (json& endpoint : body["NetworkingConfig"]["EndpointsConfig"]) {
        if (!endpoint.contains("MacAddress")) continue;
        body["MacAddress"] = endpoint["MacAddress"];
        endpoint.erase("MacAddress");
    }
    return body;
}

Result<std::string> Engine::api_version() {
    {
        std::lock_guard lock(mutex_);
        if (!api_version_.empty()) return api_version_;
    }
    DROVER_TRY(const auto reply, client_.call({.url = "http://docker/version"}, kCallNs).context(kDaemon));
    if (reply.status != 200) return error_of(reply.status, reply.body);
    DROVER_TRY(json answer, parse(reply.body));
    DROVER_TRY(std::string chosen, choose_api(text_at(answer, "MinAPIVersion"), text_at(answer, "ApiVersion")));
    std::lock_guard lock(mutex_);
    api_version_ = std::move(chosen);
    return api_version_;
}

Result<std::unique_ptr<http::Exchange>> Engine::begin(http::Request request, int64_t deadline) {
    DROVER_TRY(std::string version, api_version());
    request.url = "http://docker/v" + version + request.url;
    if (!request.body.empty() && request.headers.empty())
        request.headers = {{"Content-Type", "application/json"}};
    // A connection for each: proxies of the daemon's socket that filter may look at the first request only.
    if (request.upgrade.empty()) request.headers.emplace_back("Connection", "close");
    auto exchange = client_.begin(std::move(request), deadline).context(kDaemon);
    if (!exchange) {
        // The daemon that comes back may be another version.
        std::lock_guard lock(mutex_);
        api_version_.clear();
        return std::move(exchange).error();
    }
    const int status = (*exchange)->status();
    if (status < 200 || (status >= 300 && status != 304)) {
        if (status == 101) return exchange;
        DROVER_TRY(std::string body, (*exchange)->read_all(deadline, kAnswerMax).context(kDaemon));
        return error_of(status, body);
    }
    return exchange;
}

Result<std::string> Engine::call(http::Request request, int64_t timeout_ns) {
    const int64_t deadline = mono_now() + timeout_ns;
    DROVER_TRY(auto exchange, begin(std::move(request), deadline));
    return exchange->read_all(deadline, kAnswerMax).context(kDaemon);
}

Result<DaemonInfo> Engine::info() {
    DROVER_TRY(std::string body, call({.url = "/info"}, kCallNs));
    DROVER_TRY(json answer, parse(body));
    DaemonInfo info;
    info.version = text_at(answer, "ServerVersion");
    info.os_type = text_at(answer, "OSType");
    info.default_runtime = text_at(answer, "DefaultRuntime");
    info.runc_version = text_at(answer, "RuncCommit", "ID");
    info.cpus = int_at(answer, "NCPU");
    if (const json* dirs = member_at(answer, "CDISpecDirs")) info.supports_cdi = !dirs->empty();
    if (const json* runtimes = member_at(answer, "Runtimes"); runtimes && runtimes->is_object())
        for (const auto& [name, unused] : runtimes->items()) info.runtimes.push_back(name);
    if (const json* options = member_at(answer, "SecurityOptions"))
        for (const json& option : *options)
            info.maps_users |= option == "name=userns" || option == "name=rootless";
    // Not every daemon has the default bridge.
    if (auto bridge = call({.url = "/networks/bridge"}, kCallNs)) {
        json network = try_parse_json(*bridge);
        if (const json* config = member_at(network, "IPAM", "Config");
            config && config->is_array() && !config->empty())
            info.bridge_ip = text_at((*config)[0], "Gateway");
    }
    return info;
}

Status Engine::ping() {
    DROVER_CHECK(call({.url = "/_ping"}, kCallNs));
    return {};
}

int64_t Engine::daemon_pid() const {
    auto connection = client_.dial("http://docker/");
    ucred peer{};
    socklen_t size = sizeof peer;
    return connection && ::getsockopt(connection->fd(), SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 ? peer.pid
                                                                                                    : 0;
}

// --- images

Result<std::string> Engine::image_id(const std::string& reference) {
    DROVER_TRY(std::string body,
               call({.url = "/images/" + http::escape_segment(reference) + "/json"}, kCallNs));
    DROVER_TRY(json answer, parse(body));
    return text_at(answer, "Id");
}

Result<bool> Engine::has_tag(const std::string& image_id) {
    DROVER_TRY(std::string body,
               call({.url = "/images/" + http::escape_segment(image_id) + "/json"}, kCallNs));
    DROVER_TRY(json answer, parse(body));
    const json* tags = member_at(answer, "RepoTags");
    return tags && tags->is_array() && !tags->empty();
}

Status Engine::read_progress(http::Exchange& exchange, int64_t deadline, int64_t activity_ns,
                             const std::function<void(const Progress&)>& progress) {
    std::string pending;
    for (;;) {
        auto piece = exchange.read(std::min(deadline, mono_now() + activity_ns));
        if (!piece && piece.error().code() == Code::DeadlineExceeded && mono_now() < deadline)
            return make_error(Code::DeadlineExceeded, "no progress for {}", format_duration(activity_ns));
        if (!piece) return std::move(piece.error()).context(kDaemon);
        if (piece->empty()) return {};
        pending += *piece;
        for (size_t end; (end = pending.find('\n')) != std::string::npos; pending.erase(0, end + 1)) {
            json message = try_parse_json(pending.substr(0, end));
            if (std::string error = text_at(message, "error"); !error.empty())
                return Error(Code::Internal, error);
            if (!progress || !message.is_object()) continue;
            Progress step{
                .id = text_at(message, "id"), .status = text_at(message, "status"), .current = 0, .total = 0};
            if (const json* detail = member_at(message, "progressDetail")) {
                step.current = int_at(*detail, "current");
                step.total = int_at(*detail, "total");
            }
            progress(step);
        }
    }
}

Status Engine::pull(const std::string& repository, const std::string& tag_or_digest,
                    const std::string& auth_header, int64_t deadline, int64_t activity_ns,
                    const std::function<void(const Progress&)>& progress, http::Canceller* canceller) {
    http::Request request{.method = "POST",
                          .url = "/images/create?fromImage=" + http::escape_segment(repository) +
                                 "&tag=" + http::escape_segment(tag_or_digest),
                          .canceller = canceller};
    if (!auth_header.empty()) request.headers.emplace_back("X-Registry-Auth", auth_header);
    auto exchange = begin(std::move(request), std::min(deadline, mono_now() + activity_ns));
    if (!exchange && exchange.error().code() == Code::DeadlineExceeded && mono_now() < deadline)
        return make_error(Code::DeadlineExceeded, "no progress for {}", format_duration(activity_ns));
    if (!exchange) return std::move(exchange).error();
    return read_progress(**exchange, deadline, activity_ns, progress);
}

Status Engine::load(const std::string& archive_path, int64_t deadline) {
    DROVER_TRY(auto exchange, begin({.method = "POST",
                                     .url = "/images/load?quiet=1",
                                     .headers = {{"Content-Type", "application/x-tar"}},
                                     .body_path = archive_path},
                                    deadline));
    return read_progress(*exchange, deadline, deadline, nullptr);
}

Status Engine::import(const std::string& tar, const std::string& repository, const std::string& tag,
                      const std::vector<std::string>& changes) {
    http::Request request{.method = "POST",
                          .url = "/images/create?fromSrc=-&repo=" + http::escape_segment(repository) +
                                 "&tag=" + http::escape_segment(tag),
                          .headers = {{"Content-Type", "application/x-tar"}},
                          .body = tar};
    for (const std::string& change : changes) request.url += "&changes=" + http::escape_segment(change);
    const int64_t deadline = mono_now() + kSlowCallNs;
    DROVER_TRY(auto exchange, begin(std::move(request), deadline));
    return read_progress(*exchange, deadline, kSlowCallNs, nullptr);
}

Status Engine::remove_image(const std::string& reference) {
    DROVER_CHECK(
        call({.method = "DELETE", .url = "/images/" + http::escape_segment(reference)}, kSlowCallNs));
    return {};
}

// --- containers

Result<std::string> Engine::create(const std::string& name, const json& body) {
    DROVER_TRY(const std::string version, api_version());
    const json wanted = body_for_api(body, version);
    DROVER_TRY(std::string text, call({.method = "POST",
                                       .url = "/containers/create?name=" + http::escape_segment(name),
                                       .body = dump_json(wanted)},
                                      kSlowCallNs));
    DROVER_TRY(json answer, parse(text));
    return text_at(answer, "Id");
}

Result<std::string> Engine::get_archive(const std::string& id, const std::string& path) {
    return call({.url = "/containers/" + id + "/archive?path=" + http::escape_segment(path)}, kSlowCallNs);
}

Status Engine::put_archive(const std::string& id, const std::string& dir, const std::string& tar) {
    DROVER_CHECK(call({.method = "PUT",
                       .url = "/containers/" + id + "/archive?path=" + http::escape_segment(dir),
                       .headers = {{"Content-Type", "application/x-tar"}},
                       .body = tar},
                      kSlowCallNs));
    return {};
}

Status Engine::start(const std::string& id) {
    DROVER_CHECK(call({.method = "POST", .url = "/containers/" + id + "/start"}, kSlowCallNs));
    return {};
}

Result<FileUsage> Engine::disk_usage(const std::string& id) {
    constexpr size_t kAnonymousNameSize = 64;
    DROVER_TRY(const auto body,
               call({.url = "/containers/" + http::escape_segment(id) + "/json?size=1"}, kSlowCallNs));
    DROVER_TRY(const json answer, parse(body));
    FileUsage used{.bytes = static_cast<uint64_t>(std::max<int64_t>(int_at(answer, "SizeRw"), 0))};
    if (const auto layer = upper_dir_of(answer); layer.starts_with('/'))
        used.inodes = tree_usage(layer).inodes;
    if (const auto log = text_at(answer, "LogPath"); log.starts_with('/'))
        used = used + tree_usage(log.substr(0, log.rfind('/')));
    if (const json* mounts = member_at(answer, "Mounts"))
        for (const json& mount : *mounts)
            if (text_at(mount, "Name").size() == kAnonymousNameSize)
                used = used + tree_usage(text_at(mount, "Source"));
    return used;
}

Result<ContainerInfo> Engine::inspect(const std::string& id_or_name) {
    DROVER_TRY(std::string body,
               call({.url = "/containers/" + http::escape_segment(id_or_name) + "/json"}, kCallNs));
    DROVER_TRY(json answer, parse(body));
    ContainerInfo info;
    info.id = text_at(answer, "Id");
    info.name = text_at(answer, "Name");
    if (starts_with(info.name, "/")) info.name.erase(0, 1);
    info.image_id = text_at(answer, "Image");
    if (const json* state = member_at(answer, "State")) {
        info.status = text_at(*state, "Status");
        info.error = text_at(*state, "Error");
        info.pid = int_at(*state, "Pid");
        info.exit_code = static_cast<int32_t>(int_at(*state, "ExitCode"));
        info.running = bool_at(*state, "Running");
        info.oom_killed = bool_at(*state, "OOMKilled");
        // "0001-01-01T00:00:00Z" is Go's "never".
        info.started_ns = std::max<int64_t>(0, parse_rfc3339(text_at(*state, "StartedAt")).value_or(0));
        info.finished_ns = std::max<int64_t>(0, parse_rfc3339(text_at(*state, "FinishedAt")).value_or(0));
    }
    if (const json* config = member_at(answer, "Config")) {
        info.labels = map_at(*config, "Labels");
        info.tty = bool_at(*config, "Tty");
        info.stop_signal = text_at(*config, "StopSignal");
        info.user = text_at(*config, "User");
    }
    info.volumes = volumes_of(answer);
    info.cpus = text_at(answer, "HostConfig", "CpusetCpus");
    info.sandbox_key = text_at(answer, "NetworkSettings", "SandboxKey");
    if (const json* networks = member_at(answer, "NetworkSettings", "Networks");
        networks && networks->is_object()) {
        for (const auto& [name, network] : networks->items()) {
            const std::string ip = text_at(network, "IPAddress"),
                              ipv6 = text_at(network, "GlobalIPv6Address");
            if (!info.ip.empty() || (ip.empty() && ipv6.empty())) continue;
            info.network = name;
            info.ip = ip.empty() ? ipv6 : ip;
            info.ipv6 = ipv6;
        }
    }
    return info;
}

Status Engine::kill(const std::string& id, const std::string& signal) {
    auto done =
        call({.method = "POST", .url = "/containers/" + id + "/kill?signal=" + http::escape_segment(signal)},
             kCallNs);
    if (done) return {};
    if (done.error().code() == Code::AlreadyExists)  // 409: it does not run
        return Error(Code::FailedPrecondition, done.error().message());
    return std::move(done).error();
}

Status Engine::remove(const std::string& id) {
    for (const int64_t deadline = mono_now() + kSlowCallNs;;) {
        auto done = call({.method = "DELETE", .url = "/containers/" + id + "?force=1&v=1"}, kSlowCallNs);
        if (done || done.error().code() == Code::NotFound) return {};
        // 409: somebody else is removing it; it is gone in a moment.
        if (done.error().code() != Code::AlreadyExists || mono_now() > deadline)
            return std::move(done).error();
        ::usleep(20'000);
    }
}

Result<std::vector<ContainerSummary>> Engine::list(const std::vector<std::string>& labels) {
    json filters{{"label", labels}};
    DROVER_TRY(std::string body, call({.url = "/containers/json?all=1&filters=" +
                                              http::escape_segment(dump_json_or_throw(filters))},
                                      kCallNs));
    DROVER_TRY(json answer, parse(body));
    std::vector<ContainerSummary> out;
    for (const json& entry : answer) {
        out.push_back({.id = text_at(entry, "Id"),
                       .image_id = text_at(entry, "ImageID"),
                       .state = text_at(entry, "State"),
                       .created_unix_s = int_at(entry, "Created"),
                       .labels = map_at(entry, "Labels"),
                       .volumes = volumes_of(entry)});
    }
    return out;
}

// --- volumes

Result<bool> Engine::has_volume(const std::string& name) {
    auto found = call({.url = "/volumes/" + http::escape_segment(name)}, kCallNs);
    if (!found && found.error().code() != Code::NotFound) return std::move(found).error();
    return found.has_value();
}

Status Engine::remove_volume(const std::string& name) {
    auto done = call({.method = "DELETE", .url = "/volumes/" + http::escape_segment(name)}, kSlowCallNs);
    if (!done && done.error().code() != Code::NotFound) return std::move(done).error();
    return {};
}

// --- exec

Result<std::string> Engine::create_exec(const std::string& id, const std::vector<std::string>& command,
                                        bool tty, bool input) {
    json body{{"AttachStdin", input},
              {"AttachStdout", true},
              {"AttachStderr", true},
              {"Tty", tty},
              {"Cmd", command}};
    DROVER_TRY(
        std::string text,
        call({.method = "POST", .url = "/containers/" + id + "/exec", .body = dump_json_or_throw(body)},
             kCallNs));
    DROVER_TRY(json answer, parse(text));
    return text_at(answer, "Id");
}

Result<std::unique_ptr<http::Exchange>> Engine::start_exec(const std::string& exec_id, bool tty,
                                                           http::Canceller* canceller) {
    json body{{"Detach", false}, {"Tty", tty}};
    return begin({.method = "POST",
                  .url = "/exec/" + exec_id + "/start",
                  .body = dump_json_or_throw(body),
                  .upgrade = "tcp",
                  .canceller = canceller},
                 mono_now() + kSlowCallNs);
}

Status Engine::resize_exec(const std::string& exec_id, int rows, int columns) {
    DROVER_CHECK(
        call({.method = "POST", .url = fmt::format("/exec/{}/resize?h={}&w={}", exec_id, rows, columns)},
             kCallNs));
    return {};
}

Result<ExecInfo> Engine::inspect_exec(const std::string& exec_id) {
    DROVER_TRY(std::string text, call({.url = "/exec/" + exec_id + "/json"}, kCallNs));
    DROVER_TRY(json answer, parse(text));
    const json* code = member_at(answer, "ExitCode");  // null until the end
    return ExecInfo{.ended = !bool_at(answer, "Running") && code && code->is_number(),
                    .exit_code = static_cast<int32_t>(int_at(answer, "ExitCode")),
                    .pid = int_at(answer, "Pid")};
}

Result<bool> Engine::was_oom_killed(const std::string& id, int64_t until_ns) {
    const json filters{{"type", {"container"}}, {"container", {id}}, {"event", {"oom", "kill"}}};
    // A query that ends in the future returns only then, so read the past events first.
    for (const int64_t end_ns : {unix_now(), until_ns}) {
        DROVER_TRY(
            const std::string events,
            call({.url = fmt::format("/events?since=1&until={}.{:09}&filters={}", end_ns / kSecond,
                                     end_ns % kSecond, http::escape_segment(dump_json_or_throw(filters)))},
                 kEventQueryNs));
        bool kill_requested = false;
        for (const std::string& line : split(events, '\n')) {
            const json event = try_parse_json(line);
            if (text_at(event, "Action") == "oom") return true;
            if (const json* attributes = member_at(event, "Actor", "Attributes"))
                kill_requested = kill_requested || text_at(*attributes, "signal") == "9";
        }
        if (kill_requested) break;
    }
    return false;
}

// --- streams

Result<std::unique_ptr<http::Exchange>> Engine::events(const std::string& label, int64_t since,
                                                       http::Canceller* canceller) {
    json filters{{"type", {"container"}}, {"label", {label}}, {"event", {"die", "oom", "destroy"}}};
    return begin({.url = fmt::format("/events?since={}&filters={}", since,
                                     http::escape_segment(dump_json_or_throw(filters))),
                  .canceller = canceller},
                 mono_now() + kCallNs);
}

Result<std::unique_ptr<http::Exchange>> Engine::logs(const std::string& id, int64_t since_ns,
                                                     http::Canceller* canceller) {
    std::string target = "/containers/" + id + "/logs?stdout=1&stderr=1&timestamps=1&follow=1";
    if (since_ns > 0) target += fmt::format("&since={}.{:09}", since_ns / kSecond, since_ns % kSecond);
    return begin({.url = std::move(target), .canceller = canceller}, mono_now() + kCallNs);
}

}  // namespace drover::drivers
