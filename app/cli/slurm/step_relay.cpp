// SPDX-License-Identifier: Apache-2.0
// srun's side of a running step.
#include <sys/prctl.h>
#include <sys/signalfd.h>

#include <cstring>
#include <numeric>

#include "base/files.h"
#include "base/strings.h"
#include "cli/framework/own_task.h"
#include "cli/slurm/pmi_server.h"
#include "cli/slurm/step.h"
#include "cli/submit/line_merger.h"

namespace drover::cli::slurm {
namespace {

constexpr int64_t kStepKillTimeoutNs = 30 * kSecond;
constexpr size_t kStepChunkBytes = 32u << 10;

class StepRelay {
 public:
    StepRelay(const Call& call, std::vector<StepNode>& nodes, const std::vector<int64_t>& tasks)
        : call_(call),
          nodes_(nodes),
          tasks_(std::reduce(tasks.begin(), tasks.end())),
          tasks_per_node_(tasks),
          pmi_(tasks) {
        const auto input = call.options.text("input", "all");
        reads_input_ = input == "all" || parse_uint(input);
    }

    int run(int64_t time_limit_ns) {
        ::prctl(PR_SET_NAME, init::kStepProcessName);
        if (time_limit_ns > 0) deadline_ = mono_now() + std::min(time_limit_ns, INT64_MAX / 2);
        while (!std::ranges::all_of(nodes_, &StepNode::done)) {
            const bool wants_input = reads_input_ && std::ranges::none_of(nodes_, [](const auto& one) {
                                         return one.takes_input && !one.done;
                                     });
            std::vector<pollfd> entries = {{wants_input ? STDIN_FILENO : -1, POLLIN, 0},
                                           {signals_.get(), POLLIN, 0}};
            for (const auto& node : nodes_)
                if (!node.done) entries.push_back(node.channel.wait_entry());
            ::poll(entries.data(), entries.size(), deadline_ == 0 ? -1 : 200);
            if (entries[0].revents != 0) pass_input();
            pass_signals();
            for (auto& node : nodes_)
                if (!node.done) receive(node);
            if (deadline_ != 0 && mono_now() > deadline_ && !std::ranges::all_of(nodes_, &StepNode::done))
                expire();
        }
        for (auto& [source, text] : held_) print(source, text, text.size());

        return exit_code_;
    }

 private:
    using Source = std::pair<uint32_t, FrameType>;

    void send_all(const Frame& frame) {
        for (auto& node : nodes_)
            if (!node.done) node.channel.send(frame);
    }

    void pass_input() {
        std::string data(kStepChunkBytes, '\0');
        const ssize_t size = ::read(STDIN_FILENO, data.data(), data.size());
        if (size < 0 && errno == EAGAIN) return;
        reads_input_ = size > 0;
        data.resize(reads_input_ ? static_cast<size_t>(size) : 0);
        send_all({FrameType::Input, 0, std::move(data)});
        for (auto& node : nodes_) node.takes_input = true;
    }

    void pass_signals() {
        constexpr std::array kPassed = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM};
        for (signalfd_siginfo info{}; ::read(signals_.get(), &info, sizeof info) > 0;) {
            const auto signal = static_cast<int>(info.ssi_signo);
            if (signal == SIGRTMIN) send_all({FrameType::Signal, static_cast<uint32_t>(info.ssi_int)});
            // What the init sends to all processes has reached the tasks too.
            if (std::ranges::count(kPassed, signal) > 0 && static_cast<pid_t>(info.ssi_pid) != init_pid())
                send_all({FrameType::Signal, info.ssi_signo});
        }
    }

    void terminate() {
        if (std::exchange(terminating_, true) || own_task_is_stopping()) return;
        send_all({FrameType::Signal, SIGTERM});
        deadline_ = mono_now() + kStepKillTimeoutNs;
    }

    void expire() {
        deadline_ = 0;
        if (terminating_) return send_all({FrameType::Signal, SIGKILL});
        fail(1, deadline_reason_);
        terminate();
    }

    void fail(int code, std::string text) {
        exit_code_ = std::max(exit_code_, code);
        call_.report(Error(Code::Unknown, std::move(text)));
    }

    void receive(StepNode& node) {
        node.channel.transfer();
        while (const auto frame = node.channel.receive()) {
            if (frame->type == FrameType::Output || frame->type == FrameType::ErrorOutput) add_output(*frame);
            if (frame->type == FrameType::Exit) note_exit(node, *frame);
            if (frame->type == FrameType::Pmi) serve_pmi(*frame);
            if (frame->type == FrameType::InputTaken) node.takes_input = false;
            if (frame->type == FrameType::Done) node.done = true;
            if (frame->type == FrameType::Done && frame->number != 0) exit_code_ = std::max(exit_code_, 1);
        }
        if (node.done || node.channel.is_open()) return;
        node.done = true;
        fail(1, node.name + ": the connection to the step's tasks was lost");
        terminate();
    }

    void serve_pmi(const Frame& frame) {
        const auto replies = pmi_.receive(frame.number, frame.data);
        if (!replies) return end_mpi_program(replies.error());
        for (const auto& reply : *replies)
            nodes_[node_of(reply.rank)].channel.send({FrameType::Pmi, reply.rank, reply.line});
    }

    size_t node_of(uint32_t rank) const {
        size_t node = 0;
        for (int64_t end = tasks_per_node_[0]; rank >= end && node + 1 < nodes_.size();)
            end += tasks_per_node_[++node];
        return node;
    }

    void end_mpi_program(const Error& error) {
        if (!terminating_ && !own_task_is_stopping()) fail(1, error.message());
        terminate();
    }

    // Applies --wait, which counts from the first exit.
    void limit_wait() {
        const int64_t seconds =
            std::min<int64_t>(parse_int(call_.options.text("wait")).value_or(0), INT32_MAX);
        const int64_t end = mono_now() + seconds * kSecond;
        if (seconds == 0 || terminating_ || (deadline_ != 0 && deadline_ <= end)) return;
        deadline_ = end;
        deadline_reason_ =
            fmt::format("the first task exited {} seconds ago, so the others are stopped", seconds);
    }

    void note_exit(const StepNode& node, const Frame& frame) {
        report_exit(node, frame);
        limit_wait();
        if (const auto status = pmi_.note_exit(frame.number); !status) end_mpi_program(status.error());
    }

    void report_exit(const StepNode& node, const Frame& frame) {
        const auto code = static_cast<int>(parse_int(frame.data).value_or(1));
        if (code == 0) return;
        fail(code > 0 ? code : 128 - code,
             fmt::format("{}: task {}: {}", node.name, frame.number,
                         code > 0 ? fmt::format("Exited with exit code {}", code) : ::strsignal(-code)));
        if (call_.options.text("kill-on-bad-exit", "0") != "0") terminate();
    }

    // Holds back an unfinished line, unless no other task can interrupt it.
    void add_output(const Frame& frame) {
        const Source source(frame.number, frame.type);
        auto& text = held_[source] += frame.data;
        const bool at_once = tasks_ == 1 || call_.options.has("unbuffered") ||
                             text.size() - (text.rfind('\n') + 1) > kStepChunkBytes;
        print(source, text, at_once ? text.size() : text.find_last_of("\r\n") + 1);
    }

    void print(const Source& source, std::string& text, size_t size) {
        const bool is_error = source.second == FrameType::ErrorOutput;
        auto piece = text.substr(0, size);
        text.erase(0, size);
        if (call_.options.has("label"))
            piece = mergers_[is_error ? 1 : 0].add(
                &text, fmt::format("{:{}}: ", source.first, std::to_string(tasks_ - 1).size()), piece);
        const auto written = write_all(is_error ? STDERR_FILENO : STDOUT_FILENO, piece);
        if (written || std::exchange(lost_output_, true)) return;
        if (written.error().system_errno() == EPIPE) return terminate();
        fail(1, "output was lost: " + written.error().message());
    }

    const Call& call_;
    std::vector<StepNode>& nodes_;
    const int64_t tasks_;
    const std::vector<int64_t> tasks_per_node_;
    PmiServer pmi_;
    const UniqueFd signals_ = capture_signals();
    std::map<Source, std::string> held_;
    std::array<LineMerger, 2> mergers_;
    int64_t deadline_ = 0;
    std::string deadline_reason_ = "the step has reached its time limit";
    int exit_code_ = 0;
    bool reads_input_ = false, terminating_ = false, lost_output_ = false;
};

}  // namespace

int relay_step(const Call& call, std::vector<StepNode>& nodes, const std::vector<int64_t>& tasks,
               int64_t time_limit_ns) {
    return StepRelay(call, nodes, tasks).run(time_limit_ns);
}

}  // namespace drover::cli::slurm
