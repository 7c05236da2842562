// SPDX-License-Identifier: Apache-2.0
// KeyKeeper: what the leader does about root keys. It makes the first one when something is to be sealed;
// changes the active one when it is old, an operator says so, or a key made in advance is due; removes those
// that nothing needs any more; and seals anew what a full rotation leaves to do, a few variables at a time. A
// start goes on where the last one was killed: what is to be done stands in the state.
#pragma once
#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "server-lite/keyring/keyring.h"
#include "server-lite/leader/duty.h"
#include "server-lite/state/state.h"

namespace drover::server {

class KeyRotator final : public Duty {
 public:
    using Done = std::function<void(Result<std::string> key_id)>;

    using Duty::Duty;
    void begin(const State& state) override;
    void changed(const Effects& effects) override;
    // All of these run on the pool, and so do their answers.
    void active(Done then);  // the key to seal with
    struct Rotation {
        bool full = false;  // what older keys have sealed is sealed anew, which goes on after the answer
        int64_t publish_time = 0;  // unix ns: the key becomes the active one then; 0: now
    };
    void rotate(const Rotation& rotation, Done done);
    void remove(const std::string& key_id, bool force, std::function<void(Result<uint64_t> index)> done);

 private:
    bool alone() const;  // no other server may have a key that is missing here
    void propose_new(const Rotation& rotation, const std::string& key_id, Done done);
    // Is something to be done? Asked whenever the keys have changed, and now and then.
    void look();
    // The entry about a key is in the log, or was refused: so its file gets `fate`, or the other one.
    void settle_later(const std::string& key_id, const Result<uint64_t>& index, Keyring::Resolution fate,
                      std::function<void()> then);
    void publish(const State& state, const model::RootKeyMeta& key);
    void reseal(const std::string& old_key, const std::string& after);
    void finish(const std::string& old_key);

    std::mutex mutex_;
    std::vector<Done> waiting_;  // for the first key
    std::string resealing_;      // the key whose variables are being sealed anew
    uint64_t timer_ = 0;
};

}  // namespace drover::server
