// SPDX-License-Identifier: Apache-2.0
#include "api/server/request_body.h"

#include <unistd.h>

#include <cstdlib>
#include <filesystem>

namespace drover::api {

Result<UniqueFd> make_body_file(const std::string& dir) {
    std::error_code ignored;
    std::string path = join_path(dir.empty() ? std::filesystem::temp_directory_path(ignored).string() : dir,
                                 "upload-XXXXXX");
    UniqueFd file(::mkostemp(path.data(), O_CLOEXEC));
    if (!file || ::unlink(path.c_str()) != 0)
        return Error::from_errno(fmt::format("create {} for the request body", path));
    return file;
}

}  // namespace drover::api
