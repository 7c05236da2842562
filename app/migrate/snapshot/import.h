// SPDX-License-Identifier: Apache-2.0
// Converts a Nomad snapshot to a drover state in memory. Writes nothing.
#pragma once
#include <optional>

#include "migrate/codec/messages.h"
#include "migrate/snapshot/reader.h"
#include "migrate/snapshot/report.h"
#include "server-lite/keyring/keyring.h"
#include "server-lite/state/state.h"

namespace drover::migrate {

// What Nomad's API has and its snapshots lack.
struct ApiData {
    model::AutopilotConfiguration autopilot;
    std::vector<model::HostVolumeClaim> claims;
    std::string jwks;  // the public signing keys
};

struct Import {
    SnapshotId snapshot;
    server::State state;  // only its tables; a server derives the rest when it loads them
    std::unique_ptr<server::Keyring> keyring = server::Keyring::open("").value();
    Report report;
    LostFields lost_fields;

    template <class Table>
    void put(typename Table::Row row) {
        state.of<Table>().put(std::make_shared<const typename Table::Row>(std::move(row)));
    }
};

// Accepts records in any order.
class Importer {
 public:
    Status add(int type, Record& record);
    // Returns the state, on hold since `now`. Call it once.
    Result<Import> finish(SnapshotId snapshot, const std::optional<ApiData>& api, int64_t now);

 private:
    template <class Table>
    Status add_row(const Record& record);
    template <class Table>
    Status add_job(const Record& record);
    Status add_alloc(const Record& record);
    Status add_policy(Record& record);
    Status add_launch(const Record& record);
    Status add_scaling_events(const Record& record);
    void expect_fields(std::string_view type, const Record& record, const std::set<std::string_view>& known);
    server::JobPtr intern(model::Job job);

    Import import_;
    std::map<std::string, server::JobPtr> jobs_;  // by digest; Nomad repeats the job in each allocation
    std::vector<Record> root_keys_, variables_, csi_volumes_;  // converted last, since they refer to others
};

Result<Import> import_snapshot(const std::string& file, const std::optional<ApiData>& api, int64_t now);

}  // namespace drover::migrate
