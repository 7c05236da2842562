// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/own_task.h"

#include <fcntl.h>
#include <unistd.h>

#include <thread>

#include "base/clock.h"
#include "base/files.h"
#include "base/strings.h"

namespace drover::cli {

std::string environment_variable(const std::string& name) {
    const char* value = std::getenv(name.c_str());
    return value ? value : "";
}

init::Entries own_environment() {
    init::Entries entries;
    for (char** entry = environ; *entry != nullptr; ++entry) entries.merge(init::decode_entries(*entry));
    return entries;
}

std::string read_own_init_file(const char* name) {
    const auto dir = environment_variable("NOMAD_SECRETS_DIR");
    return dir.empty() ? "" : read_file(join_path(dir, name)).value_or("");
}

bool own_task_is_stopping() {
    return !read_own_init_file(init::kStopFile).empty();
}

Result<TaskApi> open_task_api() {
    const auto path = environment_variable("NOMAD_SECRETS_DIR");
    UniqueFd secrets_dir(::open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    if (!secrets_dir)
        return make_error(Code::NotFound,
                          "cannot open NOMAD_SECRETS_DIR ({:?}), which has the task API socket", path);
    api::ClientOptions options;
    const auto dir = fmt::format("/proc/self/fd/{}", secrets_dir.get());
    options.address = fmt::format("unix://{}/api.sock", dir);
    options.namespace_name = environment_variable("NOMAD_NAMESPACE");
    options.token = trim(read_file(dir + "/nomad_token").value_or(environment_variable("NOMAD_TOKEN")));
    if (options.token.empty())
        return make_error(Code::FailedPrecondition,
                          "the task has no workload identity token: add `identity {{ env = true }}` to it");
    DROVER_TRY(auto client, api::Client::create(std::move(options)));
    return TaskApi{std::move(secrets_dir), std::move(client)};
}

Status requeue_own_run() {
    // The stop can arrive before the response.
    std::signal(SIGTERM, SIG_IGN);
    std::signal(SIGINT, SIG_IGN);
    auto api = open_task_api();
    if (!api)
        return Error(api.error().code(),
                     "this is not a run that allows requeueing; " + api.error().message());
    const auto path = "/v1/run/" + api::escape_segment(environment_variable("NOMAD_JOB_ID"));
    for (const int64_t deadline = mono_now() + 5 * kMinute;;
         std::this_thread::sleep_for(std::chrono::seconds(1))) {
        const auto sent = api->client.put(path, R"({"Action": "requeue"})");
        if (sent) return {};
        const Code code = sent.error().code();
        if (code == Code::InvalidArgument || code == Code::PermissionDenied || mono_now() > deadline)
            return sent.error();
    }
}

}  // namespace drover::cli
