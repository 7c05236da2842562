// SPDX-License-Identifier: Apache-2.0
// Tests when templates render, when the task may start, and how changes reach it.
#include "agent/templates/template_watcher.h"

#include <gtest/gtest.h>

#include "agent/templates/env_file.h"
#include "agent/templates/limits.h"
#include "base/strings.h"

namespace drover::agent {
namespace {

using templates::Dependency;

const Dependency kKey{.kind = Dependency::Kind::ConsulKey, .name = "key"};
const Dependency kVariable{.kind = Dependency::Kind::Variable, .name = "app"};

// Drives a TemplateWatcher on a fake clock and formats its actions as text.
class Watch {
 public:
    explicit Watch(std::vector<TemplateRules> rules, TemplateRetries retries = {})
        : watcher_(std::move(rules), {.consul = retries}) {}

    std::string operator()(const WatchInput& input) {
        std::vector<std::string> words;
        for (const auto& action : watcher_.step(input, {now_, 0})) {
            if (const auto* one = std::get_if<watch_action::Render>(&action))
                words.push_back(fmt::format("render {}", one->which));
            if (const auto* one = std::get_if<watch_action::Follow>(&action))
                words.push_back("follow " + one->question.name);
            if (const auto* one = std::get_if<watch_action::Forget>(&action))
                words.push_back("forget " + one->question.name);
            if (std::get_if<watch_action::Ready>(&action)) words.emplace_back("ready");
            if (const auto* one = std::get_if<watch_action::EmitEvent>(&action)) words.push_back(one->what);
            if (std::get_if<watch_action::Restart>(&action)) words.emplace_back("restart");
            if (const auto* one = std::get_if<watch_action::Signal>(&action))
                words.push_back("signal " + one->signal);
            if (const auto* one = std::get_if<watch_action::RunScript>(&action))
                words.push_back(fmt::format("script {}", one->which));
            if (const auto* one = std::get_if<watch_action::Fail>(&action))
                words.push_back("fail " + one->why);
            if (const auto* one = std::get_if<watch_action::ArmTimer>(&action)) timer_ = one->at_ns;
        }
        return join(words, ", ");
    }

    std::string after(int64_t ns) {
        now_ += ns;
        return timer_ <= now_ ? (*this)(watch_event::TimerFired{}) : "";
    }

    // Starts the task with `count` written templates that all depend on kKey.
    void start(size_t count) {
        (*this)(watch_event::Begin{});
        for (size_t i = 0; i < count; ++i)
            (*this)(watch_event::Rendered{.which = i, .dependencies = {kKey}, .changed = true});
        (*this)(watch_event::Running{});
    }

    // Changes kKey and renders `count` templates. Returns the actions after the last render.
    std::string change_all(size_t count) {
        (*this)(watch_event::Fetched{kKey});
        std::string out;
        for (size_t i = 0; i < count; ++i) {
            EXPECT_EQ(out, "");
            out = (*this)(watch_event::Rendered{.which = i, .dependencies = {kKey}, .changed = true});
        }
        return out;
    }

    std::string change(size_t which) {
        return (*this)(watch_event::Rendered{.which = which, .dependencies = {kKey}, .changed = true});
    }

 private:
    TemplateWatcher watcher_;
    int64_t now_ = 0, timer_ = INT64_MAX;
};

TEST(TemplateWatcher, AllTemplatesShareTheLimits) {
    Watch many(std::vector<TemplateRules>(2));
    many(watch_event::Begin{});
    watch_event::Rendered full;
    for (size_t i = 0; i < kTemplateDependenciesMax; ++i)
        full.dependencies.insert({.kind = Dependency::Kind::Service, .name = std::to_string(i)});
    EXPECT_TRUE(many(full).starts_with("follow 0"));
    EXPECT_TRUE(many.change(1).starts_with("fail the task's templates exceed the limit of 2048"));

    Watch large(std::vector<TemplateRules>(2));
    large.start(2);
    large(watch_event::Rendered{.dependencies = {kVariable}});
    EXPECT_EQ(large(watch_event::Fetched{kKey, kTemplateDataBytesMax}), "render 1");
    EXPECT_TRUE(large(watch_event::Fetched{kVariable, 1})
                    .starts_with("fail the task's templates exceed the limit of 64 MiB"));
}

TEST(TemplateWatcher, AChangeWaitsForDiskSpace) {
    Watch watch(std::vector<TemplateRules>(2));
    watch.start(2);
    const watch_event::Rendered full{.dependencies = {kKey}, .error = "full", .disk_full = true};
    EXPECT_EQ(watch(full), "Keeping the existing file until there is space: full");
    EXPECT_EQ(watch.after(5 * kSecond), "render 0");
    EXPECT_EQ(watch(full), "");
    EXPECT_EQ(watch.after(5 * kSecond), "render 0");
    EXPECT_EQ(watch.change(0), "restart");
}

TEST(TemplateWatcher, ATaskStartsWhenAllItsFilesAreWritten) {
    Watch watch(std::vector<TemplateRules>(2));
    EXPECT_EQ(watch(watch_event::Begin{}), "render 0, render 1");
    EXPECT_EQ(watch(watch_event::Rendered{.which = 0, .changed = true}), "");
    EXPECT_EQ(watch(watch_event::Rendered{.which = 1, .dependencies = {kKey}, .missing = {"kv.block(key)"}}),
              "follow key");
    EXPECT_EQ(watch(watch_event::Fetched{kKey}), "render 1");
    EXPECT_EQ(watch(watch_event::Rendered{.which = 1, .dependencies = {kKey}, .changed = true}), "ready");
    // The files are kept when the task restarts.
    watch(watch_event::Running{});
    watch(watch_event::Ended{});
    EXPECT_EQ(watch(watch_event::Begin{}), "ready");
    EXPECT_EQ(watch(watch_event::Begin{.force = true}),
              "render 0, render 1");  // restart { render_templates = true }
}

TEST(TemplateWatcher, ASharedDependencyRendersBothTemplates) {
    Watch watch(std::vector<TemplateRules>(2));
    watch(watch_event::Begin{});
    EXPECT_EQ(watch(watch_event::Rendered{.which = 0, .dependencies = {kKey}, .missing = {"x"}}),
              "follow key");
    EXPECT_EQ(watch(watch_event::Fetched{kKey}), "render 0");
    EXPECT_EQ(watch(watch_event::Rendered{.which = 1, .dependencies = {kKey}, .missing = {"x"}}), "render 1");
}

TEST(TemplateWatcher, ReportsMissingDataAfterADelayAndOnChange) {
    Watch watch(std::vector<TemplateRules>(1));
    watch(watch_event::Begin{});
    watch(watch_event::Rendered{
        .which = 0, .dependencies = {kKey, kVariable}, .missing = {"d", "c", "b", "a", "e"}});
    EXPECT_EQ(watch.after(2 * kSecond), "");
    EXPECT_EQ(watch.after(kSecond), "Missing: a, b, c, and 2 more");
    EXPECT_EQ(watch.after(kMinute), "");
    EXPECT_EQ(watch(watch_event::Fetched{kKey}), "render 0");
    watch(watch_event::Rendered{.which = 0, .dependencies = {kVariable}, .missing = {"a"}});
    EXPECT_EQ(watch.after(kMinute), "Missing: a");
}

TEST(TemplateWatcher, SeveralChangesAreOneRestart) {
    Watch watch({{.splay_ns = kSecond}, {.change = TemplateChange::Signal, .signal = "SIGHUP"}, {}});
    watch.start(3);
    EXPECT_EQ(watch.change_all(3), "restart");
    EXPECT_EQ(watch.after(kMinute), "");
}

TEST(TemplateWatcher, TheSameSignalIsSentOnce) {
    const TemplateRules hup{.change = TemplateChange::Signal, .signal = "SIGHUP"};
    Watch watch({hup, hup, {.change = TemplateChange::Script}, {.change = TemplateChange::Noop}});
    watch.start(4);
    EXPECT_EQ(watch.change_all(4), "signal SIGHUP, script 2");
}

TEST(TemplateWatcher, DebouncesBetweenWaitMinAndMax) {
    Watch watch({{.wait_min_ns = 5 * kSecond, .wait_max_ns = 12 * kSecond}});
    watch.start(1);
    EXPECT_EQ(watch(watch_event::Fetched{kKey}), "");
    EXPECT_EQ(watch.after(4 * kSecond), "");
    EXPECT_EQ(watch(watch_event::Fetched{kKey}), "");
    EXPECT_EQ(watch.after(4 * kSecond), "");
    EXPECT_EQ(watch(watch_event::Fetched{kKey}), "");
    EXPECT_EQ(watch.after(3 * kSecond), "");
    EXPECT_EQ(watch.after(kSecond), "render 0");
}

TEST(TemplateWatcher, RendersOneChangeQuicklyAndThrottlesAStream) {
    Watch watch({{.wait_min_ns = kMillisecond, .wait_max_ns = 5 * kSecond, .pause_ns = 5 * kSecond}});
    watch.start(1);
    watch.after(kMinute);
    EXPECT_EQ(watch(watch_event::Fetched{kKey}), "");
    EXPECT_EQ(watch.after(kMillisecond), "render 0");
    int renders = 0;
    watch(watch_event::Fetched{kKey});  // arrives during the render
    EXPECT_EQ(watch.change(0), "restart");
    for (int i = 0; i < 100; ++i) {
        if (watch.after(kSecond / 5) == "render 0") ++renders, watch.change(0);
        watch(watch_event::Fetched{kKey});
    }
    EXPECT_EQ(renders, 4);
}

TEST(TemplateWatcher, StopsWatchingUnusedDependencies) {
    Watch watch({{}, {.once = true}});
    watch(watch_event::Begin{});
    EXPECT_EQ(watch(watch_event::Rendered{.which = 0, .dependencies = {kKey}, .changed = true}),
              "follow key");
    EXPECT_EQ(watch(watch_event::Rendered{.which = 1, .dependencies = {kVariable}, .missing = {"x"}}),
              "follow app");
    EXPECT_EQ(watch(watch_event::Fetched{kVariable}), "render 1");
    EXPECT_EQ(watch(watch_event::Rendered{.which = 1, .dependencies = {kVariable}, .changed = true}),
              "forget app, ready");
    EXPECT_EQ(watch(watch_event::Fetched{kVariable}), "");
}

TEST(TemplateWatcher, RetriesAFailedFetchWithBackoff) {
    Watch watch({{}}, {.attempts = 3, .backoff_ns = kSecond});
    watch(watch_event::Begin{});
    watch(watch_event::Rendered{.which = 0, .dependencies = {kKey}, .missing = {"kv.block(key)"}});
    EXPECT_EQ(watch(watch_event::FetchFailed{kKey, "nobody there"}), "");
    EXPECT_EQ(watch.after(kSecond), "follow key");
    EXPECT_EQ(watch(watch_event::FetchFailed{kKey, "nobody there"}), "");
    EXPECT_EQ(watch.after(2 * kSecond), "follow key, Missing: kv.block(key) (nobody there)");
    EXPECT_EQ(watch(watch_event::FetchFailed{kKey, "nobody there"}), "fail nobody there");
}

TEST(TemplateWatcher, ARunningTaskOutlivesItsSource) {
    Watch watch({{}}, {.attempts = 1});
    watch.start(1);
    for (int i = 0; i < 20; ++i) {
        EXPECT_EQ(watch(watch_event::FetchFailed{kKey, "away"}), "");
        EXPECT_EQ(watch.after(kMinute), "follow key");
    }
    EXPECT_EQ(watch(watch_event::Fetched{kKey}), "render 0");
}

TEST(TemplateWatcher, ARecoveredTaskRestartsOnlyIfTheFileChanged) {
    for (const bool changed : {false, true}) {
        Watch watch(std::vector<TemplateRules>(1));
        watch(watch_event::Running{});
        EXPECT_EQ(watch(watch_event::Begin{}), "render 0");
        EXPECT_EQ(watch(watch_event::Rendered{.which = 0, .dependencies = {kKey}, .changed = changed}),
                  changed ? "follow key, ready, restart" : "follow key, ready");
    }
}

TEST(TemplateWatcher, ARecoveredTaskRunsAndRestartsWithoutItsSource) {
    Watch watch({{}, {.once = true}}, {.attempts = 1});
    EXPECT_EQ(watch(watch_event::Begin{.written = {0, 1}}), "render 0");
    watch(watch_event::Running{.recovered = true});
    watch(watch_event::Rendered{.which = 0, .dependencies = {kKey}, .missing = {"x"}});
    EXPECT_EQ(watch(watch_event::FetchFailed{kKey, "down", Retry::No}), "");
    watch(watch_event::Ended{});
    EXPECT_EQ(watch(watch_event::Begin{}), "");
    EXPECT_EQ(watch.after(10 * kSecond), "follow key, Missing: x (down), ready");
}

TEST(TemplateWatcher, ARecoveredTaskGetsOnlyItsPendingScripts) {
    const TemplateRules script{.change = TemplateChange::Script, .once = true, .script_at_first = true};
    Watch watch({script, script});
    watch(watch_event::Begin{.written = {0, 1}});
    EXPECT_EQ(watch(watch_event::Running{.pending = {1}, .recovered = true}), "script 1");
}

TEST(TemplateWatcher, TheRestartForANewVaultTokenWaitsForItsSecrets) {
    const Dependency secret{.kind = Dependency::Kind::VaultSecret, .name = "db"};
    const watch_event::Rendered written{.which = 0, .dependencies = {secret}, .changed = true};
    const watch_event::Rendered missing{.which = 0, .dependencies = {secret}, .missing = {"db"}};
    Watch watch({TemplateRules{.wait_min_ns = kMinute}});
    watch(watch_event::Begin{});
    watch(written);
    watch(watch_event::Running{});
    EXPECT_EQ(watch(watch_event::VaultTokenReplaced{}), "forget db, follow db, render 0");
    watch(missing);
    watch(watch_event::Ended{});
    EXPECT_EQ(watch(watch_event::Begin{.new_environment = true}), "render 0");
    EXPECT_EQ(watch(missing), "");
    EXPECT_EQ(watch(watch_event::Fetched{secret}), "render 0");
    EXPECT_EQ(watch(written), "ready");
    EXPECT_EQ(watch(watch_event::Running{}), "");
}

TEST(TemplateWatcher, AChangeWhileTheTaskStartsIsNotLost) {
    Watch watch(std::vector<TemplateRules>(1));
    watch(watch_event::Begin{});
    watch.change(0);
    watch(watch_event::Fetched{kKey});
    watch.change(0);
    EXPECT_EQ(watch.after(kMinute), "");
    EXPECT_EQ(watch(watch_event::Running{}), "restart");
}

TEST(TemplateWatcher, ARenderErrorFailsTheTask) {
    Watch watch(std::vector<TemplateRules>(1));
    watch(watch_event::Begin{});
    EXPECT_EQ(watch(watch_event::Rendered{.which = 0, .error = "no template"}), "fail no template");
    EXPECT_EQ(watch(watch_event::Begin{}), "");
}

std::string environment(std::string_view text) {
    const auto read = read_env_file(text);
    if (!read) return read.error().message();
    std::string out;
    for (const auto& [name, value] : *read) out += name + "=[" + value + "]";
    return out;
}

TEST(EnvFile, IsReadAsNomadReadsIt) {
    EXPECT_EQ(
        environment(
            "A = b c  \n\n# no\nexport B=a#b\nC='x #y'z\nD=\"q\\n\\u00e9#\" # end\nE=\nA=last\nF=a=b\\n$X"),
        "A=[last]B=[a]C=[x #yz]D=[q\n\u00e9#]E=[]F=[a=b\\n$X]");
    EXPECT_EQ(environment("K=\"a\"'b'c\r\nP=' '"), "K=[abc]P=[ ]");
    EXPECT_EQ(environment("A=1\nnothing"), "error on line 2: missing =");
    EXPECT_EQ(environment("=x"), "error on line 1: empty key");
    EXPECT_EQ(environment("1A=x"), "error on line 1: key must start with [A-Za-z_]");
    EXPECT_EQ(environment("A-B=x"), "error on line 1: key characters must be [A-Za-z0-9_./]");
    EXPECT_EQ(environment("A=it's"), "error on line 1: unmatched '");
    EXPECT_EQ(environment("A=\"x"), "error on line 1: unmatched \"");
    EXPECT_EQ(environment("A=\"\\q\""), "error on line 1: invalid escape sequence");
    EXPECT_EQ(environment("A=a\tb"), "error on line 1: 0x09 is an invalid value character");
}

}  // namespace
}  // namespace drover::agent
