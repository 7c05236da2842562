// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/dependency_watcher.h"

#include <boost/asio/thread_pool.hpp>

#include "agent/integrations/common/request_policy.h"
#include "agent/templates/consul_source.h"
#include "agent/templates/vault_source.h"
#include "base/clock.h"
#include "base/strings.h"
#include "model/json/json.h"
#include "model/service_lookup.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"
#include "proto/model/model.pb.h"

namespace drover::agent {
namespace {

using templates::Dependency;
using templates::DependencyData;

constexpr auto kFilePollInterval = std::chrono::seconds(2);

DependencyData here(std::string text) {
    return {DependencyData::State::Present, std::move(text)};
}

void add(model::MapValue& map, const std::string& name, const std::string& text) {
    (*map.mutable_fields())[name].set_string_value(text);
}

// Formats the instances like Consul's /v1/health/service.
std::string as_health(const cluster::ServiceInstancesResponse& response) {
    model::Value all;
    auto* list = all.mutable_list_value();
    for (const auto& one : response.services()) {
        auto& fields = *list->add_values()->mutable_map_value()->mutable_fields();
        auto& node = *fields["Node"].mutable_map_value();
        add(node, "ID", one.node_id());
        add(node, "Node", one.node_id());
        add(node, "Address", one.address());
        add(node, "Datacenter", one.datacenter());
        auto& service = *fields["Service"].mutable_map_value();
        add(service, "ID", one.id());
        add(service, "Service", one.service_name());
        add(service, "Address", one.address());
        (*service.mutable_fields())["Port"].set_int_value(one.port());
        for (const auto& tag : one.tags())
            (*service.mutable_fields())["Tags"].mutable_list_value()->add_values()->set_string_value(tag);
        for (const auto& [key, value] : one.meta())
            add(*(*service.mutable_fields())["Meta"].mutable_map_value(), key, value);
        auto& checks = *fields["Checks"].mutable_list_value();
        for (const auto& check : one.checks()) {
            auto& entry = *checks.add_values()->mutable_map_value();
            add(entry, "Name", check.name());
            add(entry, "Status", check.status());
        }
    }
    return model::json::encode_value(all);
}

// Formats the services like Consul's /v1/catalog/services.
std::string as_catalog(const cluster::ServiceListResponse& response) {
    model::Value all;
    auto& names = *all.mutable_map_value()->mutable_fields();
    for (const auto& space : response.namespaces())
        for (const auto& service : space.services()) {
            auto& tags = *names[service.service_name()].mutable_list_value();
            for (const auto& tag : service.tags()) tags.add_values()->set_string_value(tag);
        }
    return model::json::encode_value(all);
}

cluster::QueryOptions query_of(const Dependency& question, uint64_t index, const std::string& job_namespace) {
    cluster::QueryOptions query;
    query.set_min_index(index);
    query.set_region(question.region);
    const bool own =
        question.kind == Dependency::Kind::Service || question.kind == Dependency::Kind::Services;
    query.set_namespace_(own ? job_namespace : question.place);
    return query;
}

// Extracts the requested variable, or the variables with the requested prefix, from a server's response. An
// older server ignores what was requested and returns only the variables that belong to the task. `own` says
// whether the requested variable belongs to the task; if not, such a response is an error.
Result<DependencyData> pick_variable(const Dependency& question, bool own,
                                     const cluster::TaskVariablesResponse& response) {
    if (question.kind == Dependency::Kind::Variables) {
        cluster::TaskVariablesResponse listed;
        for (const auto& variable : response.variables()) {
            if (question.place != "*" && question.place != variable.namespace_()) continue;
            if (!starts_with(variable.path(), question.name)) continue;
            *listed.add_variables() = variable;
            listed.mutable_variables()->rbegin()->clear_items();
        }
        return here(model::json::encode_list(listed.variables()));
    }
    if (!response.selected() && !own)
        return make_error(Code::Unavailable,
                          "variable {}@{}: the server's version serves only a task's own variables; upgrade "
                          "the servers",
                          question.name, question.place)
            .with_retry(Retry::Yes);
    if (response.denied())
        return DependencyData{
            DependencyData::State::Unknown,
            fmt::format("permission denied for variable {}@{}; check the ACL policies attached to the job",
                        question.name, question.place)};
    for (const auto& variable : response.variables())
        if (variable.path() == question.name) return here(model::json::encode(variable));
    return DependencyData{DependencyData::State::Absent};
}

}  // namespace

DependencyWatcher::DependencyWatcher(Strand strand, boost::asio::thread_pool& pool, Sources sources,
                                     TaskIdentity task, FileVersion file_version, OnResult on_result)
    : strand_(strand),
      way_back_(std::make_shared<WayBack>(strand)),
      pool_(pool),
      sources_(std::move(sources)),
      task_(std::move(task)),
      file_version_(std::move(file_version)),
      on_result_(std::move(on_result)),
      timer_(strand) {}

DependencyWatcher::~DependencyWatcher() {
    way_back_->close();
    for (auto& [question, watch] : watches_)
        if (watch.cancel) watch.cancel->cancel();
}

void DependencyWatcher::follow(const Dependency& question) {
    watches_[question] = {.cancel = nullptr, .serial = ++serials_, .last = std::nullopt};
    if (question.kind == Dependency::Kind::File)
        poll_files();
    else
        fetch(question, 0);
}

void DependencyWatcher::forget(const Dependency& question) {
    instances_.erase(question);
    service_names_.erase(question);
    const auto found = watches_.find(question);
    if (found == watches_.end()) return;
    const auto cancel = std::move(found->second.cancel);
    watches_.erase(found);
    if (cancel) cancel->cancel();
}

// `convert` runs on the strand, and only if the watch is still current.
template <class Response, class Request, class Convert>
void DependencyWatcher::call(const Dependency& question, const char* method, Request request, uint64_t index,
                             Convert convert) {
    auto& watch = watches_[question];
    watch.cancel = std::make_shared<ports::CancelToken>();
    request.mutable_query()->MergeFrom(query_of(question, index, task_.job_namespace));
    request.mutable_query()->set_auth_token(task_.node_secret);
    std::function<void(Result<Response>)> done = [weak = weak_from_this(), way = way_back_, question, convert,
                                                  serial = watch.serial](Result<Response> response) {
        way->run([weak, question, serial, convert, response = std::move(response)]() mutable {
            const auto self = weak.lock();
            if (!self || !self->is_current(question, serial)) return;
            if (response) {
                const uint64_t seen = response->meta().index();
                return self->on_response(question, serial, seen, convert(std::move(*response)));
            }
            Error error = std::move(response).error();
            if (is_transient(error.code())) error = std::move(error).with_retry(Retry::Yes);
            self->on_response(question, serial, 0, std::move(error));
        });
    };
    ports::call<Response>(*sources_.cluster, method, std::move(request), std::move(done), watch.cancel);
}

void DependencyWatcher::refuse(const Dependency& question, Error why) {
    run_on(strand_,
           [weak = weak_from_this(), question, serial = watches_[question].serial, why = std::move(why)] {
               if (const auto self = weak.lock()) self->on_response(question, serial, 0, why);
           });
}

void DependencyWatcher::fetch_variables(const Dependency& question, uint64_t index) {
    const bool own =
        question.place == task_.job_namespace && std::ranges::count(task_.own_variables, question.name) > 0;
    cluster::TaskVariablesRequest request;
    if (question.kind == Dependency::Kind::Variable)
        request.set_path(valid_utf8(question.name));
    else
        request.set_prefix(valid_utf8(question.name));
    request.set_node_id(task_.node_id);
    request.set_secret_id(task_.node_secret);
    request.set_alloc_id(task_.alloc_id);
    request.set_task(task_.task);
    call<cluster::TaskVariablesResponse>(
        question, "Variable.OfTask", request, index,
        [question, own](const auto& response) { return pick_variable(question, own, response); });
}

void DependencyWatcher::fetch_instances(const Dependency& question, uint64_t index) {
    cluster::ServiceInstancesRequest request;
    request.set_service_name(question.name);
    request.set_choose(question.choose);
    if (const auto& previous = instances_[question]) model::continue_lookup(*previous, request);
    call<cluster::ServiceInstancesResponse>(
        question, "Service.Instances", request, index, [this, question](auto response) {
            auto& last = instances_[question];
            if (last) model::keep_awaited_instances(*last, question.choose, response);
            last = std::make_shared<const cluster::ServiceInstancesResponse>(std::move(response));
            return here(question.kind == Dependency::Kind::Service
                            ? model::json::encode_list(last->services())
                            : as_health(*last));
        });
}

void DependencyWatcher::fetch_service_names(const Dependency& question, uint64_t index) {
    cluster::ListRequest request;
    if (const auto& previous = service_names_[question]; previous && previous->incomplete())
        request.mutable_query()->set_max_wait_ns(model::kAwaitedNodesPollNs);
    call<cluster::ServiceListResponse>(
        question, "Service.List", request, index, [this, question](auto response) {
            auto& last = service_names_[question];
            if (last) model::keep_awaited_services(*last, response);
            last = std::make_shared<const cluster::ServiceListResponse>(std::move(response));
            return here(question.kind == Dependency::Kind::Services
                            ? model::json::encode_list(last->namespaces())
                            : as_catalog(*last));
        });
}

void DependencyWatcher::fetch_from_vault(const Dependency& question, uint64_t index) {
    if (!sources_.vault)
        return refuse(question, Error(Code::FailedPrecondition,
                                      "cannot read a Vault secret: the task has no vault block"));
    auto& watch = watches_[question];
    watch.cancel = std::make_shared<ports::CancelToken>();
    watch.cancel->on_cancel([vault = sources_.vault, question] { vault->forget(question); });
    sources_.vault->fetch(question, index,
                          [weak = weak_from_this(), question, serial = watch.serial](
                              uint64_t seen, Result<DependencyData> answer) {
                              if (const auto self = weak.lock())
                                  self->on_response(question, serial, seen, std::move(answer));
                          });
}

void DependencyWatcher::fetch(const Dependency& question, uint64_t index) {
    using Kind = Dependency::Kind;
    const auto cannot = [&](const char* why) { refuse(question, Error(Code::FailedPrecondition, why)); };
    if (sources_.consul && !consul_path(question).empty()) {
        auto& watch = watches_[question];
        watch.cancel = std::make_shared<ports::CancelToken>();
        const auto token = sources_.consul_token ? sources_.consul_token() : std::string();
        return fetch_from_consul({sources_.consul, token, sources_.consul_max_stale_ns,
                                  sources_.consul_wait_ns, sources_.use_agent_consul_token},
                                 strand_, question, index, watch.cancel,
                                 [weak = weak_from_this(), question, serial = watch.serial](
                                     uint64_t seen, Result<DependencyData> answer) {
                                     if (const auto self = weak.lock())
                                         self->on_response(question, serial, seen, std::move(answer));
                                 });
    }
    if (!sources_.cluster) return cannot("no server connection");
    switch (question.kind) {
        case Kind::Service:
        case Kind::ConsulHealth:
        case Kind::ConsulConnect:
            return fetch_instances(question, index);
        case Kind::Services:
        case Kind::ConsulServices:
            return fetch_service_names(question, index);
        case Kind::Variable:
        case Kind::Variables:
            return fetch_variables(question, index);
        case Kind::VaultSecret:
        case Kind::VaultSecrets:
        case Kind::VaultCertificate:
            return fetch_from_vault(question, index);
        default:
            return cannot(
                sources_.consul
                    ? "the template uses a Consul query that this agent does not support"
                    : "the template needs Consul, but the agent's configuration has no consul block; "
                      "only service lookups work without one");
    }
}

bool DependencyWatcher::is_current(const Dependency& question, uint64_t serial) const {
    const auto found = watches_.find(question);
    return found != watches_.end() && found->second.serial == serial;
}

void DependencyWatcher::on_response(const Dependency& question, uint64_t serial, uint64_t index,
                                    Result<DependencyData> answer) {
    if (!is_current(question, serial)) return;
    const auto found = watches_.find(question);
    if (!answer) {
        watches_.erase(found);
        return on_result_(question, std::move(answer));
    }
    auto seen = fmt::format("{} {}", static_cast<int>(answer->state), answer->text);
    // Compare with the last result, because a blocking query also returns after unrelated changes.
    const bool changed = found->second.last != seen;
    found->second.last = std::move(seen);
    fetch(question, std::max<uint64_t>(index, 1));
    if (changed) on_result_(question, std::move(answer));
}

void DependencyWatcher::poll_files() {
    if (polling_) return;
    std::map<Dependency, std::string> versions;
    for (const auto& [question, watch] : watches_)
        if (question.kind == Dependency::Kind::File) versions[question];
    if (versions.empty()) return;
    polling_ = true;
    run_on(pool_,
           [weak = weak_from_this(), strand = strand_, version_of = file_version_, versions]() mutable {
               for (auto& [question, version] : versions) version = version_of(question.name);
               run_on(strand, [weak, versions = std::move(versions)] {
                   if (const auto self = weak.lock()) self->files_polled(versions);
               });
           });
}

void DependencyWatcher::files_polled(const std::map<Dependency, std::string>& versions) {
    polling_ = false;
    for (const auto& [question, version] : versions) {
        const auto found = watches_.find(question);
        if (found == watches_.end() || found->second.last == version) continue;
        found->second.last = version;
        on_result_(question, DependencyData());
    }
    timer_.expires_after(kFilePollInterval);
    timer_.async_wait([weak = weak_from_this()](const boost::system::error_code& error) {
        if (const auto self = weak.lock(); self && !error) self->poll_files();
    });
}

}  // namespace drover::agent
