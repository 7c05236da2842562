// SPDX-License-Identifier: Apache-2.0
// The Variable service. Items are in plaintext only here: they are encrypted before they enter the log, and
// decrypted for responses.
#include "base/uuid.h"
#include "model/own_variables.h"
#include "model/private_environment.h"
#include "model/status.h"
#include "server-lite/admission/namespace_rules.h"
#include "server-lite/endpoints/common.h"
#include "server-lite/endpoints/variable/variable_admission.h"
#include "server-lite/endpoints/write_result.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/key_rotator.h"
#include "server-lite/leader/variable_locks.h"

namespace drover::server {
namespace {

using cluster::VariableWriteRequest;
using cluster::VariableWriteResponse;

model::Variable without_items(const model::VariableMetadata& meta) {
    model::Variable variable;
    variable.set_namespace_(meta.namespace_());
    variable.set_path(meta.path());
    variable.set_create_index(meta.create_index());
    variable.set_modify_index(meta.modify_index());
    variable.set_create_time(meta.create_time());
    variable.set_modify_time(meta.modify_time());
    if (meta.has_lock()) *variable.mutable_lock() = meta.lock();
    return variable;
}

Result<model::Variable> decrypt_variable(const Keyring& keyring, const cmd::StoredVariable& stored) {
    if (model::is_private_environment_path(stored.meta().path())) return permission_denied();
    DROVER_TRY(auto plain, keyring.decrypt(stored.key_id(), stored.items(), Variables::key(stored))
                               .context(fmt::format("variable {}", stored.meta().path())));
    cmd::VariableItems items;
    const bool read = items.ParseFromString(plain);
    crypto::wipe(plain);
    if (!read) return make_error(Code::DataLoss, "variable {} cannot be read", stored.meta().path());
    auto variable = without_items(stored.meta());
    variable.mutable_items()->swap(*items.mutable_items());
    return variable;
}

Result<std::string> encrypt_items(const Keyring& keyring, const std::string& key_id,
                                  const model::Variable& variable) {
    cmd::VariableItems items;
    *items.mutable_items() = variable.items();
    auto plain = items.SerializeAsString();
    auto out = keyring.encrypt(key_id, plain, pair_key(variable.namespace_(), variable.path()));
    crypto::wipe(plain);
    return out;
}

bool may_read_variable(const Caller& caller, std::string_view ns, std::string_view path) {
    return caller.rights.may_use_variable(*acl::capability(acl::Scope::Variables, "read"), ns, path);
}

struct VariableDependencies {
    Replica& replica;
    TokenResolver& resolver;
    const Keyring& keyring;
    DutyRef<KeyRotator> current_keys;
    DutyRef<VariableLocks> current_locks;
};

// A variable write in progress. Its steps run on the worker pool.
class VariableWrite : public std::enable_shared_from_this<VariableWrite> {
 public:
    using Done = Reply<VariableWriteResponse>;
    VariableWrite(const VariableDependencies& deps, VariableWriteRequest request, Done done)
        : deps_(deps),
          request_(std::move(request)),
          key_(pair_key(request_.variable().namespace_(), request_.variable().path())),
          done_(std::move(done)) {}

    void run() {
        const auto& variable = request_.variable();
        const auto keys = deps_.current_keys();
        const auto locks = deps_.current_locks();
        if (!keys || !locks) return done_(no_leader_error());
        if (request_.action() == VariableWriteRequest::RENEW) {
            if (!locks->renew(key_, variable.lock().id())) return respond_conflict();
            const auto state = deps_.replica.store.snapshot();
            return done_(written(state->variables.get(key_), state->index));
        }
        const bool makes = request_.action() == VariableWriteRequest::LOCK && !found();
        if (variable.items().empty() && !makes) return propose("");
        keys->active([self = shared_from_this()](const Result<std::string>& key_id) {
            if (!key_id) return self->done_(key_id.error());
            self->propose(*key_id);
        });
    }

    // Rebuilds the response for a duplicate request that was applied at `index`.
    VariableWriteResponse replay(uint64_t index) {
        if (request_.action() == VariableWriteRequest::LOCK) set_lock_id();
        return written(found(), index);
    }

 private:
    // Uses the request ID as the lock ID, so that a retried request receives the same one.
    void set_lock_id() {
        const auto id = request_.write().request_id();
        request_.mutable_variable()->mutable_lock()->set_id(id.empty() ? deps_.replica.runtime.new_uuid()
                                                                       : id);
    }
    RowPtr<Variables> found() const { return deps_.replica.store.snapshot()->variables.get(key_); }

    // Returns the stored variable, with its items only if the writer may also read it.
    model::Variable visible_part(const cmd::StoredVariable& stored) const {
        const auto& meta = stored.meta();
        const auto caller =
            deps_.resolver.resolve(*deps_.replica.store.snapshot(), request_.write().auth_token());
        if (caller && may_read_variable(**caller, meta.namespace_(), meta.path()))
            if (auto whole = decrypt_variable(deps_.keyring, stored)) return std::move(*whole);
        return without_items(meta);
    }

    void propose(const std::string& key_id) {
        const auto& variable = request_.variable();
        auto command = command_for(request_.write());
        command.set_in_namespace(variable.namespace_());
        auto& change = *command.mutable_variable_change();
        change.set_namespace_(variable.namespace_());
        change.set_path(variable.path());
        change.set_check(request_.has_check_index());
        change.set_check_index(request_.check_index());
        change.set_lock_id(variable.lock().id());
        switch (request_.action()) {
            case VariableWriteRequest::DELETE:
                change.set_action(cmd::VariableChange::DELETE);
                break;
            case VariableWriteRequest::LOCK:
                change.set_action(cmd::VariableChange::LOCK);
                set_lock_id();
                change.set_lock_id(variable.lock().id());
                change.mutable_lock()->set_ttl(variable.lock().ttl());
                change.mutable_lock()->set_lock_delay(variable.lock().lock_delay());
                break;
            case VariableWriteRequest::UNLOCK:
                change.set_action(cmd::VariableChange::UNLOCK);
                break;
            default:
                change.set_action(cmd::VariableChange::PUT);
        }
        if (!key_id.empty()) {
            auto items = encrypt_items(deps_.keyring, key_id, variable);
            if (!items) return done_(std::move(items).error());
            change.set_key_id(key_id);
            change.set_items(std::move(*items));
        }
        deps_.replica.propose(std::move(command), [self = shared_from_this()](const Result<uint64_t>& index) {
            auto next = [self, index] { self->proposed(index); };
            if (!self->deps_.replica.pool.post(next)) next();
        });
    }

    void proposed(const Result<uint64_t>& index) {
        if (index) return done_(written(found(), *index));
        if (index.error().code() == Code::Aborted) return respond_conflict();
        constexpr int kAttemptsMax = 5;
        // FailedPrecondition means that the root key was rotated after the items were encrypted. Retry with
        // the new key.
        if (index.error().code() == Code::FailedPrecondition && ++attempts_ < kAttemptsMax) return run();
        done_(index.error());
    }

    // Builds the success response. `stored` may reflect a later write, or be null after a delete.
    VariableWriteResponse written(const RowPtr<Variables>& stored, uint64_t index) {
        VariableWriteResponse response;
        response.mutable_meta()->set_index(index);
        if (request_.action() == VariableWriteRequest::DELETE) return response;
        const auto& requested = request_.variable();
        const bool is_current = stored && stored->meta().modify_index() <= index;
        auto& variable = *response.mutable_variable();
        variable = is_current ? without_items(stored->meta()) : superseded(stored, index);
        variable.clear_lock();
        if (request_.action() == VariableWriteRequest::UNLOCK) return response;
        if (const auto& id = requested.lock().id(); !id.empty()) {
            *variable.mutable_lock() =
                stored && stored->lock_id() == id ? stored->meta().lock() : requested.lock();
            variable.mutable_lock()->set_id(id);
        }
        *variable.mutable_items() = requested.items();
        if (request_.action() == VariableWriteRequest::LOCK && variable.items().empty() && is_current)
            *variable.mutable_items() = visible_part(*stored).items();
        return response;
    }

    // Returns the metadata that the write at `index` left, as far as it is known after a later change.
    model::Variable superseded(const RowPtr<Variables>& stored, uint64_t index) const {
        model::Variable variable;
        variable.set_namespace_(request_.variable().namespace_());
        variable.set_path(request_.variable().path());
        variable.set_modify_index(index);
        variable.set_modify_time(write_time(*deps_.replica.store.snapshot(), index));
        if (stored && stored->meta().create_index() <= index) {
            variable.set_create_index(stored->meta().create_index());
            variable.set_create_time(stored->meta().create_time());
        }
        return variable;
    }

    void respond_conflict() {
        VariableWriteResponse response;
        const auto state = deps_.replica.store.snapshot();
        response.set_conflict(true);
        response.mutable_meta()->set_index(state->index);
        auto& variable = *response.mutable_variable();
        if (const auto stored = state->variables.get(key_)) {
            variable = visible_part(*stored);
        } else {
            variable.set_namespace_(request_.variable().namespace_());
            variable.set_path(request_.variable().path());
        }
        done_(std::move(response));
    }

    const VariableDependencies& deps_;
    VariableWriteRequest request_;
    const std::string key_;
    Done done_;
    int attempts_ = 0;
};

Status list(const cluster::ListRequest& r, const State& s, const ListFilter& scope,
            cluster::VariableListResponse& out) {
    static const Filter::View kViews[] = {{model::VariableMetadata::descriptor(), ""}};
    const auto& query = r.query();
    // The page token is "NAMESPACE.PATH"; neither part can contain a dot.
    const auto dot = query.next_token().find('.');
    if (!query.next_token().empty() && dot == std::string::npos)
        return make_error(Code::InvalidArgument,
                          "next_token \"{}\": expected the X-Nomad-NextToken of the previous page",
                          query.next_token());
    const auto next = query.next_token().empty()
                          ? ""
                          : pair_key(query.next_token().substr(0, dot), query.next_token().substr(dot + 1));
    DROVER_TRY(auto page, Page::of(query, kViews, *out.mutable_meta()));
    each_by_key(s.variables,
                scope.all_namespaces() ? "" : pair_key(scope.requested_namespace(), query.prefix()), next,
                query.reverse(), [&](std::string_view, const RowPtr<Variables>& stored) {
                    const auto& meta = stored->meta();
                    if (!meta.path().starts_with(query.prefix()) ||
                        !scope.includes_variable(meta.namespace_(), meta.path()))
                        return true;
                    const auto seen = [&](size_t) { return std::make_shared<model::VariableMetadata>(meta); };
                    if (page.accepts(seen, [&] { return meta.namespace_() + "." + meta.path(); }))
                        *out.add_variables() = meta;
                    return !page.full();
                });
    return page.status();
}

// Returns the table keys of the variables to read: the requested path, or else the task's own variables. Not
// used for prefix requests.
std::vector<std::string> requested_keys(const cluster::TaskVariablesRequest& r, const State& s) {
    if (r.has_path()) return {pair_key(namespace_of(r.query()), r.path())};
    const auto record = s.alloc(r.alloc_id());
    if (!record) return {};
    const auto& alloc = *record->alloc;
    auto keys = model::own_variables(alloc.job_id(), model::root_parent_id(*record->job), alloc.task_group(),
                                     r.task());
    for (auto& key : keys) key = pair_key(alloc.namespace_(), key);
    return keys;
}

// Returns the permissions of the task for which a node requests variables. Fails unless the task's allocation
// is running on that node.
Result<CallerPtr> requesting_task(TokenResolver& resolver, const cluster::TaskVariablesRequest& r,
                                  const State& s) {
    DROVER_CHECK(authenticate_node(s, r.node_id(), r.secret_id()));
    const auto record = s.alloc(r.alloc_id());
    if (!record || record->alloc->node_id() != r.node_id() || model::client_terminal(*record->alloc))
        return make_error(Code::PermissionDenied, "allocation {} does not run on this node", r.alloc_id());
    const auto* group = model::find_group(*record->job, record->alloc->task_group());
    if (!group || !model::find_task(*group, r.task()))
        return make_error(Code::PermissionDenied, "allocation {} has no task \"{}\"", r.alloc_id(), r.task());
    if (!resolver.enabled()) return resolver.resolve(s, "");
    return workload_caller(s, *record, r.task());
}

Result<uint64_t> task_variables(TokenResolver& resolver, Keyring& keyring,
                                const cluster::TaskVariablesRequest& r, const State& s,
                                cluster::TaskVariablesResponse& out) {
    DROVER_TRY(const auto task, requesting_task(resolver, r, s));
    const auto ns = namespace_of(r.query());
    out.set_selected(r.has_path() || r.has_prefix());
    out.set_denied(r.has_path() && !may_read_variable(*task, ns, r.path()));
    if (r.has_prefix()) {
        cluster::ListRequest request;
        request.mutable_query()->set_prefix(r.prefix());
        cluster::VariableListResponse listed;
        DROVER_CHECK(list(
            request, s, ListFilter(task, *acl::RequiredCapability::parse(capability_of("Variable.List")), ns),
            listed));
        for (const auto& meta : listed.variables()) *out.add_variables() = without_items(meta);
    } else {
        for (const auto& key : requested_keys(r, s)) {
            const auto stored = s.variables.get(key);
            if (!stored || !may_read_variable(*task, stored->meta().namespace_(), stored->meta().path()))
                continue;
            DROVER_TRY(*out.add_variables(), decrypt_variable(keyring, *stored));
        }
    }
    return index_of(s, {TableId::Variables, TableId::AccessPolicies});
}

}  // namespace

void register_variable_endpoints(Endpoints& e, Keyring& keyring, const DutyRef<VariableLocks>& current_locks,
                                 const DutyRef<KeyRotator>& current_keys) {
    using namespace cluster;
    using Keys = Endpoints::Keys;
    auto& replica = e.replica();
    auto& resolver = e.resolver();
    const auto& deps = e.own<VariableDependencies>(
        VariableDependencies{replica, resolver, keyring, current_keys, current_locks});
    e.write<VariableWriteRequest, VariableWriteResponse>(
        "Variable.Write",
        [&replica, &deps](auto r, auto done) {
            auto request = *r;
            const auto state = replica.store.snapshot();
            auto status = admit_variable(*state, request);
            if (status && !request.variable().items().empty())
                status = admission::check_stored_bytes(*state, request.variable().namespace_(),
                                                       replica.region, request.variable().ByteSizeLong());
            if (!status) return done(std::move(status).error());
            std::make_shared<VariableWrite>(deps, std::move(request), std::move(done))->run();
        },
        [&deps](auto request, const State& state, uint64_t index) {
            (void)admit_variable(state, request);  // fills in the same defaults as for the original request
            return VariableWrite(deps, std::move(request), nullptr).replay(index);
        });
    e.read<VariableGetRequest, VariableGetResponse>(
        "Variable.Get",
        [](const auto& r) {
            return Keys{watch::row<Variables>(pair_key(namespace_of(r.query()), r.path()))};
        },
        [&keyring](const auto& r, const State& s, auto& out) -> Result<uint64_t> {
            const auto stored = s.variables.get(pair_key(namespace_of(r.query()), r.path()));
            if (!stored) return s.table(TableId::Variables);
            DROVER_TRY(*out.mutable_variable(), decrypt_variable(keyring, *stored));
            return stored->meta().modify_index();
        });
    e.list<ListRequest, VariableListResponse>("Variable.List", {TableId::Variables}, list);
    e.read<TaskVariablesRequest, TaskVariablesResponse>(
        {"Variable.OfTask", RunOn::WritePool},
        [&replica](const auto& r) {
            Keys keys{watch::table(TableId::AccessPolicies)};
            if (r.has_prefix())
                keys.push_back(watch::table(TableId::Variables));
            else
                for (const auto& key : requested_keys(r, *replica.store.snapshot()))
                    keys.push_back(watch::row<Variables>(key));
            return keys;
        },
        [&resolver, &keyring](const auto& r, const State& s, auto& out) {
            return task_variables(resolver, keyring, r, s, out);
        });
}

}  // namespace drover::server
