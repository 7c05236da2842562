// SPDX-License-Identifier: Apache-2.0
// Turns the settings of a `run` step into HCL.
#include "base/strings.h"
#include "tests/sim/generated/scenario.h"

namespace drover::server::sim::generated {

namespace {

class JobFile {
 public:
    explicit JobFile(Step step) : step_(std::move(step)) {
        step_.settings.insert({{"type", "batch"},
                               {"count", "1"},
                               {"memory", "100"},
                               {"restarts", "0"},
                               {"after", "success"},
                               {"stops-in", "0"},
                               {"runs", "30"}});
    }

    std::string write() {
        add("job", "job '%' {");
        add("type", "type = '%'");
        add("priority", "priority = %");
        add("retention", "retention = '24h'");
        add("needs", "dependency '%' {; after = '" + step_.text("after") + "'");
        if (step_.has("needs")) add("needs-index", "index = %");
        if (step_.has("needs") && step_.has("array") && !step_.has("needs-index"))
            add("paired", "paired = true");
        add("needs", "}");
        add("singleton", "name = 'same'; singleton = true");
        add("launch=periodic", "periodic {; crons = ['* * * * *']; prohibit_overlap = true; }");
        add("launch=dispatch", "parameterized {}");
        add("gang", step_.has("ends-with-leader") ? "gang 'ring' {; recovery = '%'; completion = 'leader'; }"
                                                  : "gang 'ring' { recovery = '%' }");
        group("g");
        if (step_.has("groups")) group("h");
        return replace_all(replace_all(text_ + "}\n", "'", "\""), ";", "\n");
    }

 private:
    // Adds the lines if the step has the setting. `%` stands for its value.
    void add(const std::string& setting, const std::string& lines) {
        const auto parts = split(setting, '=');
        if (step_.has(parts[0]) && (parts.size() == 1 || step_.text(parts[0]) == parts[1]))
            add(replace_all(lines, "%", step_.text(parts[0])));
    }
    void add(const std::string& lines) { text_.append(lines).append(";"); }

    void group(const std::string& name) {
        const bool batch = step_.text("type").ends_with("batch");
        add("group '" + name + "' {");
        add("count", "count = %");
        if (name == "g") add("array", "max_concurrent = %");
        if (name == "g") add("port", "network {; port 'http' { static = 80 }; }");
        add("gang", "gang = 'ring'");
        add("delay", "shutdown_delay = '%s'");
        add("limit", "max_run_duration = '%s'");
        add("warning", "warning {; signal = 'SIGUSR1'; before = '%s'; }");
        add("no-requeue", "requeue = false");
        if (!step_.has("no-requeue")) add("requeue", "requeue = true");
        add("disk", "ephemeral_disk { % = true }");
        add("volume",
            "volume 'data' {; type = 'host'; source = 'data'; attachment_mode = 'file-system';"
            "access_mode = 'single-node-single-writer'; }");
        add("placement=distinct", "constraint { distinct_hosts = true }");
        add("placement=spread", "spread { attribute = '${node.unique.name}' }");
        add("placement=affinity", "affinity {; attribute = '${node.unique.name}'; value = 'n0'; }");
        add("placement=pinned", "constraint {; attribute = '${node.unique.name}'; value = 'n0'; }");
        policies();
        task("main", batch ? step_.text("runs") : "0");
        if (step_.has("sibling")) task("sibling", batch ? step_.text("sibling") : "0");
        if (step_.has("sidecar")) task("sidecar", "0", "lifecycle {; hook = 'prestart'; sidecar = true; }");
        for (const std::string hook : {"prestart", "poststart", "poststop"})
            if (step_.has(hook)) task(hook, step_.text(hook), "lifecycle { hook = '" + hook + "' }");
        add("}");
    }

    void policies() {
        add("restarts", "restart {; attempts = %; delay = '5s'; interval = '24h'; mode = 'fail'; }");
        add("reschedules",
            "reschedule {; attempts = %; interval = '24h'; delay = '10s'; unlimited = false;"
            "delay_function = 'constant'; }");
        if (!step_.has("reschedules")) add("type=batch", "reschedule {; attempts = 0; unlimited = false; }");
        add("stop-after", "disconnect { stop_on_client_after = '%s' }");
        if (step_.has("lost-after")) {
            add("lost-after", "disconnect {; lost_after = '%s'");
            add("no-replace", "replace = false");
            add("wait-until-lost", "wait_until_lost = true");
            add("reconcile", "reconcile = '%'");
            add("}");
        }
        if (!step_.has("parallel")) return;
        add("parallel", "update {; max_parallel = %; min_healthy_time = '4s'; healthy_deadline = '1m'");
        add("canary", "canary = %");
        add("auto-promote", "auto_promote = true");
        add("auto-revert", "auto_revert = true");
        add("progress_deadline = '3m'; }");
    }

    // A task that runs for 0 seconds never exits by itself.
    void task(const std::string& name, const std::string& seconds, const std::string& lifecycle = "") {
        // An isolated namespace refuses raw_exec.
        const std::string driver = namespace_of(step_.text("job")) == "default" ? "raw_exec" : "exec";
        add("task '" + name + "' {; driver = '" + driver + "'; kill_timeout = '15s';" + lifecycle);
        add("config { command = 'simulated' }");
        add("env {; RUNS = '" + seconds + "'");
        add("stops-in", "STOPS_IN = '%'");
        add("exits-cleanly", "EXITS_CLEANLY = '1'");
        if (name != "main") return add("}; resources {; cpu = 10; memory = 10; }; }");
        add("stagger", "STAGGER = '%'");
        add("warms-up", "WARMS_UP = '%'");
        add("fails", "FAILS = '%'");
        if (step_.has("gang")) add("misses-peers", "MISSES_PEERS_IN = '%'");
        add("}; resources {");
        add("memory", "memory = %");
        add("cores", "cores = %");
        const auto device = step_.has("model") ? "nvidia/gpu/" + step_.text("model") : "gpu";
        add("gpus", "device '" + device + "' {; count = %");
        if (step_.has("gpus")) add("gpu-share", "memory = '% GiB'");
        add("gpus", "}");
        add("chips", "device 'acme/npu/chip' { count = % }");
        add("chip-cores", "device 'acme/npu/core' { count = % }");
        add("}");
        add("warms-up",
            "service {; provider = 'nomad'; name = 'web'; passing_only = true; check {; type = 'script';"
            "command = 'probe'; interval = '1s'; timeout = '1s'; }; }");
        add("leader", "leader = true");
        add("requeue", "init {}");
        add("task-delay", "shutdown_delay = '%s'");
        add("}");
    }

    Step step_;
    std::string text_;
};

}  // namespace

std::string job_file(const Step& step) {
    return JobFile(step).write();
}

}  // namespace drover::server::sim::generated
