// SPDX-License-Identifier: Apache-2.0
#include "agent/templates/consul_source.h"

#include <boost/asio/steady_timer.hpp>

#include "agent/integrations/consul/attributes.h"
#include "agent/integrations/consul/client.h"
#include "base/clock.h"
#include "base/strings.h"
#include "http/url.h"
#include "ports/cluster_port.h"

namespace drover::agent {
namespace {

using templates::Dependency;
using templates::DependencyData;

constexpr int kAbsent = 404;
constexpr int64_t kWaitNs = 5 * kMinute, kWaitMaxNs = 10 * kMinute;  // Consul's default and limit
// Delays between requests when Consul returns without blocking, as some endpoints do.
constexpr auto kPause = std::chrono::seconds(1);
constexpr auto kPollPause = std::chrono::seconds(15);

// One query to Consul. Its handlers keep it alive until it completes.
class ConsulQuery : public std::enable_shared_from_this<ConsulQuery> {
 public:
    using Done = std::function<void(uint64_t, Result<DependencyData>)>;
    ConsulQuery(ConsulAccess access, const Strand& strand, Dependency question, uint64_t index, Done done)
        : access_(std::move(access)),
          strand_(strand),
          question_(std::move(question)),
          index_(index),
          done_(std::move(done)),
          timer_(strand) {}

    void fetch() {
        auto path = consul_path(question_);
        if (question_.kind == Dependency::Kind::ConsulNode && question_.name.empty())
            return fetch_node_name();
        stale_ = access_.max_stale_ns > 0 && !needs_leader_ && !starts_with(path, "/v1/agent/");
        if (stale_) path += path.find('?') == std::string::npos ? "?stale" : "&stale";
        const int64_t wait_ns = access_.wait_ns > 0 ? std::min(access_.wait_ns, kWaitMaxNs) : kWaitNs;
        if (index_ > 0 && !needs_leader_)
            path += fmt::format("{}index={}&wait={}", path.find('?') == std::string::npos ? '?' : '&', index_,
                                format_duration(wait_ns));
        began_ns_ = mono_now();
        access_.consul->call(
            strand_,
            {.path = path,
             .token = access_.token,
             .wait_ns = index_ > 0 ? wait_ns + wait_ns / 16 : 0,  // Consul adds jitter
             .canceller = canceller_,
             .use_agent_token = access_.use_agent_token},
            [self = shared_from_this()](const Result<http::Response>& answer) { self->on_response(answer); });
    }
    void cancel() {
        canceller_->cancel();
        run_on(strand_, [self = shared_from_this()] { self->timer_.cancel(); });
    }

 private:
    // Looks up the name of the local Consul node, which the template function `node` uses when it has no
    // argument.
    void fetch_node_name() {
        access_.consul->call(strand_,
                             {.path = "/v1/agent/self",
                              .token = access_.token,
                              .canceller = canceller_,
                              .use_agent_token = access_.use_agent_token},
                             [self = shared_from_this()](const Result<http::Response>& answer) {
                                 auto known =
                                     answer ? consul_attributes(answer->body)
                                            : Result<std::map<std::string, std::string>>(answer.error());
                                 if (!known) return self->end(0, std::move(known).error());
                                 self->question_.name = (*known)["unique.consul.name"];
                                 self->fetch();
                             });
    }

    void on_response(const Result<http::Response>& answer) {
        if (!answer) return end(0, answer.error());
        if (stale_ && is_too_stale(*answer, access_.max_stale_ns, index_)) {
            needs_leader_ = true;
            return fetch();
        }
        const auto index = parse_uint(answer->header("X-Consul-Index")).value_or(0);
        DependencyData result{DependencyData::State::Present, answer->body};
        const bool absent = answer->status == kAbsent;
        if (absent && question_.kind == Dependency::Kind::ConsulKey)
            result = {DependencyData::State::Absent};
        else if (absent && question_.kind == Dependency::Kind::ConsulKeys)
            result.text = "[]";
        else if (absent)
            return end(0, make_error(Code::NotFound, "Consul returned 404: {}", trim(answer->body)));
        const bool waited = index_ == 0 || index != index_ || mono_now() - began_ns_ > kSecond;
        if (waited && (index > 0 || index_ == 0)) return end(index < index_ ? 0 : index, std::move(result));
        timer_.expires_after(index > 0 ? kPause : kPollPause);
        timer_.async_wait(
            [self = shared_from_this(), index, result](const boost::system::error_code& aborted) {
                if (!aborted) self->end(index, result);
            });
    }

    void end(uint64_t index, Result<DependencyData> answer) const { done_(index, std::move(answer)); }

    const ConsulAccess access_;
    const Strand strand_;
    Dependency question_;
    const uint64_t index_;  // index of the previous response
    const Done done_;
    boost::asio::steady_timer timer_;
    const std::shared_ptr<http::Canceller> canceller_ = std::make_shared<http::Canceller>();
    int64_t began_ns_ = 0;
    bool stale_ = false;         // the current request allows a stale read
    bool needs_leader_ = false;  // a stale read was too old, so the retry must go to the leader
};

std::string endpoint_of(const Dependency& question) {
    using Kind = Dependency::Kind;
    const auto name = http::escape_segment(question.name);
    switch (question.kind) {
        case Kind::ConsulKey:
            return "kv/" + http::escape_path(question.name) + "?raw";
        case Kind::ConsulKeys:
            return "kv/" + http::escape_path(question.name) + "?recurse";
        case Kind::ConsulHealth:
            return "health/service/" + name;
        case Kind::ConsulConnect:
            return "health/connect/" + name;
        case Kind::ConsulServices:
            return "catalog/services";
        case Kind::ConsulNodes:
            return "catalog/nodes";
        case Kind::ConsulNode:
            return "catalog/node/" + name;
        case Kind::ConsulDatacenters:
            return "catalog/datacenters";
        case Kind::ConsulCaRoots:
            return "agent/connect/ca/roots";
        case Kind::ConsulCaLeaf:
            return "agent/connect/ca/leaf/" + name;
        default:
            return "";
    }
}

}  // namespace

std::string consul_path(const Dependency& question) {
    auto path = endpoint_of(question);
    if (path.empty()) return path;
    std::vector<std::string> query = question.parameters;
    if (!question.place.empty()) query.push_back("dc=" + http::escape_segment(question.place));
    if (!question.region.empty()) query.push_back("near=" + http::escape_segment(question.region));
    for (const auto& parameter : query) path += (path.find('?') == std::string::npos ? "?" : "&") + parameter;
    return "/v1/" + path;
}

void fetch_from_consul(ConsulAccess access, const Strand& strand, const Dependency& question, uint64_t index,
                       const std::shared_ptr<ports::CancelToken>& cancel,
                       std::function<void(uint64_t, Result<DependencyData>)> done) {
    const auto query =
        std::make_shared<ConsulQuery>(std::move(access), strand, question, index, std::move(done));
    cancel->on_cancel([weak = std::weak_ptr(query)] {
        if (const auto self = weak.lock()) self->cancel();
    });
    query->fetch();
}

}  // namespace drover::agent
