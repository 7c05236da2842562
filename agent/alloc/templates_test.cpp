// SPDX-License-Identifier: Apache-2.0
// Tests that templates are rendered before a task starts, and that later changes apply their change_mode.
#include <sys/stat.h>

#include "agent/testing/test_agent.h"
#include "base/strings.h"
#include "base/uuid.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"
#include "proto/cluster/restart.pb.h"
#include "tests/support/eventually.h"

namespace drover::agent {
namespace {

// A fake server with one service and one variable. Supports blocking queries.
class FakeCluster : public ports::ClusterPort {
 public:
    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override {
        const std::lock_guard lock(mutex_);
        if (method.full_name() == "drover.cluster.Variable.OfTask") {
            const auto& typed = static_cast<const cluster::TaskVariablesRequest&>(*request);
            EXPECT_EQ(typed.task(), "server");
            variables_.wait(typed.query().min_index(), std::move(done), std::move(cancel));
        } else if (method.full_name() == "drover.cluster.Restarts.TakeTurn") {
            auto reply = std::make_unique<cluster::TakeTurnResponse>();
            reply->set_held_by(blocker_);
            done(std::move(reply));
        } else {
            EXPECT_EQ(method.full_name(), "drover.cluster.Service.Instances");
            const auto& query = static_cast<const cluster::ServiceInstancesRequest&>(*request).query();
            ++service_queries_;
            services_.wait(query.min_index(), std::move(done), std::move(cancel));
        }
    }
    void set_ports(const std::vector<int>& ports) {
        const std::lock_guard lock(mutex_);
        services_.response.clear_services();
        for (const auto port : ports) {
            auto& service = *services_.response.add_services();
            service.set_address("10.0.0.1");
            service.set_port(port);
            service.set_node_id("n1");
        }
        services_.changed();
    }
    // Omits all instances, as servers do that wait for the instances' node after a restore.
    void set_node_awaited(bool awaited) {
        const std::lock_guard lock(mutex_);
        services_.response.clear_awaited_nodes();
        if (awaited) {
            services_.response.clear_services();
            services_.response.add_awaited_nodes("n1");
        }
        services_.changed();
    }
    int service_queries() const { return service_queries_; }
    // Sets the allocation that blocks a rolling restart; "" unblocks it.
    void set_blocker(const std::string& alloc) {
        const std::lock_guard lock(mutex_);
        blocker_ = alloc;
    }
    // Sets the variable, or deletes it if `value` is unset.
    void set_password(const std::optional<std::string>& value) {
        const std::lock_guard lock(mutex_);
        auto& own = variables_.response;
        own.clear_variables();
        if (value) {
            auto& variable = *own.add_variables();
            variable.set_namespace_("default");
            variable.set_path("nomad/jobs/web");
            (*variable.mutable_items())["password"] = *value;
        }
        variables_.changed();
    }

 private:
    template <class Response>
    struct Table {
        Response response;
        struct Waiting {
            uint64_t index;
            Done done;
            std::shared_ptr<ports::CancelToken> cancel;
        };
        std::vector<Waiting> waiting;
        std::vector<std::thread> threads;

        ~Table() {
            for (auto& thread : threads) thread.join();
        }
        void changed() {
            response.mutable_meta()->set_index(response.meta().index() + 1);
            respond();
        }
        void wait(uint64_t index, Done done, std::shared_ptr<ports::CancelToken> cancel) {
            waiting.push_back({index, std::move(done), std::move(cancel)});
            respond();
        }
        void respond() {
            std::vector<Waiting> later;
            for (auto& one : waiting) {
                if (one.index >= response.meta().index())
                    later.push_back(std::move(one));
                else
                    threads.emplace_back([done = std::move(one.done), copy = response] {
                        done(std::make_unique<Response>(copy));
                    });
            }
            waiting = std::move(later);
        }
    };

    std::mutex mutex_;
    std::string blocker_;
    std::atomic<int> service_queries_ = 0;
    Table<cluster::ServiceInstancesResponse> services_;
    Table<cluster::TaskVariablesResponse> variables_;
};

class Templates : public AgentTest {
 protected:
    void SetUp() override {
        AgentTest::SetUp();
        cluster_.set_ports({80});
        cluster_.set_password(std::nullopt);
        overrides_.cluster = &cluster_;
        boot();
    }
    model::Task& task() { return *alloc_.mutable_job()->mutable_task_groups(0)->mutable_tasks(0); }
    model::Template& add(const std::string& destination, const std::string& text,
                         const std::string& mode = "restart") {
        auto& block = *task().add_templates();
        block.set_dest_path(destination);
        block.set_embedded_tmpl(text);
        block.set_change_mode(mode);
        block.set_splay(0);
        block.mutable_wait()->set_min(0);
        block.mutable_wait()->set_max(0);
        return block;
    }
    void start() {
        give();
        ASSERT_TRUE(agent_->wait(alloc_.id(), [](const auto& alloc) {
            return alloc.client_status() == "running" || alloc.client_status() == "failed";
        })) << agent_->last(alloc_.id()).DebugString();
        ASSERT_EQ(agent_->last(alloc_.id()).client_status(), "running")
            << agent_->last(alloc_.id()).DebugString();
    }
    std::string path(const std::string& name) { return dir_ + "/alloc/" + alloc_.id() + "/server/" + name; }
    std::string text(const std::string& name) {
        const auto text = read_file(path(name));
        return text ? *text : text.error().message();
    }
    uint64_t restarts() { return agent_->last(alloc_.id()).task_states().at("server").restarts(); }

    FakeCluster cluster_;
};

constexpr const char* kServers = "{{ range nomadService \"db\" }}{{ .Address }}:{{ .Port }} {{ end }}";

TEST_F(Templates, AreWrittenBeforeTheTaskStarts) {
    (*task().mutable_env())["GREETING"] = "hello";
    add("local/conf/app.conf",
        "{{ env \"GREETING\" }} from {{ env \"node.unique.id\" }}\n" + std::string(kServers))
        .set_perms("600");
    add("${NOMAD_SECRETS_DIR}/app.env",
        "PORT={{ with nomadService \"db\" }}{{ (index . 0).Port }}{{ end }}\nGREETING=\"bye\"")
        .set_envvars(true);
    start();
    EXPECT_EQ(text("local/conf/app.conf"), "hello from n1\n10.0.0.1:80 ");
    struct stat st {};
    ASSERT_EQ(::stat(path("local/conf/app.conf").c_str(), &st), 0);
    EXPECT_EQ(st.st_mode & 0777, 0600u);
    const std::lock_guard lock(driver_->mutex);
    const auto& env = driver_->tasks.begin()->second.config.env;
    EXPECT_EQ(env.at("PORT"), "80");
    EXPECT_EQ(env.at("GREETING"), "bye");
}

TEST_F(Templates, SimultaneousChangesCauseOneRestart) {
    add("local/a", kServers);
    add("local/b", "b " + std::string(kServers));
    start();
    cluster_.set_ports({80, 81});
    ASSERT_TRUE(shows("Template with change_mode restart re-rendered"));
    ASSERT_TRUE(agent_->wait(alloc_.id(), [&](const auto& alloc) {
        return alloc.task_states().at("server").restarts() == 1 &&
               alloc.task_states().at("server").state() == "running";
    }));
    EXPECT_EQ(text("local/a"), "10.0.0.1:80 10.0.0.1:81 ");
    EXPECT_EQ(text("local/b"), "b 10.0.0.1:80 10.0.0.1:81 ");
}

TEST_F(Templates, KeepTheInstancesOfANodeThatARestoreWaitsFor) {
    add("local/a", "{{ with nomadVar \"nomad/jobs/web\" }}{{ .password }}{{ end }} " + std::string(kServers),
        "noop");
    cluster_.set_password("one");
    start();
    const auto answered = cluster_.service_queries();
    cluster_.set_node_awaited(true);
    ASSERT_TRUE(test_support::eventually([&] { return cluster_.service_queries() > answered; }));
    cluster_.set_password("two");
    ASSERT_TRUE(test_support::eventually([&] { return text("local/a").starts_with("two"); }));
    EXPECT_EQ(text("local/a"), "two 10.0.0.1:80 ");
    cluster_.set_node_awaited(false);
    EXPECT_TRUE(test_support::eventually([&] { return text("local/a") == "two "; }));
}

TEST_F(Templates, ARollingRestartSurvivesAnAgentRestart) {
    auto& update = *alloc_.mutable_job()->mutable_task_groups(0)->mutable_update();
    update.set_max_parallel(1);
    update.set_min_healthy_time(kSecond);
    add("local/a", kServers);
    start();
    cluster_.set_blocker("0a1b2c3d-x");
    cluster_.set_ports({80, 81});
    ASSERT_TRUE(shows("Restarts when allocation 0a1b2c3d of its group is healthy"));
    EXPECT_EQ(restarts(), 0u);
    boot();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    EXPECT_EQ(restarts(), 0u);
    cluster_.set_blocker("");
    ASSERT_TRUE(agent_->wait(alloc_.id(), [&](const auto& alloc) {
        const auto& task = alloc.task_states().at("server");
        return task.restarts() == 1 && task.state() == "running";
    }));
}

TEST_F(Templates, AreStillWatchedAfterAnAgentRestart) {
    add("local/a", kServers);
    start();
    boot();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    cluster_.set_ports({82});  // the new agent still watches the service
    ASSERT_TRUE(shows("Template with change_mode restart re-rendered"));
    EXPECT_EQ(text("local/a"), "10.0.0.1:82 ");
}

TEST_F(Templates, ASignalWaitsForTheDriver) {
    add("local/a", kServers, "signal").set_change_signal("SIGHUP");
    start();
    driver_->die();
    cluster_.set_ports({81});
    ASSERT_TRUE(test_support::eventually([&] { return text("local/a") == "10.0.0.1:81 "; }));
    driver_->come_back();
    EXPECT_TRUE(driver_->wait_until([&] { return !driver_->signals.empty(); }));
}

TEST_F(Templates, AVariableIsWaitedForAndFollowed) {
    add("secrets/db", "{{ with nomadVar \"nomad/jobs/web\" }}{{ .password }}{{ end }}", "signal")
        .set_change_signal("SIGHUP");
    give();
    ASSERT_TRUE(shows("Missing: nomad.var.block(nomad/jobs/web@default.global)", "Template"));
    cluster_.set_password("one");
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    EXPECT_EQ(text("secrets/db"), "one");
    cluster_.set_password("two");
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->signals.size() == 1; }));
    EXPECT_EQ(text("secrets/db"), "two");
    EXPECT_TRUE(shows("Task being sent signal SIGHUP: Template re-rendered", "Signaling"));
    cluster_.set_password(std::nullopt);  // the file stays as it was
    cluster_.set_password("three");
    ASSERT_TRUE(driver_->wait_until([&] { return driver_->signals.size() == 2; }));
    EXPECT_EQ(text("secrets/db"), "three");
}

// FakeCluster returns the task's own variables whatever the request selects, as an older server (feature
// level 1) does.
TEST_F(Templates, AnOlderServerServesOnlyTheTasksOwnVariables) {
    cluster_.set_password("x");
    add("local/a", "{{ range nomadVarList }}{{ .Path }} {{ end }}{{ nomadVarExists \"nomad/jobs\" }}");
    start();
    EXPECT_EQ(text("local/a"), "nomad/jobs/web false");
    for (const std::string other : {"nomad/jobs/other", "nomad/jobs/web@secret"}) {
        alloc_.set_id(new_uuid());
        task().clear_templates();
        add("local/a", "{{ with nomadVar \"" + other + "\" }}{{ .password }}{{ end }}");
        give();
        EXPECT_TRUE(shows("serves only a task's own variables; upgrade the servers"));
        EXPECT_FALSE(read_file(path("local/a")));
    }
}

TEST_F(Templates, TooManyDependenciesFailTheTaskWhileItRenders) {
    add("local/a", "{{ range loop 50000 }}{{ nomadService (print `s` .) }}{{ end }}");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_TRUE(shows("nomadService: the task's templates exceed the limit of 2048 dependencies"));
}

TEST_F(Templates, RedactionLeavesFixedTextsAlone) {
    cluster_.set_password("started");
    add("local/a", "{{ nomadVar `nomad/jobs/web` }}");
    start();
    EXPECT_TRUE(shows("Task started by client", "Started"));
}

TEST_F(Templates, EventsDoNotLeakSecrets) {
    cluster_.set_password("hunter2");
    add("local/a", "{{ with nomadVar \"nomad/jobs/web\" }}{{ parseInt .password.Value }}{{ end }}");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_TRUE(shows("parsing \"[redacted]\": invalid syntax", "Killing"));
    EXPECT_EQ(agent_->last(alloc_.id()).DebugString().find("hunter2"), std::string::npos);
}

TEST_F(Templates, ARenderErrorFailsTheTaskPermanently) {
    add("local/a", "{{ parseInt \"x\" }}");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_TRUE(
        shows("Template failed: (dynamic): execute: template: :1:3: executing \"\" at <parseInt \"x\">",
              "Killing"));
    EXPECT_EQ(restarts(), 0u);
}

TEST_F(Templates, ATaskWaitsForAFile) {
    add("local/a", "{{ file (print (env \"NOMAD_ALLOC_DIR\") \"/data/late\") }}");
    give();
    ASSERT_TRUE(shows("Missing: file(", "Template"));
    ASSERT_TRUE(write_file(dir_ + "/alloc/" + alloc_.id() + "/alloc/data/late", "here"));
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "running"));
    EXPECT_EQ(text("local/a"), "here");
}

TEST_F(Templates, AKillInterruptsTheWaitForADependency) {
    add("local/a", "{{ file (print (env \"NOMAD_ALLOC_DIR\") \"/never\") }}");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "pending"));
    alloc_.set_desired_status("stop");
    alloc_.set_alloc_modify_index(11);
    give();
    EXPECT_TRUE(agent_->wait_status(alloc_.id(), "complete"));
}

TEST_F(Templates, NothingIsReadOrWrittenOutside) {
    add("local/a", "{{ file \"/etc/passwd\" }}");
    give();
    ASSERT_TRUE(agent_->wait_status(alloc_.id(), "failed"));
    EXPECT_TRUE(shows("'/etc/passwd' is outside of sandbox"));
}

}  // namespace
}  // namespace drover::agent
