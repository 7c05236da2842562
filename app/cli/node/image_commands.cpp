// SPDX-License-Identifier: Apache-2.0
// The `image` commands, which manage the oci driver's images on one node or on the nodes of a pool.
#include <sys/stat.h>

#include <atomic>
#include <fstream>
#include <mutex>
#include <thread>

#include "api/client/request_failure.h"
#include "api/exec/exec_frames.h"
#include "base/json.h"
#include "base/strings.h"
#include "cli/alloc/alloc_stream.h"
#include "cli/framework/resolver.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "model/image_tasks.h"
#include "proto/model/model.pb.h"

namespace drover::cli {
namespace {

constexpr char kImagesPath[] = "/v1/client/images";
constexpr size_t kImageNodesAtOnce = 8;
constexpr size_t kImportPieceBytes = 256 << 10;
constexpr int64_t kImportProgressNs = 5 * kSecond;
static_assert(kImportPieceBytes * 4 / 3 + 64 < api::kExecFrameBytesMax);

// Runs a command's requests on the selected nodes, several at a time.
class ImageNodes {
 public:
    struct Node {
        std::string id;    // empty: the addressed agent's node
        std::string name;  // set only for the nodes of a pool
    };
    using Work = std::function<Status(api::Client&, const Node&)>;

    explicit ImageNodes(Invocation& in) : in_(in) {}

    // Reads -node and -node-pool. Returns false after printing an error.
    bool select() {
        const std::string node = in_.text("node"), pool = in_.text("node-pool");
        if (!node.empty() && !pool.empty()) {
            usage_error(in_, "-node and -node-pool cannot be combined");
            return false;
        }
        auto client = make_client(in_);
        if (!client) return false;
        options_ = client->options();
        if (!pool.empty()) return select_pool(*client, pool);
        const auto id = node.empty() ? "" : resolve_node(in_, *client, node);
        if (id) nodes_.push_back({*id, ""});
        return id.has_value();
    }

    // Returns the exit code, which is an error if any node failed. `action` is like "pulling the image".
    int run(std::string_view action, const Work& work) {
        std::atomic<size_t> next = 0, failures = 0;
        const auto take_nodes = [&] {
            for (size_t index = next++; index < nodes_.size(); index = next++) {
                const Node& node = nodes_[index];
                auto client = api::Client::create(options_);
                const Status done = client ? work(*client, node) : Status(client.error());
                if (done) continue;
                ++failures;
                const std::lock_guard lock(mutex_);
                fail(in_, "{}Error {}: {}", prefix(node), action, explain(done.error()));
            }
        };
        std::vector<std::thread> threads;
        while (threads.size() < std::min(nodes_.size(), kImageNodesAtOnce)) threads.emplace_back(take_nodes);
        for (auto& thread : threads) thread.join();
        if (failures == 0) return kExitOk;
        return nodes_.size() == 1 ? kExitError
                                  : fail(in_, "Failed on {} of {} nodes", failures.load(), nodes_.size());
    }

    void print(const Node& node, std::string_view text) {
        const std::lock_guard lock(mutex_);
        in_.io.line(fmt::format("{}{}", prefix(node), text));
    }

    // Runs a pull or an import to its end, and prints its progress.
    Status follow(const Node& node, api::ExecCall& call, boost::asio::io_context& io) {
        std::string pending;
        Status done = run_alloc_call(call, io, [&](const ports::ExecOutput& output) {
            pending += output.stdout_bytes;
            for (size_t end = 0; (end = pending.find('\n')) != std::string::npos; pending.erase(0, end + 1))
                print(node, pending.substr(0, end));
        });
        if (!done && api::request_reason(done.error()) == ErrorReason::PluginLost)
            return Error(Code::Unavailable, "the node's oci plugin was restarted; run the command again");
        if (done || done.error().code() != Code::Unavailable) return done;
        return Error(Code::Unavailable, "the connection to the node was lost; run the command again");
    }

    // Returns true if the agent or the node does not have the route.
    static bool is_unknown_route(const Error& error) {
        const auto* response = error.detail<api::ErrorResponse>();
        return response && response->status == 404 && response->body.empty();
    }

 private:
    bool select_pool(api::Client& client, const std::string& pool) {
        const auto all = get_list<model::NodeListStub>(client, "/v1/nodes");
        if (!all) {
            fail(in_, "Error querying nodes: {}", all.error());
            return false;
        }
        for (const auto& stub : *all) {
            if (stub.node_pool() != pool && pool != "all") continue;
            const Node node{stub.id(), stub.name()};
            const auto driver = stub.drivers().find(model::kOciDriver);
            if (stub.status() == "down")
                in_.io.warn_line(prefix(node) + "Skipped, because the node is down");
            else if (driver == stub.drivers().end() || !driver->second.detected())
                in_.io.warn_line(prefix(node) + "Skipped, because the node has no oci driver");
            else
                nodes_.push_back(node);
        }
        if (nodes_.empty()) fail(in_, "Node pool {:?} has no running node with the oci driver", pool);
        return !nodes_.empty();
    }

    static std::string prefix(const Node& node) {
        return node.name.empty() ? "" : fmt::format("{} ({}): ", node.name, limit_id(node.id, kShortId));
    }

    static Error explain(const Error& error) {
        if (is_unknown_route(error))
            return {
                error.code(),
                "the node or the addressed agent has no image commands; upgrade it to drover 0.3.0 or later"};
        if (api::request_reason(error) == ErrorReason::NotAClient)
            return {error.code(),
                    "the addressed agent is not a client; select nodes with -node or -node-pool"};
        return error;
    }

    Invocation& in_;
    api::ClientOptions options_;
    std::vector<Node> nodes_;
    std::mutex mutex_;  // keeps lines whole
};

Row image_row(const Invocation& in, const nlohmann::json& image) {
    constexpr size_t kAlgorithmChars = 7, kShortDigits = 12;
    const std::string name = text_at(image, "Name"), id = text_at(image, "ID");
    return {
        id.empty() ? "<private>" : name,
        id.empty() || in.on("verbose") ? id : id.substr(std::min(id.size(), kAlgorithmChars), kShortDigits),
        format_bytes(static_cast<uint64_t>(int_at(image, "Size"))),
        bool_at(image, "InUse") ? "in use" : relative_time(int_at(image, "LastUsed"), in.io.clock()),
        true_or_false(bool_at(image, "Pinned")),
        bool_at(image, "Imported")  ? "import"
        : bool_at(image, "Private") ? "job"
                                    : "registry"};
}

int image_list(Invocation& in) {
    ImageNodes nodes(in);
    if (!nodes.select()) return kExitError;
    std::mutex mutex;
    std::map<std::pair<std::string, std::string>, nlohmann::json> by_node;
    const int code = nodes.run("listing images", [&](api::Client& client, const auto& node) -> Status {
        DROVER_TRY(const auto reply, client.get(kImagesPath, {{"node_id", node.id}}));
        auto images = try_parse_json(reply.body);
        if (!images.is_array()) return Error(Code::Unknown, "expected a JSON array in the response");
        const std::lock_guard lock(mutex);
        by_node[{node.name, node.id}] = std::move(images);
        return {};
    });
    if (by_node.empty()) return code;

    const bool of_pool = !in.text("node-pool").empty();
    auto all = nlohmann::json::array();
    std::vector<Row> rows{{"Name", "ID", "Size", "Last Used", "Pinned", "Source"}};
    if (of_pool) rows[0].insert(rows[0].begin(), {"Node ID", "Node Name"});
    for (auto& [node, images] : by_node)
        for (auto& image : images) {
            if (!image.is_object()) continue;
            Row& row = rows.emplace_back(image_row(in, image));
            if (of_pool) {
                row.insert(row.begin(), {limit_id(node.second, id_length(in)), node.first});
                image["NodeID"] = node.second;
                image["NodeName"] = node.first;
            }
            all.push_back(std::move(image));
        }
    if (wants_data(in)) return std::max(code, print_data(in, dump_json(all)));
    in.io.line(all.empty() ? "No images" : table(rows));
    return code;
}

int image_remove(Invocation& in) {
    ImageNodes nodes(in);
    if (!nodes.select()) return kExitError;
    const std::string &image = in.args[0], pool = in.text("node-pool");
    std::atomic<bool> removed = false;
    const int code = nodes.run("removing the image", [&](api::Client& client, const auto& node) -> Status {
        const auto reply = client.erase(kImagesPath, {{"node_id", node.id}, {"image", image}});
        if (!reply) {
            const api::ErrorResponse* response = reply.error().template detail<api::ErrorResponse>();
            const bool absent =
                response && response->status == 404 && response->reason == ErrorReason::ImageNotFound;
            return absent && !pool.empty() ? Status() : Status(reply.error());
        }
        removed = true;
        nodes.print(node, fmt::format("Removed image {}", image));
        return {};
    });
    if (code != kExitOk || removed) return code;
    return fail(in, "No node in pool {:?} has an image with the name or ID {:?}", pool, image);
}

int image_pull(Invocation& in) {
    ImageNodes nodes(in);
    if (!nodes.select()) return kExitError;
    return nodes.run("pulling the image", [&](api::Client& client, const auto& node) -> Status {
        boost::asio::io_context io;
        const api::QueryParams query{{"node_id", node.id}, {"image", in.args[0]}};
        DROVER_TRY(const auto call, api::ExecCall::open(client, "/v1/client/images/pull", query, io));
        return nodes.follow(node, *call, io);
    });
}

// `total` is 0 if the archive's size is unknown.
Status send_image_archive(ImageNodes& nodes, const ImageNodes::Node& node, api::Client& client,
                          const std::string& name, std::istream& archive, uint64_t total) {
    boost::asio::io_context io;
    const api::QueryParams query{{"node_id", node.id}, {"name", name}};
    DROVER_TRY(const auto call, api::ExecCall::open(client, "/v1/client/images/import", query, io));
    uint64_t sent = 0;
    int64_t report_at = mono_now() + kImportProgressNs;
    std::function<void()> send_piece = [&] {
        std::string piece(kImportPieceBytes, '\0');
        archive.read(piece.data(), static_cast<std::streamsize>(piece.size()));
        if (archive.bad()) return io.stop();
        piece.resize(static_cast<size_t>(archive.gcount()));
        if (piece.empty() || mono_now() >= report_at) {
            nodes.print(node, "Sent " + format_bytes(sent) + (total > 0 ? " of " + format_bytes(total) : ""));
            report_at = mono_now() + kImportProgressNs;
        }
        if (piece.empty()) return call->send({.stdin_closed = true}, nullptr);
        sent += piece.size();
        call->send({.stdin_bytes = std::move(piece)}, send_piece);
    };
    send_piece();
    DROVER_CHECK(nodes.follow(node, *call, io));
    if (archive.bad()) return Error(Code::DataLoss, "cannot read the archive");
    return {};
}

int image_import(Invocation& in) {
    const std::string& path = in.args[0];
    struct stat info {};
    if (path != "-" && ::stat(path.c_str(), &info) != 0)
        return fail(in, "Error reading the archive: {}", Error::from_errno(path).message());
    if (S_ISDIR(info.st_mode)) return fail(in, "Expected an archive, found the directory {}", quoted(path));
    const bool is_file = S_ISREG(info.st_mode);
    if (!is_file && !in.text("node-pool").empty())
        return usage_error(in, "-node-pool needs a regular file, because the archive is read once per node");
    ImageNodes nodes(in);
    if (!nodes.select()) return kExitError;
    return nodes.run("importing the archive", [&](api::Client& client, const auto& node) -> Status {
        std::ifstream file;
        if (path != "-") file.open(path, std::ios::binary);
        if (!file) return Error::from_errno(path);
        return send_image_archive(nodes, node, client, in.text("name"), path == "-" ? *in.io.in : file,
                                  is_file ? static_cast<uint64_t>(info.st_size) : 0);
    });
}

}  // namespace

std::vector<Command> image_commands() {
    const std::vector<Flag> nodes{
        {"node", kText, "The node's name or ID prefix. Default: the addressed agent's node."},
        {"node-pool", kText, "Use all running nodes of this pool that have the oci driver."}};
    return {
        {.name = "image import",
         .synopsis = "Copies the images in an archive to nodes",
         .usage = "[options] <path>",
         .description =
             "Reads a `docker save` or OCI archive, which may be compressed with gzip or zstd. A path of - "
             "means standard input. Jobs then use its images by name, without a registry. They stay until "
             "`image remove`. Requires a management token.",
         .flags = with(nodes, {{"name", kText, "The name for the archive's only image. Default: its own."}}),
         .args = one_argument("<path>"),
         .run = image_import},
        {.name = "image list",
         .synopsis = "Lists the images that the oci driver stores",
         .usage = "[options]",
         .flags = with(nodes, {kJson, kTemplate, kVerbose}),
         .run = image_list},
        {.name = "image pull",
         .synopsis = "Pulls an image before a job needs it",
         .usage = "[options] <image>",
         .description = "Uses the credentials in the oci plugin's configuration. The image stays until "
                        "`image remove`.",
         .flags = nodes,
         .args = one_argument("<image>"),
         .run = image_pull},
        {.name = "image remove",
         .synopsis = "Removes an image that no task uses",
         .usage = "[options] <image>",
         .description = "Takes an image's name, or at least 12 digits of its ID.",
         .flags = nodes,
         .args = one_argument("<image>"),
         .run = image_remove},
    };
}

}  // namespace drover::cli
