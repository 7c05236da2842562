// SPDX-License-Identifier: Apache-2.0
// Tests variables, variable locks and root key rotation through the RPCs.
#include "base/log.h"
#include "server-lite/core.h"
#include "server-lite/testing/server_fixture.h"

namespace drover::server {
namespace {

using cluster::VariableWriteRequest;
using cluster::VariableWriteResponse;
using testing::ask;
using testing::eventually;
using testing::start;
using testing::TempDir;

VariableWriteRequest writing(const std::string& path, const std::string& value = "") {
    VariableWriteRequest request;
    request.mutable_variable()->set_path(path);
    if (!value.empty()) (*request.mutable_variable()->mutable_items())["k"] = value;
    return request;
}

VariableWriteResponse write(Server& server, const VariableWriteRequest& request) {
    return ask<VariableWriteResponse>(server.port(), "Variable.Write", request);
}

cluster::VariableGetResponse get(Server& server, const std::string& path, uint64_t index = 0) {
    cluster::VariableGetRequest request;
    request.set_path(path);
    request.mutable_query()->set_min_index(index);
    return ask<cluster::VariableGetResponse>(server.port(), "Variable.Get", request);
}

std::string value_of(const model::Variable& variable) {
    const auto found = variable.items().find("k");
    return found == variable.items().end() ? "" : found->second;
}

std::map<std::string, std::string> key_states(Server& server) {
    const auto keys =
        ask<cluster::KeyringListResponse>(server.port(), "Keyring.List", cluster::ListRequest()).keys();
    std::map<std::string, std::string> states;
    for (const auto& key : keys) states[key.key_id()] = key.state();
    return states;
}

std::string rotate(Server& server, bool full) {
    cluster::KeyringRotateRequest request;
    request.set_full(full);
    return ask<cluster::KeyringRotateResponse>(server.port(), "Keyring.Rotate", request).key().key_id();
}

Status remove_key(Server& server, const std::string& id, bool force = false) {
    cluster::KeyringRemoveRequest request;
    request.set_key_id(id);
    request.set_force(force);
    auto removed = testing::call_rpc<cluster::WriteMeta>(server.port(), "Keyring.Remove", request);
    return removed ? Status() : Status(std::move(removed).error());
}

TEST(Variables, ARetriedKeyChangeIsAppliedOnce) {
    auto server = start();
    const auto old_key = rotate(*server, false);
    cluster::KeyringRotateRequest rotation;
    rotation.mutable_write()->set_request_id("rotation");
    cluster::KeyringRemoveRequest removal;
    removal.mutable_write()->set_request_id("removal");
    removal.set_key_id(old_key);
    for (int attempt = 0; attempt < 2; ++attempt) {
        const auto key =
            ask<cluster::KeyringRotateResponse>(server->port(), "Keyring.Rotate", rotation).key();
        EXPECT_TRUE(testing::call_rpc<cluster::WriteMeta>(server->port(), "Keyring.Remove", removal));
        EXPECT_EQ(key_states(*server), (std::map<std::string, std::string>{{key.key_id(), "active"}}));
    }
}

TEST(Variables, ACheckAndSetConflictReturnsTheCurrentValue) {
    auto server = start();
    auto request = writing("app/db", "one");
    request.set_check_index(0);
    const auto first = write(*server, request);
    EXPECT_FALSE(first.conflict());
    EXPECT_EQ(first.variable().modify_index(), first.meta().index());
    const auto again = write(*server, request);
    EXPECT_TRUE(again.conflict());
    EXPECT_EQ(value_of(again.variable()), "one");

    request = writing("app/db", "two");
    request.set_check_index(first.variable().modify_index());
    const auto second = write(*server, request);
    EXPECT_FALSE(second.conflict());
    EXPECT_EQ(second.variable().create_index(), first.variable().create_index());
    EXPECT_TRUE(write(*server, request).conflict());

    request = writing("app/db");
    request.set_action(VariableWriteRequest::DELETE);
    request.set_check_index(first.variable().modify_index());
    EXPECT_TRUE(write(*server, request).conflict());
    request.clear_check_index();
    EXPECT_FALSE(write(*server, request).conflict());
    EXPECT_FALSE(get(*server, "app/db").has_variable());
}

TEST(Variables, InvalidVariablesAreRejected) {
    auto server = start();
    const auto refusal = [&](const VariableWriteRequest& request) {
        auto response = testing::call_rpc<VariableWriteResponse>(server->port(), "Variable.Write", request);
        EXPECT_FALSE(response);
        if (response) return std::string();
        EXPECT_EQ(response.error().code(), Code::InvalidArgument);
        return response.error().message();
    };
    for (const std::string path :
         {"", "a.b", "a b", "nomad", "nomad/x", "nomad/job-templates", "nomad/job-templates/a/b"})
        EXPECT_NE(refusal(writing(path, "x")).find("invalid path"), std::string::npos) << path;
    refusal(writing(std::string(129, 'a'), "x"));
    refusal(writing("a"));
    EXPECT_NE(refusal(writing("a", std::string(64 << 10, 'x'))).find("65537 bytes"), std::string::npos);
    EXPECT_FALSE(write(*server, writing("a", std::string((64 << 10) - 1, 'x'))).conflict());
    auto request = writing("a", "x");
    request.mutable_write()->set_namespace_("nosuch");
    refusal(request);
    request = writing("a");
    request.set_action(VariableWriteRequest::LOCK);
    request.mutable_variable()->mutable_lock()->set_ttl(kSecond);
    EXPECT_NE(refusal(request).find("TTL is 1 seconds"), std::string::npos);
}

TEST(Variables, ABlockingQueryReturnsOnChange) {
    auto server = start();
    const auto index = write(*server, writing("a", "one")).meta().index();
    auto promise = std::make_shared<std::promise<std::string>>();
    cluster::VariableGetRequest request;
    request.set_path("a");
    request.mutable_query()->set_min_index(index);
    ports::call<cluster::VariableGetResponse>(
        server->port(), "Variable.Get", request,
        [promise](auto response) { promise->set_value(response ? value_of(response->variable()) : ""); });
    write(*server, writing("b", "other"));
    write(*server, writing("a", "two"));
    EXPECT_EQ(testing::await(promise->get_future()), "two");
}

TEST(Variables, ListsShowNoItemsAndComeInPages) {
    auto server = start();
    for (const std::string path : {"a/1", "a/2", "b", "a/3"}) write(*server, writing(path, "secret"));
    cluster::ListRequest request;
    request.mutable_query()->set_prefix("a/");
    request.mutable_query()->set_per_page(2);
    std::vector<std::string> paths;
    do {
        const auto page = ask<cluster::VariableListResponse>(server->port(), "Variable.List", request);
        EXPECT_EQ(page.DebugString().find("secret"), std::string::npos);
        for (const auto& variable : page.variables()) paths.push_back(variable.path());
        request.mutable_query()->set_next_token(page.meta().next_token());
    } while (!request.query().next_token().empty());
    EXPECT_EQ(paths, (std::vector<std::string>{"a/1", "a/2", "a/3"}));
    request.mutable_query()->set_filter("Path == \"a/2\"");
    EXPECT_EQ(ask<cluster::VariableListResponse>(server->port(), "Variable.List", request).variables_size(),
              1);
}

TEST(Variables, EventsOmitItemsAndLockIds) {
    auto server = start();
    auto request = writing("app", "secret");
    request.set_action(VariableWriteRequest::LOCK);
    const auto written = write(*server, request);
    cluster::EventListRequest follow;
    follow.add_topics("Variable:app");
    follow.mutable_query()->set_min_index(written.meta().index() - 1);
    const auto events = ask<cluster::EventListResponse>(server->port(), "Event.List", follow);
    ASSERT_EQ(events.entries_size(), 1);
    const auto& event = events.entries(0).events(0);
    EXPECT_EQ(event.type(), "VariableUpdated");
    EXPECT_EQ(event.payload().variable().modify_index(), written.meta().index());
    const auto text = events.SerializeAsString();
    EXPECT_EQ(text.find("secret"), std::string::npos);
    EXPECT_EQ(text.find(written.variable().lock().id()), std::string::npos);
}

TEST(Variables, OnlyTheHolderOfALockWrites) {
    auto server = start();
    auto request = writing("leader");
    request.set_action(VariableWriteRequest::LOCK);
    const auto locked = write(*server, request);
    ASSERT_FALSE(locked.conflict());
    const auto id = locked.variable().lock().id();
    EXPECT_FALSE(id.empty());
    EXPECT_EQ(locked.variable().lock().ttl(), 15 * kSecond);
    const auto other = write(*server, request);
    EXPECT_TRUE(other.conflict());
    EXPECT_EQ(other.variable().lock().id(), "") << "the id is the holder's secret";
    EXPECT_EQ(get(*server, "leader").variable().lock().id(), "");
    EXPECT_TRUE(write(*server, writing("leader", "x")).conflict());

    const auto as = [&](const std::string& holder, VariableWriteRequest::Action action,
                        const std::string& value = "") {
        auto r = writing("leader", value);
        r.set_action(action);
        r.mutable_variable()->mutable_lock()->set_id(holder);
        return !write(*server, r).conflict();
    };
    EXPECT_TRUE(as(id, VariableWriteRequest::PUT, "mine"));
    EXPECT_TRUE(as(id, VariableWriteRequest::RENEW));
    EXPECT_FALSE(as("nobody", VariableWriteRequest::RENEW));
    EXPECT_FALSE(as("nobody", VariableWriteRequest::UNLOCK));
    EXPECT_TRUE(as(id, VariableWriteRequest::UNLOCK));
    EXPECT_FALSE(as(id, VariableWriteRequest::RENEW));
    EXPECT_FALSE(as(id, VariableWriteRequest::PUT, "late")) << "who lost a lock must hear of it";
    EXPECT_EQ(value_of(get(*server, "leader").variable()), "mine");
    EXPECT_TRUE(as("", VariableWriteRequest::LOCK));
}

// Proposes commands directly, because the API rejects lock TTLs under ten seconds.
TEST(Variables, ALockExpiresAfterItsTtlAndDelay) {
    Core core(testing::simulated(testing::options()));
    ASSERT_TRUE(core.start());
    cmd::Command key, lock;
    key.mutable_root_key_set()->mutable_key()->set_key_id("k");
    key.mutable_root_key_set()->mutable_key()->set_state("active");
    key.mutable_root_key_set()->mutable_key()->set_create_time(testing::runtime().unix_now());
    auto& change = *lock.mutable_variable_change();
    change.set_action(cmd::VariableChange::LOCK);
    change.set_path("leader");
    change.set_key_id("k");
    change.set_lock_id("first");
    change.mutable_lock()->set_ttl(100 * kMillisecond);
    change.mutable_lock()->set_lock_delay(100 * kMillisecond);
    const auto propose = [&](const cmd::Command& command) {
        std::promise<bool> done;
        core.replica.propose(command,
                             [&](const Result<uint64_t>& index) { done.set_value(index.has_value()); });
        return testing::await(done.get_future());
    };
    ASSERT_TRUE(propose(key));
    ASSERT_TRUE(propose(lock));
    const int64_t locked_at = core.runtime.mono_now();
    const auto stored = [&] { return core.store.snapshot()->variables.get(pair_key("", "leader")); };
    const auto written = stored()->meta().modify_index();
    change.set_lock_id("second");
    EXPECT_FALSE(propose(lock));
    // The lock expires after its TTL. Another holder can acquire it only once the lock delay has passed as
    // well.
    EXPECT_TRUE(eventually([&] { return stored()->lock_id().empty(); }));
    const int64_t expired_at = core.runtime.mono_now();
    EXPECT_GE(expired_at - locked_at, change.lock().ttl());
    EXPECT_TRUE(eventually([&] { return propose(lock); }));
    EXPECT_EQ(core.runtime.mono_now() - expired_at, change.lock().lock_delay());
    EXPECT_EQ(stored()->lock_id(), "second");
    EXPECT_GT(stored()->meta().modify_index(), written);
}

TEST(Variables, AFullRotationReencryptsAllVariables) {
    TempDir dir;
    auto server = start(dir.path);
    EXPECT_TRUE(key_states(*server).empty()) << "the first key is made when it is needed";
    std::atomic<int> written = 0;
    for (int i = 0; i < 600; ++i)
        ports::call<VariableWriteResponse>(server->port(), "Variable.Write",
                                           writing(fmt::format("v/{}", i), std::to_string(i)),
                                           [&](auto response) { written += response.has_value(); });
    ASSERT_TRUE(eventually([&] { return written == 600; }));
    ASSERT_EQ(key_states(*server).size(), 1u);
    const auto first = key_states(*server).begin()->first;
    const auto second = rotate(*server, false);
    EXPECT_EQ(key_states(*server),
              (std::map<std::string, std::string>{{first, "inactive"}, {second, "active"}}));
    EXPECT_EQ(remove_key(*server, first).error().code(), Code::FailedPrecondition);
    EXPECT_EQ(remove_key(*server, second).error().code(), Code::FailedPrecondition);

    // Stop the server during re-encryption. It must resume after the restart.
    cluster::KeyringRotateRequest full;
    full.set_full(true);
    ASSERT_TRUE(testing::await(  // not rotate(), which would give the re-encryption time to finish
        testing::send_request<cluster::KeyringRotateResponse>(server->port(), "Keyring.Rotate", full)));
    server = nullptr;
    server = start(dir.path);
    EXPECT_TRUE(eventually([&] { return key_states(*server)[first] == "inactive"; }));
    EXPECT_TRUE(eventually([&] { return key_states(*server)[second] == "inactive"; }));
    EXPECT_TRUE(remove_key(*server, first));
    EXPECT_TRUE(remove_key(*server, second));
    EXPECT_EQ(list_dir(dir.path + "/server/keystore")->size(), 1u);
    for (const int i : {0, 299, 599})
        EXPECT_EQ(value_of(get(*server, fmt::format("v/{}", i)).variable()), std::to_string(i));
}

TEST(Variables, APrepublishedKeyBecomesActiveWhenDue) {
    auto server = start();
    write(*server, writing("a", "x"));
    const auto first = key_states(*server).begin()->first;
    cluster::KeyringRotateRequest request;
    request.set_publish_time(testing::runtime().unix_now() + kHour);
    const auto later =
        ask<cluster::KeyringRotateResponse>(server->port(), "Keyring.Rotate", request).key().key_id();
    request.set_publish_time(testing::runtime().unix_now() + 200 * kMillisecond);
    const auto soon =
        ask<cluster::KeyringRotateResponse>(server->port(), "Keyring.Rotate", request).key().key_id();
    EXPECT_TRUE(eventually([&] { return key_states(*server)[soon] == "active"; }));
    EXPECT_EQ(key_states(*server)[first], "inactive");
    EXPECT_EQ(key_states(*server)[later], "prepublished");
}

TEST(Variables, OldKeysAreReplacedAndRemovedWhenNothingNeedsThem) {
    auto server = start(testing::options("", [](agentconfig::AgentConfig& config) {
        config.mutable_server()->set_root_key_rotation_threshold(50 * kMillisecond);
        config.mutable_server()->set_root_key_gc_threshold(0);
        config.mutable_server()->set_root_key_gc_interval(20 * kMillisecond);
    }));
    write(*server, writing("a", "x"));
    const auto first = key_states(*server).begin()->first;
    EXPECT_TRUE(eventually(
        [&] { return key_states(*server).size() > 1 && key_states(*server)[first] == "inactive"; }));
    EXPECT_EQ(value_of(get(*server, "a").variable()), "x");
    write(*server, writing("a", "y"));
    EXPECT_TRUE(eventually([&] { return !key_states(*server).contains(first); }));
    EXPECT_EQ(value_of(get(*server, "a").variable()), "y");
}

TEST(Variables, ALostRootKeyAffectsOnlyItsVariables) {
    log::configure({.level = log::Level::Off});
    TempDir dir;
    auto server = start(dir.path);
    write(*server, writing("old", "x"));
    server = nullptr;
    ASSERT_TRUE(remove_tree(dir.path + "/server/keystore"));
    server = start(dir.path);
    cluster::VariableGetRequest request;
    request.set_path("old");
    const auto lost =
        testing::call_rpc<cluster::VariableGetResponse>(server->port(), "Variable.Get", request);
    ASSERT_FALSE(lost);
    EXPECT_NE(lost.error().message().find("keystore/"), std::string::npos) << lost.error().message();
    EXPECT_FALSE(write(*server, writing("new", "y")).conflict());
    EXPECT_EQ(value_of(get(*server, "new").variable()), "y");
    EXPECT_FALSE(write(*server, writing("old", "z")).conflict());
    EXPECT_EQ(value_of(get(*server, "old").variable()), "z");
}

TEST(Variables, ATaskReadsItsOwnAndNoOthers) {
    auto server = start();
    testing::FakeClient client(server->port());
    ASSERT_TRUE(client.register_node());
    testing::run(*server, testing::service_job("web", 1));
    const auto alloc = client.wait_for_allocs(1).at(0);
    for (const std::string path : {"nomad/jobs", "nomad/jobs/web", "nomad/jobs/web/g", "nomad/jobs/web/g/t",
                                   "nomad/jobs/web/g/other", "nomad/jobs/db", "app"})
        write(*server, writing(path, path));
    cluster::TaskVariablesRequest request;
    request.set_node_id(client.node.id());
    request.set_secret_id(client.node.secret_id());
    request.set_alloc_id(alloc.id());
    request.set_task("t");
    const auto own = ask<cluster::TaskVariablesResponse>(server->port(), "Variable.OfTask", request);
    std::vector<std::string> values;
    for (const auto& variable : own.variables()) values.push_back(value_of(variable));
    EXPECT_EQ(values, (std::vector<std::string>{"nomad/jobs", "nomad/jobs/web", "nomad/jobs/web/g",
                                                "nomad/jobs/web/g/t"}));

    const auto refused = [&](auto change) {
        auto wrong = request;
        change(wrong);
        auto response =
            testing::call_rpc<cluster::TaskVariablesResponse>(server->port(), "Variable.OfTask", wrong);
        return !response && response.error().code() == Code::PermissionDenied;
    };
    EXPECT_TRUE(refused([](auto& r) { r.set_secret_id("x"); }));
    EXPECT_TRUE(refused([](auto& r) { r.set_task("other"); }));
    EXPECT_TRUE(refused([](auto& r) { r.set_alloc_id(testing::runtime().new_uuid()); }));
    testing::FakeClient other_node(server->port());
    ASSERT_TRUE(other_node.register_node());
    EXPECT_TRUE(refused([&](auto& r) {
        r.set_node_id(other_node.node.id());
        r.set_secret_id(other_node.node.secret_id());
    }));
    EXPECT_TRUE(client.report({alloc}, "failed"));
    EXPECT_TRUE(eventually([&] { return refused([](auto&) {}); }));
}

}  // namespace
}  // namespace drover::server
