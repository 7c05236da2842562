// SPDX-License-Identifier: Apache-2.0
// Names the features that depend on the replicated feature level, which leader/upgrade_watcher.h raises.
// Other code calls has(), and never compares a level with a number.
#pragma once
#include "model/feature_level.h"
#include "server-lite/state/state.h"

namespace drover::server::state {

inline uint32_t feature_level(const State& of) {
    return of.features ? of.features->level() : model::kBaseFeatureLevel;
}

// Returns the servers recorded in the state, including stopped ones. The list is empty if the cluster uses
// Raft rather than etcd, or is still at the base feature level.
inline const google::protobuf::RepeatedPtrField<cmd::KnownServer>& known_servers(const State& of) {
    return (of.features ? *of.features : cmd::FeatureLevel::default_instance()).servers();
}

// Fails if this drover version is too old for a state at feature level `level`.
inline Status check_supported(uint32_t level) {
    if (level <= model::kFeatureLevel) return {};
    return make_error(
        Code::Unimplemented,
        "the state uses feature level {}, and this version supports up to {}: use a newer drover", level,
        model::kFeatureLevel);
}

}  // namespace drover::server::state

namespace drover::server {

// Each feature's value is the level that turns it on, so features of one level compare equal. Released levels
// must not change, because all servers have to build the same state from a log.
enum class Feature : uint8_t {
    Accounting = 2,          // usage accounts
    GangRecovery = 2,        // a default recovery policy for gangs
    NodePools = 2,           // stored node pools
    PeriodicDispatch = 2,    // jobs that are both periodic and parameterized
    Prefetch = 2,            // image pulls ahead of an update
    UniqueTokenSecrets = 2,  // the FSM checks ACL token changes for conflicts
    VolumeLifecycle = 2,     // host volumes follow their allocations and their node

    GangDeadline = 3,      // one time limit for all members of a gang
    LaunchHistory = 3,     // records of skipped and refused periodic launches
    MachineIdentity = 3,   // certificates that name their machine, and recorded removals
    RestoreProtocol = 3,   // nodes report their inventory after a restore
    Runs = 3,              // outcomes, records, submitters and controls of runs
    TemplateRestarts = 3,  // allocations record the restart for a template change
    UrgentStop = 3,        // a drain or a preemption can shorten a stop
    UsageRewind = 3,       // usage accounts recover from a clock that ran ahead
    VersionFallback = 3,   // replacements can run an earlier job version

    ArrayBackpressure = 4,    // an array stays pending while its stopping indexes hold slots
    EndReasons = 4,           // stored stop reasons and end causes
    ForcedStop = 4,           // an operator can give up an allocation on an unreachable node
    Handover = 4,             // a successor waits for a predecessor that may still be running
    LogId = 4,                // the log has an ID besides the cluster's
    MappedUsers = 4,          // allocations list the Unix users that their namespace maps
    RestoreInFlight = 4,      // a restore keeps the stops, updates and reconnects in progress
    RunNumbers = 4,           // each run has a number
    RunResults = 4,           // stored results of each index of a run
    ServiceDependencies = 4,  // service jobs with dependencies
    StopBudget = 4,           // the FSM refuses a voluntary stop that was decided on outdated state
    StoppedBy = 4,            // a run records who stopped it
    UniqueVolumeClaims = 4,   // a replica claims one sticky volume, the one that it used last

    Maintenance = 5,   // announced drains, and the time at which a node became unavailable
    CapacityWait = 5,  // a further replica of a proven version restarts the progress deadline
    NodeFaults = 5,    // allocations record that their failure was the fault of their node
    GangWarnings = 5,  // members record the default preferences that their gang does not meet
    UserAccounts = 5,  // usage accounts for each submitter

    PendingServices = 5,   // a service that waits for a dependency is pending, even if it has run before
    VoidDeadlines = 5,     // the deadline of a gang that has been requeued no longer ends it
    DeviceModel = 5,       // allocations record the class, plugin and parents of their devices
    KeptEndings = 5,       // a node's list of kept allocations says which have ended
    Serving = 5,           // allocations record whether they serve
    Surge = 5,             // a drain can start a replacement first
    ReplaceAll = 5,        // an update can replace all replicas together
    RestoredPoststop = 5,  // a restore lets a poststop task finish

    RunOwners = 5,        // a login is identified by its subject, and runs record changes by other people
    RecordedIndexes = 5,  // a run's record has each index's node and times
    StartDependency = 5,  // a job can wait for the start of another
    StepMemoryKills = 5,  // a memory kill on any node fails a run with steps
};

constexpr uint32_t level_of(Feature feature) {
    return static_cast<uint32_t>(feature);
}

// Returns true if a server or client that supports `level` has the feature.
constexpr bool has(uint64_t level, Feature feature) {
    return level >= level_of(feature);
}

// Returns true if the cluster has turned the feature on.
inline bool has(const State& state, Feature feature) {
    return has(state::feature_level(state), feature);
}

}  // namespace drover::server
