// SPDX-License-Identifier: Apache-2.0
// The providers behind discover.h. Each validates its arguments without I/O, and looks up addresses.
#pragma once
#include <string>
#include <vector>

#include "cloud/discover.h"
#include "cloud/session.h"

namespace drover::cloud {

using Addresses = std::vector<std::string>;

// Runs the query's provider, and removes empty and duplicate addresses.
Result<Addresses> discover(const DiscoverQuery& query, const Session& session);

Status validate_aws(const DiscoverQuery& query);
Result<Addresses> discover_aws(const DiscoverQuery& query, const Session& session);

Status validate_azure(const DiscoverQuery& query);
Result<Addresses> discover_azure(const DiscoverQuery& query, const Session& session);

Status validate_gce(const DiscoverQuery& query);
Result<Addresses> discover_gce(const DiscoverQuery& query, const Session& session);

}  // namespace drover::cloud
