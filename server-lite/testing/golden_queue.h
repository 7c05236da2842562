// SPDX-License-Identifier: Apache-2.0
// The commands of the stories of golden_test.cpp that are about the queues of evaluations and of plans.
#pragma once
#include "server-lite/broker/eval_broker.h"
#include "server-lite/broker/plan_queue.h"
#include "server-lite/testing/golden_input.h"

namespace drover::server::story {

class Queue {
 public:
    Queue() { broker_.set_enabled(true); }

    // `enqueue ID job=JOB priority=N after=TIME`, `dequeue`, `ack ID`, `nack ID`; `submit PLAN priority=N`,
    // `take COUNT`; `drop ID` for a delayed evaluation. Nothing for other verbs.
    std::optional<std::string> act(const std::string& verb, const std::string& id, Args& args, int64_t time) {
        const Now now{time, time};
        broker_.tick(now);
        std::string out;
        if (verb == "enqueue") {
            auto eval = std::make_shared<model::Evaluation>();
            eval->set_id(id);
            eval->set_type("service");
            eval->set_job_id(args["job"]);
            eval->set_priority(number(args, "priority", 50));
            eval->set_create_index(++index_);
            eval->set_modify_index(index_);
            if (args.contains("after"))
                eval->set_wait_until(time + parse_duration(args["after"]).value_or(0));
            broker_.enqueue(std::move(eval), now);
        } else if (verb == "dequeue") {
            const auto next = broker_.try_dequeue({"service"}, now);
            if (next) tokens_[next->eval->id()] = next->token;
            out = (next ? next->eval->id() : "nothing") + "\n";
        } else if (verb == "ack" || verb == "nack") {
            if (!(verb == "ack" ? broker_.ack(id, tokens_[id], now) : broker_.nack(id, tokens_[id], now)))
                out = "refused\n";
        } else if (verb == "drop") {
            broker_.drop_delayed(id);
        } else if (verb == "submit") {
            plans_.add(number(args, "priority", 50), id);
        } else if (verb == "take") {
            out = join(plans_.take(parse_uint(id).value_or(1)), ", ") + "\n";
        } else {
            return std::nullopt;
        }
        for (const auto& eval : broker_.take_cancelable()) out += fmt::format("{} is canceled\n", eval->id());
        for (const auto& eval : broker_.take_failed()) out += fmt::format("{} has failed\n", eval->id());
        return out;
    }

 private:
    EvalBroker broker_{{}, [] {}};
    std::map<std::string, uint64_t> tokens_;
    PlanQueue<std::string> plans_;
    uint64_t index_ = 0;
};

}  // namespace drover::server::story
