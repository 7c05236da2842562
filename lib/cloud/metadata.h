// SPDX-License-Identifier: Apache-2.0
// Reads values from the instance metadata services. Each call returns NotFound if there is no such service.
#pragma once
#include <string>

#include "cloud/session.h"

namespace drover::cloud {

Result<std::string> aws_metadata(const Session& session,
                                 const std::string& path);  // below /latest/meta-data/
Result<std::string> google_metadata(const Session& session,
                                    const std::string& path);  // below /computeMetadata/v1/
Result<std::string> azure_metadata(const Session& session, const std::string& path);  // below /metadata/

}  // namespace drover::cloud
