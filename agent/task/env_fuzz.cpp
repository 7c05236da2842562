// SPDX-License-Identifier: Apache-2.0
// Fuzzes environment files that templates render, and interpolation with the variables that they define.
#include "agent/task/env.h"
#include "agent/templates/env_file.h"
#include "proto/model/node.pb.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
    using namespace drover::agent;
    const std::string text(reinterpret_cast<const char*>(data), size);
    TaskEnv env;
    env.node = &drover::model::Node::default_instance();
    env.secrets["secret.a.b"] = "${secret.a.b}";
    if (auto variables = read_env_file(text)) env.env = std::move(*variables);
    (void)interpolate(text, env);
    return 0;
}
