// SPDX-License-Identifier: Apache-2.0
// The node's registry configuration: containers-registries.conf(5) and containers-certs.d(5). The files are
// read at each call.
#pragma once
#include <string>
#include <vector>

#include "base/image_ref.h"
#include "http/tls.h"

namespace drover::drivers::images {

// A place from which an image can be pulled.
struct Source {
    ImageRef image;         // fully qualified
    bool insecure = false;  // allows plain HTTP and any certificate
    bool blocked = false;
};

// Returns the path of a file in the user's ~/.config/containers, or "" if there is no home directory.
std::string user_config_path(const std::string& name);

// Returns the sources of a fully qualified image in the order in which to try them: the mirrors, and then the
// registry.
Result<std::vector<Source>> find_sources(const ImageRef& image);

bool is_loopback_registry(std::string_view registry);

// Returns the CAs and the client certificate for a source.
Result<http::TlsOptions> find_certificates(const Source& source);

}  // namespace drover::drivers::images
