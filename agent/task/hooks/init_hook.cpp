// SPDX-License-Identifier: Apache-2.0
#include "agent/task/hooks/init_hook.h"

#include "agent/task/hooks/init_setup.h"
#include "agent/task/hooks/waiting_hook.h"
#include "model/interruption_text.h"
#include "ports/cluster_port.h"
#include "proto/client/state.pb.h"
#include "proto/cluster/runs.pb.h"

namespace drover::agent {
namespace {

std::string describe_stop(const TaskControl& control) {
    const auto& alloc = *control.context()->alloc;
    const auto reason = model::stop_reason(alloc);
    if (reason == model::STOP_REQUEUED) return "it was requeued";
    if (reason == model::STOP_GANG_REQUEUED) return "another of its nodes failed or was drained";
    if (reason == model::STOP_GANG_TIMED_OUT || (control.deadline() != 0 && control.deadline() <= unix_now()))
        return "it reached its time limit";
    if (reason == model::STOP_NOT_NEEDED || reason == model::STOP_INDEX_CANCELLED) return "it was cancelled";
    if (auto text = model::describe_interruption(alloc); !text.empty()) return text;
    if (reason != model::STOP_NONE) return alloc.desired_description();
    const auto& events = control.record().state().events();
    for (int i = events.size() - 1; i >= 0 && events[i].type() != "Started"; --i)
        if (events[i].fails_task() || events[i].type() != "Killing") return events[i].display_message();
    return "see `drover alloc status " + alloc.id() + "`";
}

class InitHook final : public WaitingHook {
 public:
    InitHook(TaskControl& control, const CredentialDeps& deps, std::string libexec_dir)
        : WaitingHook(control),
          deps_(deps),
          libexec_dir_(std::move(libexec_dir)),
          way_back_(std::make_shared<WayBack>(control.strand())) {}
    ~InitHook() override { way_back_->close(); }

    // The file is in memory, and must be there before the signal.
    void before_kill() override {
        const auto& context = *control().context();
        static_cast<void>(write_init_file(
            context, init::kStopFile,
            fmt::format("run {} was stopped on {} at {}: {}", context.alloc->job().run_number(),
                        context.node->name(), format_rfc3339(unix_now() / kSecond * kSecond),
                        describe_stop(control()))));
    }

 private:
    using Response = cluster::RunEnvironmentResponse;

    void attempt() override {
        const auto& context = *control().context();
        if (!context.alloc->job().has_private_environment()) return install("");
        cluster::RunEnvironmentRequest request;
        request.set_node_id(context.node->id());
        request.set_secret_id(context.node->secret_id());
        request.set_alloc_id(context.alloc->id());
        const auto received = on_strand([this](const Result<Response>& response) {
            if (response) return install(response->entries());
            if (response.error().code() == Code::NotFound) return finish(response.error());
            retry("Waiting for the run's environment: " + response.error().message());
        });
        ports::call<Response>(deps_.cluster, "Runs.Environment", std::move(request),
                              [way = way_back_, received](const Result<Response>& response) {
                                  way->run([deliver = received, response]() mutable { deliver(response); });
                              });
    }

    // This hook waits for the servers, so another node would do no better.
    void report_wait(const std::string& reason) override {
        if (!reason.empty()) control().emit_event(events::task_setup(unix_now(), reason));
    }

    // Writes only to the secrets directory, which is in memory.
    void install(std::string_view environment) {
        auto& context = *control().context();
        Status status = write_init_file(context, init::kStopFile, "");
        if (status) status = install_init(context, libexec_dir_, environment);
        finish(std::move(status));
    }

    const CredentialDeps& deps_;
    const std::string libexec_dir_;
    const std::shared_ptr<WayBack> way_back_;
};

}  // namespace

std::shared_ptr<LifecycleHook> make_init_hook(TaskControl& control, const CredentialDeps& deps,
                                              const std::string& libexec_dir) {
    if (!control.context()->task->has_init()) return nullptr;
    return std::make_shared<InitHook>(control, deps, libexec_dir);
}

}  // namespace drover::agent
