// SPDX-License-Identifier: Apache-2.0
// When the periodic streams of a plugin take their samples: those of one period together, in one round. A thousand
// tasks then cost one timer and one thread's wake-up a second, and their messages leave in a few writes instead of a
// thousand. Used by PeriodicStream (streams.h).
#pragma once
#include <grpcpp/alarm.h>

#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <vector>

#include "base/thread_pool.h"

namespace drover::sdk {

// Lives as long as the process, for its timers call back into it. Any thread; members are called without its lock.
class SampleRounds {
 public:
    class Member {
     public:
        // On the pool. May take its time: the others of the round go on without it after kPatience. False: there is
        // nothing to write, and the member has joined again or ended.
        virtual bool take_sample() = 0;
        // What was sampled, on any of the pool's threads. All of a round are written together: one thread of the
        // connection then sends many of them with one system call.
        virtual void write_sample() = 0;

     protected:
        ~Member() = default;
    };
    using Nanoseconds = std::chrono::nanoseconds;
    static constexpr std::chrono::milliseconds kPatience{50};

    explicit SampleRounds(ThreadPool& pool) : pool_(pool) {}

    void begin(Member* member);  // its first sample, at once
    // Its next sample in a round of this period, the first one that is half a period away at least. From then on the
    // member is called once, or leaves.
    void join(Member* member, Nanoseconds period);
    bool leave(Member* member, Nanoseconds period);  // false: it is not waiting, a round called it or is about to

 private:
    struct Waiting {
        Member* member;
        int64_t since_ns;
    };
    struct Group {
        std::vector<Waiting> waiting;
        int64_t next_ns = 0;  // of the monotonic clock
        std::unique_ptr<grpc::Alarm> alarm;
    };
    void set_alarm(Nanoseconds period, Group& group);
    void round(Nanoseconds period);
    void sample_due();
    void write_sampled();
    void watch();

    ThreadPool& pool_;
    std::mutex mutex_;
    std::map<Nanoseconds, Group> groups_;  // those with members; a round that finds none ends its group
    std::deque<Member*> due_;
    std::vector<Member*> sampled_;
    std::unique_ptr<grpc::Alarm> watch_;  // set while members are due or sampled
};

}  // namespace drover::sdk
