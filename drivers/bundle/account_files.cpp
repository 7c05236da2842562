// SPDX-License-Identifier: Apache-2.0
#include "drivers/bundle/account_files.h"

#include "drover/users.h"

namespace drover::drivers::oci {

Result<AccountFiles> AccountFiles::read(const std::vector<ViewEntry>& view) {
    const auto text_of = [&](const std::string& path) -> Result<std::string> {
        const auto file = find_in_view(path, view);
        if (!file && file.error().code() == Code::NotFound) return std::string();
        if (!file) return Error(file.error()).context("the image's " + path);
        return file->read(kAccountFileBytesMax).context("the image's " + path);
    };
    AccountFiles files;
    DROVER_TRY(files.passwd, text_of("/etc/passwd"));
    DROVER_TRY(files.group, text_of("/etc/group"));
    return files;
}

sdk::StringMap AccountFiles::add_account(const sdk::TaskConfig& task) {
    sdk::StringMap changed;
    if (!task.account) return changed;
    if (auto text = sdk::with_passwd_entry(passwd, *task.account); text != passwd)
        changed["passwd"] = passwd = std::move(text);
    if (auto text = sdk::with_group_entries(group, *task.account); text != group)
        changed["group"] = group = std::move(text);
    return changed;
}

}  // namespace drover::drivers::oci
