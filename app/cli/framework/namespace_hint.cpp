// SPDX-License-Identifier: Apache-2.0
#include "cli/framework/namespace_hint.h"

#include "cli/framework/support.h"

namespace drover::cli {

void warn_of_unknown_namespace(const Invocation& in, api::Client& client) {
    const auto& name = client.options().namespace_name;
    if (name.empty() || name == "default" || name == "*") return;
    const auto found = client.get("/v1/namespace/" + api::escape_segment(name));
    if (found || found.error().code() != Code::NotFound) return;
    in.io.warn_line(fmt::format(
        "Warning: the namespace {} does not exist, or you have no access to it. To see the namespaces, "
        "run: drover namespace list",
        quoted(name)));
}

}  // namespace drover::cli
