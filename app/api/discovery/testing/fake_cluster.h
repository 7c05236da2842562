// SPDX-License-Identifier: Apache-2.0
// A fake cluster that serves blocking queries for services and nodes.
#pragma once
#include <list>
#include <mutex>

#include "model/status.h"
#include "ports/cluster_port.h"
#include "proto/cluster/cluster.pb.h"

namespace drover::discovery::testing {

inline model::ServiceRegistration service(const std::string& name, const std::string& id,
                                          const std::string& address, int64_t port,
                                          std::initializer_list<const char*> tags = {},
                                          std::string_view status = model::kServicePassing) {
    model::ServiceRegistration out;
    out.set_id(id);
    out.set_namespace_("default");
    out.set_service_name(name);
    out.set_node_id("n1");
    out.set_datacenter("dc1");
    out.set_address(address);
    out.set_port(port);
    for (const char* tag : tags) out.add_tags(tag);
    out.set_status(std::string(status));
    auto& check = *out.add_checks();
    check.set_name("alive");
    check.set_status(out.status());
    return out;
}

inline model::ServiceRegistration in_namespace(const std::string& ns, model::ServiceRegistration service) {
    service.set_namespace_(ns);
    return service;
}

inline model::NodeListStub node(const std::string& id, const std::string& name, const std::string& address) {
    model::NodeListStub out;
    out.set_id(id);
    out.set_name(name);
    out.set_address(address);
    out.set_datacenter("dc1");
    out.set_node_class("big");
    out.set_status(std::string(model::kNodeStatusReady));
    return out;
}

class FakeCluster final : public ports::ClusterPort {
 public:
    void set_services(std::vector<model::ServiceRegistration> services) {
        change([&] {
            ++index_;
            for (auto& given : services) {
                const auto old = std::find_if(services_.services().begin(), services_.services().end(),
                                              [&](const auto& s) { return s.id() == given.id(); });
                const bool same = old != services_.services().end() && old->status() == given.status();
                given.set_modify_index(same ? old->modify_index() : index_);
            }
            services_.mutable_services()->Assign(services.begin(), services.end());
            services_.mutable_meta()->set_index(index_);
        });
    }
    // Omits all instances, as servers do that wait for the instances' node after a restore.
    void await_node(const std::string& id) {
        change([&] {
            services_.clear_services();
            services_.add_awaited_nodes(id);
            services_.mutable_meta()->set_index(++index_);
        });
    }
    void set_nodes(std::vector<model::NodeListStub> nodes) {
        change([&] {
            nodes_.mutable_nodes()->Assign(nodes.begin(), nodes.end());
            nodes_.mutable_meta()->set_index(++index_);
        });
    }
    // Makes all calls fail, including blocked ones.
    void set_unreachable(bool unreachable) {
        change([&] { unreachable_ = unreachable; });
    }

    void call(const google::protobuf::MethodDescriptor& method, std::shared_ptr<const Message> request,
              Done done, std::shared_ptr<ports::CancelToken> cancel) override {
        const bool of_nodes = method.name() == "List";
        const uint64_t min_index =
            of_nodes ? static_cast<const cluster::NodeListRequest&>(*request).query().min_index()
                     : static_cast<const cluster::ServiceInstancesRequest&>(*request).query().min_index();
        change([&] { waiting_.push_back({of_nodes, min_index, std::move(done), cancel}); });
        if (cancel) cancel->on_cancel([this] { change([] {}); });
    }

 private:
    struct Waiting {
        bool of_nodes;
        uint64_t min_index;
        Done done;
        std::shared_ptr<ports::CancelToken> cancel;
    };

    template <class Act>
    void change(Act&& act) {
        std::vector<std::function<void()>> due;
        {
            std::lock_guard lock(mutex_);
            act();
            for (auto it = waiting_.begin(); it != waiting_.end();) {
                auto answer = answer_for(*it);
                if (!answer) {
                    ++it;
                    continue;
                }
                due.push_back([done = std::move(it->done), answer] { done(std::move(*answer)); });
                it = waiting_.erase(it);
            }
        }
        for (const auto& one : due) one();
    }
    std::shared_ptr<Result<std::unique_ptr<Message>>> answer_for(const Waiting& waiting) const {
        using Answer = Result<std::unique_ptr<Message>>;
        if (waiting.cancel && waiting.cancel->cancelled())
            return std::make_shared<Answer>(make_error(Code::Cancelled, "cancelled"));
        if (unreachable_) return std::make_shared<Answer>(make_error(Code::Unavailable, "no server"));
        const auto& meta = waiting.of_nodes ? nodes_.meta() : services_.meta();
        if (meta.index() <= waiting.min_index && waiting.min_index > 0) return nullptr;
        if (waiting.of_nodes)
            return std::make_shared<Answer>(std::make_unique<cluster::NodeListResponse>(nodes_));
        return std::make_shared<Answer>(std::make_unique<cluster::ServiceInstancesResponse>(services_));
    }

    std::mutex mutex_;
    std::list<Waiting> waiting_;
    uint64_t index_ = 10;
    bool unreachable_ = false;
    cluster::ServiceInstancesResponse services_;
    cluster::NodeListResponse nodes_;
};

}  // namespace drover::discovery::testing
