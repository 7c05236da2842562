// SPDX-License-Identifier: Apache-2.0
// plugin check: runs the conformance suite (plugin-sdk/testing) on a plugin's binary and prints what it
// found.
#include <signal.h>

#include <atomic>

#include "base/strings.h"
#include "cli/framework/support.h"
#include "cli/framework/verb_flags.h"
#include "cli/plugin/plugin_check_config.h"
#include "model/json/json.h"

namespace drover::cli {
namespace {

using sdk::testing::CheckInfo;
using sdk::testing::CheckResult;
using sdk::testing::Outcome;
using sdk::testing::SuiteOptions;
using sdk::testing::SuiteReport;

std::atomic<bool> g_stop{false};

// Ctrl-C ends the run in order: what the plugin has started is not left behind.
class StopOnSignal {
 public:
    StopOnSignal() {
        g_stop = false;
        struct sigaction action {};
        action.sa_handler = [](int) { g_stop = true; };
        ::sigaction(SIGINT, &action, &interrupt_);
        ::sigaction(SIGTERM, &action, &terminate_);
    }
    ~StopOnSignal() {
        ::sigaction(SIGINT, &interrupt_, nullptr);
        ::sigaction(SIGTERM, &terminate_, nullptr);
    }

 private:
    struct sigaction interrupt_ {
    }, terminate_{};
};

std::string_view word(Outcome outcome) {
    return outcome == Outcome::Pass ? "pass" : outcome == Outcome::Fail ? "FAIL" : "skip";
}
std::string_view json_word(Outcome outcome) {
    return outcome == Outcome::Pass ? "pass" : outcome == Outcome::Fail ? "fail" : "skip";
}

std::string coloured(const Streams& io, Outcome outcome) {
    if (!io.colour) return std::string(word(outcome));
    return paint(word(outcome), outcome == Outcome::Pass ? "32" : outcome == Outcome::Fail ? "31" : "33");
}

// Lines as the checks end, so that a long run shows where it is.
class Printer {
 public:
    Printer(Streams& io, bool verbose) : io_(io), verbose_(verbose) {
        for (const CheckInfo& check : sdk::testing::suite_checks())
            width_ = std::max(width_, check.name.size());
    }
    void begin(const CheckInfo& check) { progress(fmt::format("      {}", check.name)); }
    void progress(const std::string& text) {
        if (!io_.columns) return;
        clear();
        io_.out(text);
        shown_ = true;
    }
    void end(const CheckResult& result) {
        clear();
        const std::string text =
            fmt::format("{}  {:{}}  {:>7}  {}", coloured(io_, result.outcome), result.name, width_,
                        fmt::format("{} ms", result.duration_ns / kMillisecond), result.detail);
        io_.line(text.substr(0, text.find_last_not_of(' ') + 1));
        if (!verbose_ && !result.plugin_died) return;
        for (const std::string& line : split(result.plugin_stderr, '\n'))
            if (!line.empty()) io_.line("      | " + line);
    }
    void clear() {
        if (shown_) io_.out("\r\033[K");
        shown_ = false;
    }

 private:
    Streams& io_;
    bool verbose_;
    size_t width_ = 0;
    bool shown_ = false;
};

std::string to_json(const SuiteReport& report) {
    auto field = [](std::string& out, std::string_view name, std::string_view value) {
        out += fmt::format("\"{}\":", name);
        model::json::append_quoted(out, value);
    };
    std::string out = "{";
    if (report.plugin) {
        out += "\"Plugin\":{";
        field(out, "Name", report.plugin->name);
        field(out += ",", "Version", report.plugin->version);
        field(out += ",", "Type", report.plugin->type == sdk::PluginType::Device ? "device" : "driver");
        out += "},";
    } else {
        out += "\"Plugin\":null,";
    }
    out += fmt::format("\"Passed\":{},\"Checks\":[", report.passed() && !g_stop);
    for (size_t i = 0; i < report.results.size(); ++i) {
        const CheckResult& result = report.results[i];
        out += i ? ",{" : "{";
        field(out, "Name", result.name);
        field(out += ",", "Result", json_word(result.outcome));
        field(out += ",", "Detail", result.detail);
        field(out += ",", "Stderr", result.plugin_stderr);
        out += fmt::format(",\"DurationNs\":{}}}", result.duration_ns);
    }
    out += "],\"NotTested\":[";
    for (const auto& [feature, reason] : report.not_tested) {
        field(out += out.back() == '[' ? "{" : ",{", "Feature", feature);
        field(out += ",", "Reason", reason);
        out += "}";
    }
    return out + "]}";
}

std::string summary(const SuiteReport& report) {
    size_t count[3] = {};
    for (const CheckResult& result : report.results) ++count[static_cast<size_t>(result.outcome)];
    return fmt::format("{} passed, {} failed, {} skipped", count[0], count[1], count[2]);
}

int plugin_check(Invocation& in) {
    SuiteOptions options;
    options.binary = in.args[0];
    options.run = in.text("run");
    options.empty_config = empty_check_config();
    options.stop = &g_stop;
    if (in.given("config")) {
        auto config = read_check_config(in.text("config"));
        if (!config) return fail(in, "Error reading the configuration: {}", config.error());
        options.config = std::move(*config);
    }
    Printer printer(in.io, in.on("verbose"));
    if (!in.on("json")) {
        options.on_begin = [&](const CheckInfo& check) { printer.begin(check); };
        options.on_progress = [&](const CheckInfo& check, int done, int all) {
            printer.progress(fmt::format("      {} {}/{}", check.name, done, all));
        };
        options.on_end = [&](const CheckResult& result) { printer.end(result); };
    }
    Result<SuiteReport> report = SuiteReport{};
    {
        StopOnSignal signals;
        report = sdk::testing::run_suite(options);
    }
    printer.clear();
    if (!report) return fail(in, "Error checking the plugin: {}", report.error());
    if (in.on("json")) {
        in.io.line(to_json(*report));
    } else {
        in.io.line("");
        for (const auto& [feature, reason] : report->not_tested)
            in.io.line(fmt::format("Not tested: {} ({})", feature, reason));
        in.io.line(summary(*report));
    }
    if (g_stop) return fail(in, "Interrupted: the remaining checks were not run");
    return report->passed() ? kExitOk : kExitError;
}

}  // namespace

std::vector<Command> plugin_check_commands() {
    return {
        {.name = "plugin check",
         .synopsis = "Runs the conformance tests against a plugin",
         .usage = "[options] <binary>",
         .description =
             "Starts a driver or device plugin as an agent would, and tests its handshake, schemas, "
             "configuration errors, fingerprint, task lifecycle, recovery after kill -9 and outages, and "
             "leaks over up to 200 tasks. As root, it also runs a probe as the task and through exec, and "
             "tests their environment, user, limits, mounts, devices, network, output streams, signals and "
             "isolation. Prints one line per check, with the reason if it was skipped, and exits with 1 if "
             "any fails. No agent is needed, and the plugin's tasks are cleaned up.",
         .general = General::None,
         .flags = {{"config", kText,
                    "An HCL file with the test settings. Its plugin block configures the plugin. The blocks "
                    "task \"running\" and task \"ending\" hold the config of a long-running task and of one "
                    "that exits (with exit_code, stdout and user). The running task should run sleep, which "
                    "the probe replaces. The exec block names a command to run in it. The outside block has "
                    "commands that make the plugin's external system fail. A skip block disables a check. "
                    "The bundled raw_exec, exec and java drivers need no file."},
                   {"run", kText, "Run only the checks whose name contains this string."},
                   {"verbose", kBool, "Print the plugin's stderr after each check, not only if it dies."},
                   {"json", kBool, "Print the report as JSON."}},
         .args = one_argument("<binary>"),
         .run = plugin_check},
    };
}

}  // namespace drover::cli
