// SPDX-License-Identifier: Apache-2.0
#include "agent/task/prefetch.h"

#include "agent/integrations/common/tokens.h"
#include "agent/templates/render.h"
#include "base/strings.h"
#include "model/equal.h"
#include "model/image_tasks.h"
#include "model/status.h"
#include "proto/agent/config.pb.h"

namespace drover::agent {
namespace {

constexpr const char* kPrefetchMeta = "drover_prefetch";

// The variables whose values may differ when the task starts.
struct UncertainVariables {
    std::vector<std::string> old_secrets;  // values that the running task read at its start
    int64_t unread_templates = 0;          // with env = true
};

// Fails with Unimplemented if the image may not exist before the allocation does.
Status check_prefetchable(const TaskContext& context) {
    for (const auto* meta : {&context.task->meta(), &context.group->meta(), &context.alloc->job().meta()}) {
        const auto found = meta->find(kPrefetchMeta);
        if (found == meta->end()) continue;
        if (found->second == "true") break;
        if (found->second == "false")
            return make_error(Code::Unimplemented, "meta.{} is false", kPrefetchMeta);
        return make_error(Code::InvalidArgument, "meta.{} is {:?}; expected true or false", kPrefetchMeta,
                          found->second);
    }
    for (const auto& task : context.group->tasks()) {
        const auto load = task.config().fields().find("load");
        if (task.driver() == context.task->driver() && load != task.config().fields().end() &&
            !load->second.string_value().empty())
            return make_error(Code::Unimplemented, "task {:?} may load it from an archive", task.name());
    }
    return {};
}

// Returns true if the config uses a variable that a template can set.
bool uses_environment(const model::MapValue& config) {
    std::string text = config.SerializeAsString();
    for (const char* other : {"${attr.", "${meta.", "${node.", "${secret."})
        text = replace_all(text, other, "");
    return text.find("${") != std::string::npos;
}

// Turns a failed pull into Unimplemented if it may succeed with the values that the task has at its start.
Status classify_prefetch(const Status& pulled, bool overridable, bool uses_old_secret) {
    if (pulled || plugin_lost(pulled.error()) || pulled.error().code() == Code::Unimplemented) return pulled;
    const auto& error = pulled.error();
    if (overridable)
        return make_error(Code::Unimplemented,
                          "the pull failed, but a template may change its name or credentials");
    if (uses_old_secret && error.code() == Code::Unauthenticated)
        return make_error(Code::Unimplemented,
                          "the registry rejected the running task's secret, which may have expired");
    return Error(error.code(),
                 fmt::format("{} (if a prestart task provides the image, set meta.{} = \"false\")",
                             error.message(), kPrefetchMeta),
                 error.retry());
}

// Returns the names and environment of a task that has an image, as the first hook would.
Result<TaskContext> prefetch_context(const TaskDeps& deps,
                                     const std::shared_ptr<const model::Allocation>& alloc,
                                     const std::string& name) {
    const auto* group = alloc ? model::find_group(alloc->job(), alloc->task_group()) : nullptr;
    const auto* task = group ? model::find_task(*group, name) : nullptr;
    if (!task) return make_error(Code::NotFound, "the allocation has no task {:?}", name);
    sdk::Capabilities capabilities;
    capabilities.fs_isolation = sdk::FsIsolation::Image;
    capabilities.disable_log_collection = true;
    TaskContext context{.alloc = alloc,
                        .group = group,
                        .task = task,
                        .node = deps.node(),
                        .capabilities = std::move(capabilities),
                        .dir = AllocDir(deps.client.alloc_dir(), alloc->id(), deps.client.alloc_mounts_dir()),
                        .region = deps.region,
                        .cgroup_parent = deps.client.cgroup_parent(),
                        .fifo_dir = {},
                        .client = &deps.client,
                        .network = {},
                        .owner = {},
                        .env = {},
                        .config = {},
                        .devices = {}};
    DROVER_CHECK(env_hook(context));
    return context;
}

// Copies the values of unchanged blocks only. A changed block may hold another registry's credentials.
void inherit_runtime_variables(const SecretStore& store, const TaskContext& old, TaskContext& next,
                               UncertainVariables& uncertain) {
    const auto has = [](const auto& blocks, const auto& block) {
        return std::ranges::any_of(blocks,
                                   [&](const auto& other) { return model::same_message(block, other); });
    };
    const auto stored = store.of({old.alloc->id(), old.task->name()});
    std::map<std::string, std::string> secrets;
    for (const auto& block : next.task->secrets())
        if (has(old.task->secrets(), block))
            for (const auto& entry : stored.environment().secrets())
                if (entry.name().starts_with("secret." + block.name() + "."))
                    secrets[entry.name()] = entry.value();
    for (const auto& [name, value] : secrets)
        if (!value.empty()) uncertain.old_secrets.push_back(value);
    add_secrets(next.env, *next.task, std::move(secrets));

    TemplateTask files;
    files.alloc_dir = old.dir.path();
    files.name = old.task->name();
    files.host_path = [env = with_relative_dirs(old.env)](const std::string& text) {
        return interpolate(text, env);
    };
    for (const auto& block : next.task->templates())
        if (block.envvars() && has(old.task->templates(), block))
            if (const auto variables = template_environment(block, files)) {
                --uncertain.unread_templates;
                for (const auto& [name, value] : *variables) next.env.env[name] = value;
            }
}

}  // namespace

void prefetch_task(const TaskDeps& deps, const TaskPrefetch& prefetch, const Done<void>& done) {
    auto made = prefetch_context(deps, prefetch.replacement, prefetch.task);
    if (!made) return done(std::move(made).error());
    const auto context = std::make_shared<TaskContext>(std::move(*made));
    if (auto allowed = check_prefetchable(*context); !allowed) return done(std::move(allowed));
    UncertainVariables uncertain;
    uncertain.unread_templates = std::ranges::count_if(context->task->templates(), &model::Template::envvars);
    if (const auto old = prefetch_context(deps, prefetch.previous, prefetch.task))
        inherit_runtime_variables(deps.tokens->secrets(), *old, *context, uncertain);
    // The driver's events go to the running task.
    auto& config = context->config;
    config.alloc_id = prefetch.replacement->previous_allocation();
    config.id = fmt::format("{}/{}/prefetch-{}", config.alloc_id, prefetch.task, prefetch.replacement->id());
    config.alloc_dir.clear();

    const auto driver = deps.driver(context->task->driver());
    auto keys =
        std::make_shared<const model::MapValue>(model::prefetch_config(*context->task, *context->node));
    if (!driver || keys->fields().empty())
        return done(make_error(Code::Unavailable, "driver {:?} is not ready", context->task->driver()));
    const bool overridable = uncertain.unread_templates > 0 && uses_environment(*keys);
    (*driver)->decode_config(
        std::move(keys), [context] { return hcl_variables(context->env); },
        [context, plugin = *driver, overridable, secrets = std::move(uncertain.old_secrets),
         done](Result<std::string> decoded) {
            const bool unresolved =
                decoded ? decoded->find("${") != std::string::npos : !plugin_lost(decoded.error());
            if (unresolved && model::has_runtime_variables(*context->task))
                return done(make_error(
                    Code::Unimplemented,
                    "its name or credentials use a variable that is only known when the task starts"));
            if (!decoded) return done(std::move(decoded).error());
            const bool uses_old_secret = std::ranges::any_of(
                secrets, [&](const std::string& value) { return decoded->find(value) != std::string::npos; });
            context->config.msgpack_driver_config = std::move(*decoded);
            plugin->prefetch_task(std::move(context->config),
                                  [done, overridable, uses_old_secret](const Status& pulled) {
                                      done(classify_prefetch(pulled, overridable, uses_old_secret));
                                  });
        });
}

}  // namespace drover::agent
