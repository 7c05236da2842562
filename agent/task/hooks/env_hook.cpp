// SPDX-License-Identifier: Apache-2.0
// The task's names, paths and environment. Paths are as the task sees them: the host's for a driver without
// isolation (where they are mounted for one that unveils them), /alloc, /local, /secrets for one that gives
// the task a root of its own. The host's own environment is merged in (except what the client option
// env.denylist names) unless the driver brings an image.
#include <unistd.h>

#include "agent/task/hooks/hook.h"
#include "agent/task/hooks/user_hook.h"
#include "base/search_path.h"
#include "base/strings.h"
#include "base/systemd.h"
#include "proto/agent/config.pb.h"

extern char** environ;  // NOLINT: POSIX

namespace drover::agent {
namespace {

constexpr const char* kDenied =
    "CONSUL_TOKEN,CONSUL_HTTP_TOKEN,CONSUL_HTTP_TOKEN_FILE,NOMAD_TOKEN,VAULT_TOKEN,NOMAD_LICENSE,AWS_ACCESS_"
    "KEY_ID,"
    "AWS_SECRET_ACCESS_KEY,AWS_SESSION_TOKEN,GOOGLE_APPLICATION_CREDENTIALS";

std::map<std::string, std::string> host_environment(const agentconfig::Client& client) {
    const auto& options = client.options();
    const auto configured = options.find("env.denylist");
    const auto denied = split(configured != options.end() ? configured->second : kDenied, ',');
    std::map<std::string, std::string> env;
    for (char** entry = environ; entry != nullptr && *entry != nullptr; ++entry) {
        const std::string_view text(*entry);
        const auto equals = text.find('=');
        if (equals == std::string_view::npos || equals == 0) continue;
        const std::string key(text.substr(0, equals));
        if (starts_with(key, "DROVER_") || starts_with(key, "NOMAD_") || systemd::is_unit_variable(key))
            continue;
        if (configured == options.end() && starts_with(key, "CONSUL_HTTP_TOKEN_"))
            continue;  // of named clusters
        if (std::find(denied.begin(), denied.end(), key) != denied.end()) continue;
        if (valid_utf8(std::string(text)) != text) continue;  // no message to a driver can hold it
        env[key] = std::string(text.substr(equals + 1));
    }
    return env;
}

// Who a program of this machine is told to be must be who it runs as, not who the agent is.
constexpr const char* kLoginVariables[] = {"HOME", "USER", "LOGNAME"};

void add_login(const sdk::UserAccount& account, std::map<std::string, std::string>& env) {
    for (const char* name : kLoginVariables)  // the job's own stay
        env.emplace(name, std::string_view(name) == "HOME" ? account.home : account.name);
}

}  // namespace

bool TaskContext::has_own_root() const {
    return capabilities.fs_isolation == sdk::FsIsolation::Image ||
           capabilities.fs_isolation == sdk::FsIsolation::Chroot;
}

void TaskContext::set_env(const std::string& name, const std::string& value) {
    for (auto& [key, text] : add_variable(env, name, value)) config.env[key] = std::move(text);
}

Status env_hook(TaskContext& context) {
    const auto& alloc = *context.alloc;
    const auto& task = *context.task;
    const bool own_root = context.has_own_root();
    const bool unveil = context.capabilities.fs_isolation == sdk::FsIsolation::Unveil;
    const std::string task_root = unveil ? context.dir.view(task.name()) : context.dir.task(task.name());
    const std::string shared = unveil ? task_root + "/alloc" : context.dir.shared();
    EnvInput input{.alloc = alloc,
                   .group = *context.group,
                   .task = task,
                   .node = *context.node,
                   .region = context.region,
                   .alloc_dir = own_root ? "/alloc" : shared,
                   .task_dir = own_root ? "/local" : task_root + "/local",
                   .secrets_dir = own_root ? "/secrets" : task_root + "/secrets",
                   .parent_cgroup = context.cgroup_parent,
                   .host_env = {},
                   .deadline_ns = context.deadline_ns,
                   .resumes = context.resumes};
    if (context.capabilities.fs_isolation != sdk::FsIsolation::Image) {
        input.host_env = host_environment(*context.client);
    } else if (!context.has_image_users()) {
        input.host_env["PATH"] = kDefaultPath;
    }
    const bool has_login = !task.user().empty() && context.capabilities.fs_isolation != sdk::FsIsolation::Image;
    if (has_login)
        for (const char* name : kLoginVariables) input.host_env.erase(name);
    context.env = build_env(input);
    auto& config = context.config;
    config.user = context.dynamic_user != 0 ? fmt::format("nomad-{}", context.dynamic_user)
                                            : interpolate(task.user(), context.env);
    config.isolation = required_isolation(alloc.isolation());
    config.user_namespaces = alloc.user_namespaces() && config.isolation != Isolation::Restricted;
    config.account = task_account(context);
    if (has_login && config.account && !config.account->name.empty()) {  // whose names the env block may use
        add_login(*config.account, input.host_env);
        context.env = build_env(input);
    }

    config.name = task.name();
    config.alloc_id = alloc.id();
    config.job_id = alloc.job_id();
    config.job_name = alloc.job().name();
    config.parent_job_id = alloc.job().parent_id();
    config.task_group_name = alloc.task_group();
    config.namespace_name = alloc.namespace_();
    config.node_id = context.node->id();
    config.node_name = context.node->name();
    config.env = context.env.env;
    config.alloc_dir = context.dir.path();
    if (config.isolation == Isolation::Restricted) config.scratch_dir = context.dir.scratch();
    config.stdout_path = context.output_path("stdout");
    config.stderr_path = context.output_path("stderr");
    return {};
}

}  // namespace drover::agent
