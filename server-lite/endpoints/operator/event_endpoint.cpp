// SPDX-License-Identifier: Apache-2.0
// The Event service: reports state changes in the format of Nomad's event stream.
#include "proto/agent/config.pb.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/state/csi_plugins.h"

namespace drover::server {
namespace {

constexpr size_t kEntriesScannedMax = 256;       // log entries scanned per request
constexpr size_t kEventResponseBytes = 4 << 20;  // a response ends once it exceeds this size
// After scanning this many changes that match no subscribed topic or key, the server sends an empty response
// to advance the subscriber's index.
constexpr size_t kSkippedChangesMax = 100;

// Nomad topics that subscribers may request, but for which drover emits no events.
constexpr std::string_view kSilentTopics[] = {"Operator",      "ACLToken",       "ACLPolicy",  "ACLRole",
                                              "ACLAuthMethod", "ACLBindingRule", "HostVolume", "CSIPlugin"};

void set_payload(const model::Evaluation& eval, model::EventPayload& out) {
    *out.mutable_evaluation() = eval;
}
void set_payload(const model::Deployment& deployment, model::EventPayload& out) {
    *out.mutable_deployment() = deployment;
}
void set_payload(const model::Node& node, model::EventPayload& out) {
    *out.mutable_node() = node;
    out.mutable_node()->clear_secret_id();
    out.mutable_node()->set_drain(node.has_drain_strategy());
}
void set_payload(const model::NodePool& pool, model::EventPayload& out) {
    *out.mutable_node_pool() = pool;
}
void set_payload(const model::ServiceRegistration& service, model::EventPayload& out) {
    *out.mutable_service() = service;
}
void set_payload(const cmd::StoredVariable& variable, model::EventPayload& out) {
    *out.mutable_variable() = variable.meta();
}
void set_payload(const model::CSIVolume& volume, model::EventPayload& out) {
    *out.mutable_volume() = redacted_csi_volume(volume);
}

const std::string& namespace_of_row(const cmd::StoredVariable& variable) {
    return variable.meta().namespace_();
}
std::string namespace_of_row(const AllocRecord& record) {
    return std::string(record.brief.ns);
}
const std::string& namespace_of_row(const model::Node&) {
    static const std::string kNone;
    return kNone;
}
std::string namespace_of_row(const model::NodePool& /*pool*/) {
    return {};
}
const std::string& namespace_of_row(const auto& row) {
    return row.namespace_();
}

// These return true if the caller may receive events about the row.
bool may_see(const Caller& caller, const model::Node&) {
    static const auto kNeed = acl::RequiredCapability::parse("node:read").value();
    return caller.rights.may(kNeed);
}
bool may_see(const Caller& caller, const model::NodePool& pool) {
    static const auto kNeed = acl::RequiredCapability::parse("node_pool:read").value();
    return caller.rights.may(kNeed, pool.name());
}
bool may_see(const Caller& caller, const cmd::StoredVariable& variable) {
    static const auto kList = acl::capability(acl::Scope::Variables, "list").value();
    return caller.rights.may_use_variable(kList, variable.meta().namespace_(), variable.meta().path());
}
bool may_see(const Caller& caller, const model::CSIVolume& volume) {
    static const auto kNeed = acl::RequiredCapability::parse("csi-read-volume").value();
    return caller.rights.may(kNeed, volume.namespace_());
}
bool may_see(const Caller& caller, const auto& row) {
    static const auto kNeed = acl::RequiredCapability::parse("read-job").value();
    return caller.rights.may(kNeed, namespace_of_row(row));
}

// The topics and keys that a subscriber requested.
class Subscription {
 public:
    static Result<Subscription> parse(const cluster::EventListRequest& request, CallerPtr caller = nullptr) {
        Subscription subscription;
        subscription.caller_ = std::move(caller);
        subscription.namespace_ = namespace_of(request.query());
        for (const auto& text : request.topics()) {
            const auto colon = text.find(':');
            const auto topic = text.substr(0, colon);
            if (topic != "*" && !known(topic))
                return make_error(Code::InvalidArgument,
                                  "invalid topic \"{}\": expected an object type such as Job or Allocation, "
                                  "or \"*\", optionally followed by \":ID\"",
                                  text);
            // A key can contain colons, as job IDs do, but a leading one is a repeated separator.
            const auto key = colon == std::string::npos ? "*" : text.substr(colon + 1);
            if (key.starts_with(':'))
                return make_error(Code::InvalidArgument,
                                  "Invalid key value pair {:?}: expected TOPIC or TOPIC:KEY", text);
            subscription.keys_[topic].insert(key);
        }
        if (subscription.keys_.empty()) subscription.keys_["*"].insert("*");
        return subscription;
    }

    template <class T>
    bool topic() const {
        return keys_.contains("*") || keys_.contains(T::kTopic);
    }
    template <class T>
    bool accepts(const typename T::Row& row) const {
        const auto& of = namespace_of_row(row);
        if ((namespace_ != "*" && !of.empty() && of != namespace_) || !may_see(*caller_, row)) return false;
        const auto ids = T::event_keys(row);
        for (const std::string_view topic : {std::string_view("*"), T::kTopic}) {
            const auto found = keys_.find(topic);
            if (found == keys_.end()) continue;
            if (found->second.contains("*")) return true;
            for (const auto& id : ids)
                if (found->second.contains(id)) return true;
        }
        return false;
    }

    // Fails if the caller may not read a requested topic. The wildcard topic "*" requires read access to jobs
    // or to nodes; each event is then authorized separately.
    Status permitted() const {
        const auto& rights = caller_->rights;
        const auto may = [&](std::string_view right) {
            const auto need = acl::RequiredCapability::parse(right).value();
            return namespace_ == "*" ? rights.may_in_any_namespace(need) : rights.may(need, namespace_);
        };
        for (const auto& [topic, ids] : keys_) {
            if (rights.management() || topic == Variables::kTopic) continue;
            const bool allowed = topic == "*"             ? may("read-job") || may("node:read")
                                 : topic == Nodes::kTopic ? may("node:read")
                                 : topic == "Operator"    ? may("operator:read")
                                 : topic == "HostVolume"  ? may("host-volume-read")
                                 : topic == "CSIVolume"   ? may("csi-read-volume")
                                 : topic == "NodePool" || topic.starts_with("ACL") ? false
                                                                                   : may("read-job");
            if (!allowed) return permission_denied();
        }
        return {};
    }

 private:
    static bool known(std::string_view topic) {
        bool known =
            std::find(std::begin(kSilentTopics), std::end(kSilentTopics), topic) != std::end(kSilentTopics);
        each_table([&]<class T>(T) {
            if constexpr (HasEvents<T>) known |= topic == T::kTopic;
        });
        return known;
    }
    CallerPtr caller_;
    std::string namespace_;
    std::map<std::string, std::set<std::string>, std::less<>> keys_;  // by topic; "*" matches all
};

void append_event(const Change& change, const Subscription& subscription, const Redactor& redactor,
                  model::Events& out) {
    visit(change, [&]<class T>(T, const auto* before, const auto* after) {
        if constexpr (HasEvents<T>) {
            const auto& row = after ? *after : *before;
            if (!subscription.accepts<T>(row)) return;
            auto& event = *out.add_events();
            event.set_topic(std::string(T::kTopic));
            event.set_type(std::string(change.cause));
            // For services, the event type depends only on whether the registration still exists, not on the
            // command.
            if constexpr (std::is_same_v<T, ServiceRegistrations>)
                event.set_type(after ? "ServiceRegistration" : "ServiceDeregistration");
            if constexpr (std::is_same_v<T, NodePools>)
                event.set_type(after ? "NodePoolUpserted" : "NodePoolDeleted");
            const auto ids = T::event_keys(row);
            event.set_key(ids[0]);
            event.mutable_filter_keys()->Assign(ids.begin() + 1, ids.end());
            event.set_namespace_(namespace_of_row(row));
            event.set_index(change.index);
            if constexpr (std::is_same_v<T, Allocs>)
                *event.mutable_payload()->mutable_allocation() = redactor.redact(spelled_alloc(row));
            else if constexpr (std::is_same_v<T, Jobs>)
                *event.mutable_payload()->mutable_job() = redactor.redact_job(full_job(row));
            else
                set_payload(row, *event.mutable_payload());
            if constexpr (std::is_same_v<T, Jobs>) event.mutable_payload()->set_deleted(!after);
            if constexpr (std::is_same_v<T, Evals>) {
                redactor.redact_nodes(*event.mutable_payload()->mutable_evaluation());
                // A plan's log entry also updates its evaluations. Nomad does that in a separate entry, and
                // consumers select its event by type.
                if (change.cause == "PlanResult") {
                    auto& update = *out.add_events() = event;
                    update.set_type("EvaluationUpdated");
                }
            }
        }
    });
}

Result<uint64_t> list_events(const Replica& replica, TokenResolver& resolver,
                             const cluster::EventListRequest& r, const State& state,
                             cluster::EventListResponse& out) {
    DROVER_TRY(auto caller, resolver.resolve(*replica.store.snapshot(), r.query().auth_token()));
    DROVER_TRY(const auto subscription, Subscription::parse(r, std::move(caller)));
    DROVER_CHECK(subscription.permitted());
    if (!replica.config.enable_event_broker())
        return Error(Code::Unknown, "the event stream is disabled by server.enable_event_broker");
    const auto& history = replica.store.history();
    uint64_t from = r.query().min_index();
    if (from == 0) from = history.before_newest(static_cast<size_t>(replica.config.event_buffer_size()));
    const auto part = history.after(from, kEntriesScannedMax);
    if (part.lost > from) {
        if (r.resume())
            return make_error(Code::OutOfRange,
                              "subscription closed by server, client should resubscribe: it has received "
                              "events up to index {}, but only those after index {} are still buffered",
                              from, part.lost);
        from = part.lost;
    }
    const Redactor redactor(resolver, state, r.query().auth_token());
    size_t scanned = 0, bytes = 0;
    for (const auto& entry : part.entries) {
        model::Events events;
        for (const auto& change : *entry) append_event(change, subscription, redactor, events);
        from = entry->front().index;
        scanned += entry->size();
        if (events.events().empty()) continue;
        events.set_index(from);
        bytes += events.ByteSizeLong();
        *out.add_entries() = std::move(events);
        if (bytes > kEventResponseBytes) break;
    }
    if (!out.entries().empty() || scanned > kSkippedChangesMax) return from;
    // There are no events yet. A new subscriber (min_index 0) gets an immediate response with the index to
    // start from. For an existing subscriber, the query keeps blocking.
    return r.query().min_index() == 0 ? std::max(from, state.index)
                                      : std::max(r.query().min_index(), part.lost);
}

}  // namespace

void register_event_endpoints(Endpoints& e) {
    using namespace cluster;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    e.read<EventListRequest, EventListResponse>(
        "Event.List",
        [](const auto& r) {
            Endpoints::Keys keys;
            const auto subscription = Subscription::parse(r);
            each_table([&]<class T>(T) {
                if constexpr (HasEvents<T>)
                    if (subscription && subscription->template topic<T>())
                        keys.push_back(watch::table(T::kId));
            });
            return keys;
        },
        [&replica, &resolver](const auto& r, const State& state, auto& out) {
            return list_events(replica, resolver, r, state, out);
        });
}

}  // namespace drover::server
