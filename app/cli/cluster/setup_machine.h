// SPDX-License-Identifier: Apache-2.0
// The steps that `cluster init` and `cluster join` share. Writing cluster.hcl commits the setup. Each earlier
// step is idempotent, so a repeated command completes an interrupted one.
#pragma once
#include <memory>
#include <string>
#include <vector>

#include "cli/cluster/setup_config.h"
#include "cli/cluster/setup_service.h"
#include "cli/framework/profile.h"

namespace drover::cli {

class MachineSetup {
 public:
    // Reads the configuration, and locks out other setup commands until the object is destroyed.
    static Result<std::unique_ptr<MachineSetup>> open(const std::string& config_dir,
                                                      MachineSettings settings);
    // Removes what this object created, unless keep() was called.
    ~MachineSetup();

    bool is_committed() const { return committed_; }
    // Its addresses are complete after plan(), or if the setup is committed.
    const agentconfig::AgentConfig& config() const { return config_; }
    AgentService service() const { return {directory_, config_}; }
    const Directory& data() const { return *data_; }
    int lock_fd() const { return lock_.get(); }
    std::string cluster_file() const { return directory_.cluster_file(); }
    // Returns the CLI settings for the local agent.
    Profile profile(const std::string& token) const;

    // Fails if the data directory holds anything but plugins and the remains of an interrupted setup.
    Status check_vacant() const;
    // Computes the future configuration, and checks that an agent could start with it.
    Status plan(const std::string& region, const std::string& detected_address);
    Result<std::string> render(const cluster::EnrollResponse& cluster) const;
    // Stores the machine's ID and secret. This precedes enrollment, so that a retry does not use a token
    // twice.
    Status create_identity();
    void keep() { created_.clear(); }
    // Gives the data directory to the agent's user, and returns that user.
    Result<Owner> transfer_ownership();
    Status commit(const daemon::IssuedCredentials& credentials);

 private:
    MachineSetup() = default;
    Status create_directory(const std::string& path, mode_t mode);
    Result<Directory> open_state_directory() const;
    Status lock();
    Status check_committed() const;

    MachineSettings settings_;
    ConfigDirectory directory_;
    agentconfig::AgentConfig config_;
    std::optional<Directory> data_;
    UniqueFd lock_;
    bool committed_ = false;
    std::vector<std::string> created_;  // files and directories, oldest first
};

struct NewCluster {
    int64_t certificate_ttl_ns = 0;
    std::string isolation;  // of new namespaces; empty: not chosen
};

// Creates a cluster with this machine as its first server, and starts the agent. Returns the management
// token. A completed setup needs that token as `known_token`.
Result<std::string> init_cluster(MachineSetup& machine, const NewCluster& settings,
                                 const std::string& known_token);
// Deletes the copy of the management token that init_cluster() keeps until the user has received it.
Status finish_init(const MachineSetup& machine);

Result<std::string> request_join_token(const daemon::AgentEndpoint& server, std::string_view role,
                                       uint32_t max_uses);

// Enrolls the machine with the server at `origin`, and starts the agent. `notify` gets messages for the user.
Status join_cluster(MachineSetup& machine, const std::string& origin, const std::string& token,
                    const std::function<void(std::string_view)>& notify);

}  // namespace drover::cli
