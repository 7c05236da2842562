// SPDX-License-Identifier: Apache-2.0
// Wraps a single-server log so that tests can make it lose and regain leadership. As in a real failover,
// proposals in flight may commit without acknowledgement, commit under the next leader, or be lost. It can
// also simulate a full disk.
#pragma once
#include <atomic>
#include <future>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

#include "server-lite/log/consensus.h"
#include "server-lite/runtime/testing.h"

namespace drover::server::raft {

class FaultyLog final : public Consensus, private Leadership {
 public:
    explicit FaultyLog(std::unique_ptr<Consensus> log) : log_(std::move(log)) {}
    ~FaultyLog() override { log_->stop(); }

    // Simulates a loss of leadership. Like regain(), it returns only after the Leadership callback has run.
    void lose() {
        {
            std::lock_guard lock(mutex_);
            if (!leads_) return;
            cutting_ = true;
        }
        on_apply_thread([this] {
            std::vector<Proposal> cut;
            {
                std::lock_guard lock(mutex_);
                leads_ = cutting_ = false;
                cut.swap(cut_);
            }
            for (auto& proposal : cut) proposal.done(Error(Code::Cancelled, "leadership was lost"));
            leadership_->end();
            // Commit the first half of the cancelled proposals anyway, as a new leader may do with its
            // predecessor's entries.
            for (size_t i = 0; i < cut.size() / 2; ++i)
                log_->propose(std::move(cut[i].command), 0, [](const Result<uint64_t>&) {});
        });
    }
    void regain() {
        on_apply_thread([this] {
            {
                std::lock_guard lock(mutex_);
                leads_ = true;
                ++term_;
            }
            leadership_->begin(term_);
        });
    }
    // Runs `act` on the apply thread between two log entries, which is where a follower would install a
    // snapshot.
    void on_apply_thread(const std::function<void()>& act) {
        std::promise<void> done;
        log_->propose("", 0, [&](const Result<uint64_t>&) {
            act();
            done.set_value();
        });
        testing::await(done.get_future());
    }
    // Fails the first command that matches `refused` with a disk-full error.
    void refuse(std::function<bool(std::string_view command)> refused) {
        std::lock_guard lock(mutex_);
        refused_ = std::move(refused);
        hit_ = false;
    }
    bool hit() const { return hit_; }

    void propose(std::string command, uint64_t term, Done done) override {
        std::unique_lock lock(mutex_);
        if (!leads_ || (term != 0 && term != term_)) {
            lock.unlock();
            return done(Error(stopped_ ? Code::Cancelled : Code::Unavailable, "this server does not lead"));
        }
        if (refused_ && !hit_ && refused_(command) && !hit_.exchange(true)) {
            lock.unlock();
            return done(Error(Code::ResourceExhausted, "database or disk is full"));
        }
        if (cutting_) {
            cut_.push_back({std::move(command), std::move(done)});
            return;
        }
        log_->propose(std::move(command), 0, [this, done = std::move(done)](Result<uint64_t> index) {
            if (cutting_) index = Error(Code::Cancelled, "leadership was lost");
            done(std::move(index));
        });
    }

    void start(std::string address, Leadership& leadership) override {
        leadership_ = &leadership;
        log_->start(std::move(address), *this);
    }
    void stop() override {
        stopped_ = true;
        log_->stop();
    }
    void barrier(Done done) override {
        if (!leads_) return done(Error(Code::Unavailable, "this server does not lead"));
        log_->barrier(std::move(done));
    }
    Standing standing() const override {
        auto out = log_->standing();
        out.term = term_;
        if (leads_) return out;
        out.role = Role::Follower;
        out.leader.reset();
        return out;
    }
    std::vector<Peer> peers() const override {
        auto all = log_->peers();
        all.insert(all.end(), extra_peers_.begin(), extra_peers_.end());
        return all;
    }
    // Makes peers() report these additional servers. Not thread-safe, so use it only on simulated time.
    void set_extra_peers(std::vector<Peer> peers) { extra_peers_ = std::move(peers); }
    void bootstrap(std::vector<Peer> peers, Done done) override {
        log_->bootstrap(std::move(peers), std::move(done));
    }
    void set_peer(Peer peer, Done done) override { log_->set_peer(std::move(peer), std::move(done)); }
    void remove_peer(std::string id, Done done) override {
        log_->remove_peer(std::move(id), std::move(done));
    }
    void transfer(std::string id, Done done) override { log_->transfer(std::move(id), std::move(done)); }

 private:
    struct Proposal {
        std::string command;
        Done done;
    };
    void begin(uint64_t term) override {
        leads_ = true;
        term_ = term;
        leadership_->begin(term);
    }
    void end() override {
        if (leads_.exchange(false)) leadership_->end();
    }

    std::unique_ptr<Consensus> log_;
    Leadership* leadership_ = nullptr;
    std::recursive_mutex mutex_;  // recursive, because the log may reject a proposal inline
    std::atomic<bool> leads_{false}, cutting_{false}, hit_{false}, stopped_{false};
    std::atomic<uint64_t> term_{0};
    std::vector<Peer> extra_peers_;
    std::vector<Proposal> cut_;
    std::function<bool(std::string_view)> refused_;
};

}  // namespace drover::server::raft
