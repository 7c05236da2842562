// SPDX-License-Identifier: Apache-2.0
// Limits on the dependencies of one task's templates. Each one costs a blocking query or a poll.
#pragma once
#include <cstddef>

#include "base/result.h"

namespace drover::agent {

constexpr size_t kTemplateDependenciesMax = 2048;
constexpr size_t kTemplateDataBytesMax = 64u << 20;

inline Status check_template_dependencies(size_t count, size_t bytes) {
    if (count > kTemplateDependenciesMax)
        return make_error(Code::ResourceExhausted,
                          "the task's templates exceed the limit of {} dependencies; read fewer services, "
                          "variables, keys, secrets and files",
                          kTemplateDependenciesMax);
    if (bytes > kTemplateDataBytesMax)
        return make_error(Code::ResourceExhausted,
                          "the task's templates exceed the limit of {} MiB of data; read less",
                          kTemplateDataBytesMax >> 20);
    return {};
}

}  // namespace drover::agent
