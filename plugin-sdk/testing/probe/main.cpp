// SPDX-License-Identifier: Apache-2.0
// The probe's life cycle: it follows its plan, reports signals until it is released, and cleans up.
#include <csignal>

#include "plugin-sdk/testing/probe/probe.h"

namespace drover::probe {
namespace {

constexpr int kNoPlanStatus = 2;
constexpr int kCaughtSignals[] = {SIGHUP, SIGINT, SIGQUIT, SIGUSR1, SIGUSR2, SIGTERM};
constexpr int64_t kPollMs = 20;
// A driver under test may lose the process, which then must not run forever.
constexpr int64_t kLifetimeNs = 3600'000'000'000;

volatile std::sig_atomic_t g_received[NSIG];
char g_plan[64 << 10];

// Installs handlers, because the kernel discards other signals for the first process of a PID namespace. The
// mask stays as it is: a driver that leaves signals blocked keeps them from ordinary programs too.
void catch_signals() {
    struct sigaction action {};
    action.sa_handler = [](int number) { g_received[number] = 1; };
    action.sa_flags = SA_RESTART;
    for (const int number : kCaughtSignals) ::sigaction(number, &action, nullptr);
    action.sa_handler = SIG_IGN;
    ::sigaction(SIGPIPE, &action, nullptr);
}

void report_signals_until_released(const char* release_file) {
    const int64_t deadline = sys::mono_ns() + kLifetimeNs;
    while (::access(release_file, F_OK) != 0 && sys::mono_ns() < deadline) {
        sys::nap_ms(kPollMs);
        for (const int number : kCaughtSignals) {
            if (!g_received[number]) continue;
            g_received[number] = 0;
            report(kSignal, Number().add(number).c_str());
        }
    }
}

void for_each_step(void (*visit)(const char* step, const char* argument)) {
    for (const char* step = g_plan; *step; step = next_string(next_string(step)))
        visit(step, next_string(step));
}

void print_to_stderr(const char* text) {
    [[maybe_unused]] const ssize_t written = ::write(STDERR_FILENO, text, std::strlen(text));
}

int run_probe(const char* program, const char* role, const char* last_argument) {
    const auto file = [&](const char* suffix) { return Path().add(program).add(".").add(role).add(suffix); };
    catch_signals();
    // The spare bytes terminate a plan that ends within a step.
    if (read_into(file(kPlanSuffix).c_str(), g_plan, sizeof g_plan - 2) < 0) {
        print_to_stderr(Path().add("cannot read ").add(file(kPlanSuffix).c_str()).add("\n").c_str());
        return kNoPlanStatus;
    }
    copy_report_to(file(kReportSuffix).c_str());
    print_to_stderr(kStderrLine);
    report(kArgument, last_argument);
    report_facts();
    for_each_step(run_step);
    report(kEnd, "");
    report_signals_until_released(file(kReleaseSuffix).c_str());
    for_each_step(undo_step);
    report(kReleased, "");
    return 0;
}

}  // namespace
}  // namespace drover::probe

int main(int argc, char** argv) {
    using namespace drover::probe;
    const bool has_role = argc >= 3 && std::strcmp(argv[1], kRoleFlag) == 0;
    return run_probe(argv[0], has_role ? argv[2] : kTaskRole, argv[argc - 1]);
}
