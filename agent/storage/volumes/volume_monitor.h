// SPDX-License-Identifier: Apache-2.0
// Keeps the state of the node's host volumes, by probing them periodically and on request. Thread-safe.
// Callbacks run on the prober's threads, so stop the prober and the io_context before destroying this.
#pragma once
#include <set>

#include <boost/asio/steady_timer.hpp>

#include "agent/storage/volumes/volume_states.h"
#include "model/fwd.h"

namespace drover::agent {

class VolumeMonitor {
 public:
    // The node's static volumes are unavailable until their first probe. `changed` is called without a lock
    // when apply() has something new.
    VolumeMonitor(boost::asio::io_context& io, Prober& prober, std::string state_dir, std::string node_id,
                  const agentconfig::Client& client, std::function<void()> changed);

    void start();
    void apply(model::Node& node) const;

    // Returns why the volume was unavailable at its last probe, or "".
    std::string fault(const std::string& key) const;
    // Probes the volume now, and monitors it from then on. The result is an error if it is unavailable.
    void check(const std::string& key, const std::string& path, VolumeProbed done);
    // Like check(), but takes whichever file system it finds for the right one.
    void accept(const std::string& key, const std::string& path, VolumeProbed done);
    Status accept(const std::string& key);  // for a monitored volume; blocks

    // Probes directories in the volume. After a fault, the volume's own probes test whether autofs works.
    void check_directories(const std::string& key, const StartDirectories& directories,
                           DirectoriesProbed done);

    // Makes any new file system of the volume wait for accept(). The next probe stores that, or save() does.
    void pin(const std::string& key);
    void save();  // blocks

    // Probes `path`, or its nearest ancestor that exists, and records nothing.
    void probe_nearest(const std::string& path, VolumeProbed done);
    VolumeStates states() const;

    void forget(const std::string& key);
    std::vector<std::string> dynamic_volumes() const;

 private:
    enum class Change { Refuse, Accept };
    void probe(const std::string& key, const std::string& path, Change change, VolumeProbed done);
    Result<ProbedVolume> record(const std::string& key, const std::string& path, Change change,
                                Result<ProbedVolume> probed);
    void probe_due_volumes();

    Prober& prober_;
    const std::string state_dir_, node_id_;
    const std::function<void()> changed_;
    boost::asio::steady_timer timer_;
    std::mutex save_mutex_;     // taken before mutex_
    mutable std::mutex mutex_;  // guards the members below
    VolumeStates states_;
    bool unsaved_ = false;
    std::set<std::string> probing_;  // keys with a periodic probe in progress
    size_t round_ = 0;
};

}  // namespace drover::agent
