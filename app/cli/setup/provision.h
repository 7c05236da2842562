// SPDX-License-Identifier: Apache-2.0
// Creates or deletes a list of objects through Vault's or Consul's HTTP API, for the `setup` commands.
#pragma once
#include <functional>
#include <string>
#include <vector>

#include <nlohmann/json.hpp>

#include "agent/integrations/common/client.h"
#include "cli/framework/command.h"

namespace drover::cli {

class AdminApi {
 public:
    // `hint` is appended to connection and permission errors.
    AdminApi(agent::IntegrationClient::Options options, std::string hint);

    // `path` is relative to /v1/. A GET request returns null if the object does not exist.
    Result<nlohmann::json> call(const std::string& method, const std::string& path,
                                const nlohmann::json& body = nullptr) const;
    std::string describe() const;  // "Vault at https://..."

 private:
    const agent::IntegrationClient::Options options_;
    const std::string hint_;
};

struct ProvisionedObject {
    std::string description;
    std::function<Result<std::string>()> find;  // returns the object's API path, or "" if it does not exist
    std::string create_path;
    std::function<Result<nlohmann::json>()> body;  // called once the earlier objects exist
    bool deleted_with_parent = false;
};

// Creates the missing objects in order and prints `next_steps`, or with -destroy deletes the objects in
// reverse order. Never changes an existing object. Returns the exit code.
Result<int> provision(Invocation& in, const AdminApi& api, std::vector<ProvisionedObject> objects,
                      std::string_view next_steps);

std::vector<Flag> provision_flags();
Result<std::string> read_jwks_ca(const Invocation& in);  // "" without -jwks-ca-file

// Returns the string at this path of object keys, or "".
std::string string_at(const nlohmann::json& json, std::initializer_list<std::string> keys);

}  // namespace drover::cli
