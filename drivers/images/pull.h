// SPDX-License-Identifier: Apache-2.0
// Downloads an image, or reads it from an archive, and unpacks its layers into the catalog.
#pragma once
#include <functional>
#include <string>

#include "drivers/images/catalog.h"
#include "drivers/images/registry_auth.h"
#include "drivers/images/skopeo.h"

namespace drover::drivers::images {

struct Pull {
    std::string key;  // of the record to write
    Copy source;      // without `auth_json` and `dir`
    std::string repository;
    std::string user;  // see Retention::user
    // The identities whose images the task may use. The first is its own.
    std::vector<std::string> identities;
    int64_t activity_timeout_ns = 0;
    bool has_fallback = false;  // whether the task starts from the cache if the registry is unavailable
    // Called ten times a second with a description of the progress. An error ends the pull.
    std::function<Status(const std::string& progress)> tick;
    // Emits a task event. Like `tick`, it is called on the thread of pull_image().
    std::function<void(const std::string& message)> report = [](const std::string&) {};
    FindCredentials credentials = [](const std::string&) { return Credentials(); };
};

// Writes the image's record and returns Record::digest. The caller owns the key's WorkLock, and deletes
// Catalog::pull_path(); until then the layers are held, and another call resumes from it.
Result<std::string> pull_image(const Catalog& catalog, const Pull& pull);

}  // namespace drover::drivers::images
