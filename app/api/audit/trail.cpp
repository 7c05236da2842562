// SPDX-License-Identifier: Apache-2.0
#include "api/audit/trail.h"

#include <nlohmann/json.hpp>

#include "api/server/exchange.h"
#include "api/server/services.h"
#include "base/clock.h"
#include "base/glob.h"
#include "base/uuid.h"
#include "proto/agent/config.pb.h"
#include "proto/cluster/access.pb.h"
#include "proto/cluster/policy.pb.h"

namespace drover::api {
namespace {

using google::protobuf::FieldDescriptor;

constexpr std::string_view kReceived = "OperationReceived", kComplete = "OperationComplete";
// How long the accessor ID and name of an ACL token are cached. A renamed token may be logged under its old
// name for this long.
constexpr int64_t kCallerCacheNs = 30 * kSecond;
constexpr size_t kCallerCacheMax = 16'384;

std::string text_in(const google::protobuf::Message& message, const char* name) {
    const auto* field = message.GetDescriptor()->FindFieldByName(name);
    if (!field || field->is_repeated() || field->cpp_type() != FieldDescriptor::CPPTYPE_STRING) return "";
    return message.GetReflection()->GetString(message, field);
}

const google::protobuf::Message* part_of(const google::protobuf::Message& message,
                                         const FieldDescriptor* field) {
    if (!field || field->is_repeated() || !field->message_type()) return nullptr;
    return &message.GetReflection()->GetMessage(message, field);
}

std::string text_in_part(const google::protobuf::Message& message, const char* part, const char* name) {
    const auto* inner = part_of(message, message.GetDescriptor()->FindFieldByName(part));
    return inner ? text_in(*inner, name) : "";
}

// Finds the ID or name of the request's target object. None of these fields holds a secret.
std::string object_in(const google::protobuf::Message& request) {
    for (const char* name : {"job_id", "alloc_id", "eval_id", "deployment_id", "node_id", "service_name",
                             "path", "name", "key_id"})
        if (auto found = text_in(request, name); !found.empty()) return found;
    const auto& type = *request.GetDescriptor();
    for (int i = 0; i < type.field_count(); ++i) {
        const auto* field = type.field(i);
        const auto* part =
            field->name() == "query" || field->name() == "write" ? nullptr : part_of(request, field);
        if (!part) continue;
        for (const char* name : {"path", "accessor_id", "id", "name"})
            if (auto found = text_in(*part, name); !found.empty()) return found;
    }
    return "";
}

// Returns the request's namespace. Checks the fields in the same order as the servers do for authorization.
std::string namespace_in(const google::protobuf::Message& request) {
    for (const auto& [part, name] : {std::pair{"job", "namespace"},
                                     {"query", "namespace"},
                                     {"write", "namespace"},
                                     {"variable", "namespace"}})
        if (auto found = text_in_part(request, part, name); !found.empty()) return found;
    return "";
}

// Builds the RPC request that looks up the namespace of the allocation, evaluation or deployment that
// `request` names by ID.
cluster::JudgeRequest namespace_lookup(const google::protobuf::Message& request, const std::string& right,
                                       bool changes) {
    cluster::JudgeRequest lookup;
    lookup.set_right(right);
    lookup.set_alloc_id(text_in(request, "alloc_id"));
    lookup.set_eval_id(text_in(request, "eval_id"));
    lookup.set_deployment_id(text_in(request, "deployment_id"));
    const char* options = request.GetDescriptor()->FindFieldByName("write") ? "write" : "query";
    auto& query = *lookup.mutable_query();
    query.set_region(text_in_part(request, options, "region"));
    query.set_auth_token(text_in_part(request, options, "auth_token"));
    query.set_allow_stale(!changes);
    return lookup;
}

bool matches_any(const std::vector<std::string>& patterns, std::string_view text) {
    return std::any_of(patterns.begin(), patterns.end(),
                       [&](const std::string& pattern) { return glob_matches(pattern, text); });
}

}  // namespace

// ---- AuditRecord

AuditRecord::AuditRecord(AuditTrail& trail, const Exchange& exchange, std::string_view right, bool changes,
                         const std::shared_ptr<ExchangeSink>& strand)
    : trail_(trail),
      cluster_(*exchange.services.options.cluster),
      strand_(strand),
      id_(new_uuid()),
      request_id_(is_uuid(exchange.request.header(kForwarded)) ? exchange.request.header(kForwarded) : id_),
      operation_(exchange.request.method),
      endpoint_(exchange.request.target.substr(0, exchange.request.target.find('?'))),
      remote_(exchange.request.remote),
      changes_(changes),
      began_ns_(unix_now()),
      namespace_(exchange.request.param_or("namespace", "default")),
      object_(exchange.args.empty() ? "" : exchange.args.front()),
      right_(right) {}

void AuditRecord::resolve_caller(const std::string& secret, const std::string& region,
                                 std::function<void()> then) {
    const auto key = region + '\0' + secret;
    const auto known = [&] {
        const std::lock_guard lock(trail_.mutex_);
        const auto found = trail_.callers_.find(key);
        if (found == trail_.callers_.end() || found->second.until_ns <= mono_now()) return false;
        accessor_ = found->second.accessor;
        name_ = found->second.name;
        return true;
    };
    if (known()) return then();
    cluster::ListRequest request;
    request.mutable_query()->set_auth_token(secret);
    request.mutable_query()->set_region(region);
    request.mutable_query()->set_allow_stale(true);
    ports::call<cluster::TokenResponse>(
        cluster_, "Access.WhoAmI", std::move(request),
        [self = shared_from_this(), key,
         then = std::move(then)](const Result<cluster::TokenResponse>& found) {
            if (found) {
                self->accessor_ = found->token().accessor_id();
                self->name_ = found->has_token() ? found->token().name() : found->bearer();
            }
            // Cache the result if the token was found or if ACLs are disabled, which is reported as
            // InvalidArgument. Do not cache an unknown token, since it may be created later.
            if (found || found.error().code() == Code::InvalidArgument) {
                const std::lock_guard lock(self->trail_.mutex_);
                if (self->trail_.callers_.size() >= kCallerCacheMax) self->trail_.callers_.clear();
                self->trail_.callers_[key] = {self->accessor_, self->name_, mono_now() + kCallerCacheNs};
            }
            then();
        });
}

void AuditRecord::describe(const google::protobuf::MethodDescriptor& method, const Message& request) {
    right_ = method.options().GetExtension(cluster::policy).right();
    in_namespace(namespace_in(request));
    if (auto object = object_in(request); !object.empty()) object_ = std::move(object);
}

void AuditRecord::call(const google::protobuf::MethodDescriptor& method,
                       std::shared_ptr<const Message> request, Done done,
                       std::shared_ptr<ports::CancelToken> cancel) {
    // Do not audit Regions.List. Registering a multiregion job calls it first, and the record must describe
    // the registration that follows.
    if (&method == &ports::cluster_method("Regions.List"))
        return cluster_.call(method, std::move(request), std::move(done), std::move(cancel));
    const bool first = right_.empty();
    if (first) describe(method, *request);
    if (!first || method.options().GetExtension(cluster::policy).in() != cluster::OBJECTS)
        return forward(method, std::move(request), std::move(done), std::move(cancel));
    ports::call<cluster::JudgeResponse>(
        cluster_, "Access.Judge", namespace_lookup(*request, right_, changes_),
        [self = shared_from_this(), &method, request, done = std::move(done),
         cancel = std::move(cancel)](const Result<cluster::JudgeResponse>& found) {
            if (found) self->in_namespace(found->object_namespace());
            self->forward(method, request, done, cancel);
        });
}

void AuditRecord::forward(const google::protobuf::MethodDescriptor& method,
                          std::shared_ptr<const Message> request, Done done,
                          std::shared_ptr<ports::CancelToken> cancel) {
    if (!changes_ || received_)
        return cluster_.call(method, std::move(request), std::move(done), std::move(cancel));
    received([self = shared_from_this(), &method, request = std::move(request), done = std::move(done),
              cancel = std::move(cancel)](const Status& written) {
        if (!written) return done(written.error());
        self->cluster_.call(method, request, done, cancel);
    });
}

// Returns whether the audit filters allow this stage of the request to be logged. A GET request that changes
// state (exec, garbage collection) is also logged if the filters would allow it as a PUT.
bool AuditRecord::wanted(std::string_view stage) const {
    const bool changes_by_get = changes_ && (operation_ == "GET" || operation_ == "HEAD");
    return trail_.wants(endpoint_, stage, operation_) ||
           (changes_by_get && trail_.wants(endpoint_, stage, "PUT"));
}

void AuditRecord::received(Then then) {
    received_ = true;
    if (!wanted(kReceived)) return then({});
    trail_.sink_->write(line(kReceived, 0),
                        [self = shared_from_this(), then = std::move(then)](const Status& written) {
                            if (self->trail_.enforced_) self->refused_ = written;
                            if (const auto strand = self->strand_.lock())
                                strand->post([self, then] { then(self->refused_); });
                        });
}

void AuditRecord::complete(int status, Then then) {
    if (!refused_ || !wanted(kComplete)) return then(refused_);
    // If auditing is enforced, the request fails when this entry cannot be written. The exception is a
    // request that already has an OperationReceived entry: its change may have been applied, so the client
    // must get the real response.
    const bool must = trail_.enforced_ && !received_;
    trail_.sink_->write(line(kComplete, status), [must, then = std::move(then)](const Status& written) {
        then(must ? written : Status());
    });
}

std::string AuditRecord::line(std::string_view stage, int status) const {
    nlohmann::ordered_json request = {{"id", request_id_},
                                      {"operation", operation_},
                                      {"endpoint", endpoint_},
                                      {"namespace", {{"id", namespace_}}},
                                      {"object", object_},
                                      {"right", right_},
                                      {"request_meta", {{"remote_address", remote_}}},
                                      {"node_meta", {{"ip", trail_.agent_}}}};
    nlohmann::ordered_json payload = {{"id", id_},
                                      {"stage", stage},
                                      {"type", "audit"},
                                      {"timestamp", format_rfc3339(began_ns_)},
                                      {"version", 1},
                                      {"auth", {{"accessor_id", accessor_}, {"name", name_}}},
                                      {"request", std::move(request)}};
    if (status != 0) payload["response"] = {{"status_code", status}};
    const nlohmann::ordered_json event = {
        {"created_at", format_rfc3339(unix_now())}, {"event_type", "audit"}, {"payload", std::move(payload)}};
    return event.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
}

// ---- AuditTrail

Result<std::unique_ptr<AuditTrail>> AuditTrail::open(const agentconfig::Audit& config,
                                                     const std::string& data_dir, std::string agent) {
    auto trail = std::make_unique<AuditTrail>();
    const agentconfig::AuditSink none;
    const auto& sink = config.sink().empty() ? none : config.sink(0);
    trail->enforced_ = sink.delivery_guarantee() != "best-effort";
    trail->agent_ = std::move(agent);
    for (const auto& filter : config.filter())
        trail->filters_.push_back({{filter.endpoints().begin(), filter.endpoints().end()},
                                   {filter.stages().begin(), filter.stages().end()},
                                   {filter.operations().begin(), filter.operations().end()}});
    AuditSink::Options options;
    options.name = sink.name();
    options.socket = sink.type() == "socket";
    options.file.path = sink.has_path() ? sink.path() : data_dir + "/audit/audit.log";
    options.file.rotate_bytes = sink.rotate_bytes();
    options.file.rotate_ns = sink.has_rotate_duration() ? sink.rotate_duration() : 24 * kHour;
    options.file.archives_max = sink.rotate_max_files();
    if (sink.has_mode())
        options.file.mode = static_cast<mode_t>(std::strtoul(sink.mode().c_str(), nullptr, 8)) & 0777;
    DROVER_TRY(trail->sink_, AuditSink::open(std::move(options)).context("audit"));
    return trail;
}

bool AuditTrail::wants(std::string_view endpoint, std::string_view stage, std::string_view operation) const {
    return std::none_of(filters_.begin(), filters_.end(), [&](const Filter& filter) {
        return matches_any(filter.endpoints, endpoint) && matches_any(filter.stages, stage) &&
               matches_any(filter.operations, operation);
    });
}

}  // namespace drover::api
