// SPDX-License-Identifier: Apache-2.0
// Who we are to a registry: the task's auth block, else the plugin's config.json (with its credential
// helpers), else the plugin's helper. Runs helpers (docker-credential-NAME), reads files; what is secret goes
// into no error and no log.
#pragma once
#include <functional>
#include <map>
#include <string>

#include "base/image_ref.h"
#include "base/result.h"
#include "drover/image.h"

namespace drover::drivers {

struct Credentials {
    std::string username, password, email, server;
    std::string identity_token;
    std::string registry_token = {};  // a bearer token, which needs no token service
    bool empty() const { return username.empty() && identity_token.empty() && registry_token.empty(); }
};

// Empty credentials: none are known, the registry is asked without. Errors name the source that failed.
// `name` is a registry, optionally followed by the path of a repository.
Result<Credentials> find_credentials(const std::string& name, const sdk::ImageRequest& task,
                                     const sdk::ImageSettings& plugin);

// For X-Registry-Auth; empty for empty credentials.
std::string auth_header(const Credentials& credentials);

// Returns the credentials for a repository at a registry or a mirror, or empty ones. May be called on any
// thread.
using FindCredentials = std::function<Credentials(const std::string& repository)>;

// Gives `credentials` to `registry` alone. Other hosts, such as its mirrors, get the plugin's.
FindCredentials with_mirror_credentials(std::string registry, Credentials credentials,
                                        const sdk::ImageSettings& plugin);

// Returns a containers-auth.json(5) file with these credentials by repository, or "" if it would be empty.
std::string auth_file(const std::map<std::string, Credentials>& logins);

}  // namespace drover::drivers
