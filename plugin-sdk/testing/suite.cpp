// SPDX-License-Identifier: Apache-2.0
#include "plugin-sdk/testing/suite.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>

#include "base/strings.h"
#include "plugin-sdk/testing/bench.h"
#include "plugin-sdk/testing/exit_status.h"
#include "plugin-sdk/wire/msgpack.h"

namespace drover::sdk::testing {
namespace {

constexpr int kLaunchFailuresMax = 3;  // of one after the other: then the rest is not tried

std::vector<Check> all_checks() {
    std::vector<Check> out;
    for (const auto* table :
         {&launch_checks(), &driver_checks(), &task_checks(), &process_checks(), &signal_checks(),
          &filesystem_checks(), &network_checks(), &cgroup_checks(), &isolation_checks(), &safety_checks(),
          &outside_checks(), &recovery_checks(), &device_checks(), &device_model_checks(), &claim_checks()})
        out.insert(out.end(), table->begin(), table->end());
    return out;
}

StringMap untested_driver_features() {
    return {{"ports, /etc/hosts, and network modes other than \"group\"",
             "their effect depends on the driver's task config"},
            {"mount propagation, SELinux labels and NUMA nodes", "they depend on the host's setup"},
            {"CPU quotas, shared cores, soft memory limits, swap and OOM scores",
             "each driver has its own policy"}};
}

Result<std::string> find_binary(const std::string& path) {
    struct stat info {};
    char* real = ::realpath(path.c_str(), nullptr);
    if (!real) return Error::from_errno(path);
    std::string out = real;
    std::free(real);
    if (::stat(out.c_str(), &info) != 0) return Error::from_errno(path);
    if (!S_ISREG(info.st_mode)) return make_error(Code::InvalidArgument, "{}: is not a regular file", path);
    if (::access(out.c_str(), X_OK) != 0)
        return make_error(Code::PermissionDenied, "{}: is not executable (mode {:04o})", path,
                          info.st_mode & 07777);
    return out;
}

// What the rows' needs come to for this plugin, here.
class Runner {
 public:
    Runner(Bench& bench, SuiteReport& report) : bench_(bench), report_(report) {}

    void run(const Check& check) {
        const SuiteOptions& options = bench_.options();
        if (options.on_begin) options.on_begin({check.name, check.what});
        const int64_t begun = mono_now();
        Verdict verdict = unmet(check);
        if (verdict.outcome == Outcome::Pass) {
            verdict = check.run(bench_);
            // Also after a failure, but then it is the failure that counts.
            Status cleaned = bench_.forget_all();
            if (verdict.outcome == Outcome::Pass && !cleaned)
                verdict = failed("cleaning up: {}", cleaned.error().message());
            if (verdict.outcome == Outcome::Fail) after_failure(check);
        }
        const std::optional<int> death = bench_.take_death();
        if (death) {
            verdict = failed("the plugin {}{}", describe_exit_status(*death),
                             verdict.outcome == Outcome::Pass ? "" : ": " + verdict.detail);
        } else if (verdict.outcome == Outcome::Fail) {
            const std::string words = bench_.last_words();
            if (!words.empty()) verdict.detail += "; the plugin's stderr: " + words;
        }
        report_.results.push_back({std::string(check.name), verdict.outcome, verdict.detail,
                                   mono_now() - begun, bench_.take_stderr(), death.has_value()});
        if (options.on_end) options.on_end(report_.results.back());
    }

    // Launches it once to hear who it is; the checks then judge.
    void meet() {
        auto plugin = bench_.another();
        if (!plugin) return no_launch(plugin.error());
        auto info = (*plugin)->info();
        if (!info) return no_launch(info.error());
        report_.plugin = *info;
        SuiteConfig config = bench_.options().config;
        SuiteConfig bundled =
            bundled_config(info->name, !bench_.cgroup_parent().empty()).value_or(SuiteConfig{});
        if (!config.plugin) config.plugin = bundled.plugin;
        if (!config.exec) config.exec = bundled.exec;
        if (!config.running && !config.ending) {
            config.running = bundled.running;
            config.ending = bundled.ending;
        }
        bench_.set_config(std::move(config));
        plugin->reset();
    }

 private:
    void no_launch(const Error& error) { no_plugin_ = "the plugin is not responding: " + error.message(); }

    Verdict unmet(const Check& check) {
        const StringMap& skip = bench_.config().skip;
        if (const auto reason = skip.find(std::string(check.name)); reason != skip.end())
            return skipped("disabled in the configuration: {}", reason->second);
        if (check.needs == Needs::Nothing) return {};
        // Only the first check gives the reason.
        const std::string see_this = fmt::format("the plugin cannot be used: see {}", check.name);
        if (!no_plugin_.empty()) {
            const Verdict verdict = skipped("{}", no_plugin_);
            if (!std::exchange(reason_given_, true)) no_plugin_ = see_this;
            return verdict;
        }
        auto plugin = bench_.plugin();
        if (!plugin) {
            // A refused configuration would be refused again.
            reason_given_ = answered(plugin.error()) || ++launch_failures_ >= kLaunchFailuresMax;
            if (reason_given_) no_plugin_ = see_this;
            return std::move(plugin).error();
        }
        launch_failures_ = 0;
        if (check.needs != Needs::Tasks) return {};
        if (!bench_.config().running || !bench_.config().ending)
            return skipped("no task is configured: see -config");
        if (!no_tasks_.empty()) return skipped("{}", no_tasks_);
        return {};
    }

    // An instance that failed once is not trusted with the next check.
    void after_failure(const Check& check) {
        bench_.drop();
        if (check.name == "driver/fingerprint") no_tasks_ = "no task can run here: see driver/fingerprint";
        if (check.name == "driver/task-schema") no_tasks_ = "no task starts: see driver/task-schema";
        if (check.name == "driver/start") no_tasks_ = "no task starts: see driver/start";
    }

    Bench& bench_;
    SuiteReport& report_;
    std::string no_plugin_, no_tasks_;
    int launch_failures_ = 0;
    bool reason_given_ = false;
};

}  // namespace

ConfigSource plain_config(Value::Map config) {
    return [bytes = msgpack_encode(Value(std::move(config)))](const HclSpec&) -> Result<std::string> {
        return bytes;
    };
}

std::optional<SuiteConfig> bundled_config(const std::string& plugin, bool has_cgroups) {
    const std::string said = "drover-check\n";
    SuiteConfig out;
    if (plugin == "mock_device") {
        out.plugin = plain_config({{"group", Value::List{Value::Map{{"ids", Value::List{"a", "b"}}}}}});
        return out;
    }
    auto task = [](Value::Map config) {
        return SuiteTask{.config = plain_config(std::move(config)), .user = ""};
    };
    if (plugin == "mock_driver") {
        out.running = task(
            {{"run_for", "1h"}, {"exec_command", Value::Map{{"exit_code", 3}, {"stdout_string", said}}}});
        out.exec = SuiteExec{.command = {"scripted"}, .exit_code = 3, .stdout_text = said};
        out.ending = task({{"run_for", "300ms"}, {"exit_code", 3}, {"stdout_string", said}});
    } else if (plugin == "raw_exec" || plugin == "exec") {
        if (plugin == "raw_exec") out.plugin = plain_config({{"enabled", true}});
        Value::Map sleep = {{"command", "/bin/sleep"}, {"args", Value::List{"3600"}}};
        if (plugin == "raw_exec" && has_cgroups) sleep["enforce_limits"] = true;
        out.running = task(std::move(sleep));
        out.ending = task(
            {{"command", "/bin/sh"}, {"args", Value::List{"-c", "echo drover-check; sleep 0.3; exit 3"}}});
    } else if (plugin == "java") {
        // keytool is part of every Java runtime. It waits forever for input from a new pseudoterminal.
        auto read_with_keytool = [&](const char* file) {
            return task({{"class", "sun.security.tools.keytool.Main"},
                         {"jvm_options", Value::List{"--show-version", "-XX:+UseSerialGC"}},
                         {"args", Value::List{"-printcertreq", "-file", file}}});
        };
        out.running = read_with_keytool("/dev/ptmx");
        out.ending = read_with_keytool("/nonexistent");
        out.ending->exit_code = 1;
        out.ending->stdout_text = "Runtime Environment";
        return out;
    } else {
        return std::nullopt;
    }
    out.ending->exit_code = 3;
    out.ending->stdout_text = said;
    return out;
}

std::vector<CheckInfo> suite_checks() {
    std::vector<CheckInfo> out;
    for (const Check& check : all_checks()) out.push_back({check.name, check.what});
    return out;
}

bool SuiteReport::passed() const {
    bool some = false;
    for (const CheckResult& result : results) {
        if (result.outcome == Outcome::Fail) return false;
        some |= result.outcome == Outcome::Pass;
    }
    return some;
}

Result<SuiteReport> run_suite(const SuiteOptions& given) {
    SuiteOptions options = given;
    DROVER_TRY(options.binary, find_binary(given.binary));
    std::vector<Check> chosen;
    for (const Check& check : all_checks())
        if (check.name.find(options.run) != std::string_view::npos) chosen.push_back(check);
    if (chosen.empty()) return make_error(Code::NotFound, "no check's name contains \"{}\"", options.run);
    DROVER_TRY(auto bench, Bench::create(options));
    bench->set_config(options.config);
    SuiteReport report;
    Runner runner(*bench, report);
    runner.meet();
    for (const Check& check : chosen) {
        if (bench->stopped()) break;
        const bool device = report.plugin && report.plugin->type == PluginType::Device;
        if (check.kind == (device ? CheckKind::Driver : CheckKind::Device)) continue;
        if (check.kind != CheckKind::Any && !report.plugin) continue;
        runner.run(check);
        if (check.name.starts_with("runtime/")) report.not_tested = untested_driver_features();
    }
    report.not_tested.merge(bench->findings().not_tested);
    return report;
}

}  // namespace drover::sdk::testing
