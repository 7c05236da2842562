// SPDX-License-Identifier: Apache-2.0
// Tests the OCI runtime. The trial container runs the host's `true`, so that it needs no image.
#include "base/files.h"
#include "base/log.h"
#include "drivers/bundle/apparmor.h"
#include "drivers/bundle/bundle_files.h"
#include "drivers/bundle/runtime.h"
#include "drivers/bundle/task_bundle.h"
#include "drivers/oci/oci_driver.h"

namespace drover::drivers::oci {

Status OciDriver::try_runtime(const std::string& runtime) {
    const HostView host = host_view(default_host_paths());
    const auto program = find_command("true", "/", "/", kDefaultPath, view_of(host));
    if (!program) return {};                     // tasks do not need it
    DROVER_CHECK(make_dirs(state_dir(), 0700));  // the trial would create it open to all users
    std::string profile = load_apparmor_profile() ? kAppArmorProfile : "";
    ContainerTrial trial;
    trial.task_id = trial_task_id(name(), state_dir(), context().cgroup_parent);
    trial.dir = state_dir() + "/.oci-trial";
    trial.task_cgroup = task_cgroup(trial.task_id);
    trial.command = {*program};
    trial.prepare = [&](const sdk::TaskConfig& task,
                        const std::string& group_path) -> Result<sdk::ProcessSpec> {
        IsolationPluginConfig settings;
        settings.allow_caps.clear();  // the agent may lack some that no task needs
        DROVER_TRY(Bundle bundle, task_bundle(task, IsolationTaskConfig(), settings, host, trial.dir));
        bundle.args = trial.command;
        bundle.apparmor_profile = profile;
        bundle.cgroup = container_cgroup(group_path);
        DROVER_CHECK(make_root(bundle.root, host, {}));
        DROVER_TRY(bundle.root, real_path(bundle.root));  // runc refuses symlinks in it
        DROVER_CHECK(write_config(trial.dir, "", std::move(bundle)));
        return launch_spec(runtime, trial.dir, task, group_path, cgroup::Limits());
    };
    trial.cleanup = [&] { return remove_bundle(trial.dir); };
    const auto first = run_trial(trial);
    apparmor_works_ = first.has_value() && !profile.empty();
    if (first) return {};
    if (profile.empty()) return first.error();
    profile.clear();
    DROVER_CHECK(run_trial(trial));
    log::warn(name(), "cannot apply the AppArmor profile, so containers run without one",
              {{"error", first.error().message()}});
    return {};
}

bool OciDriver::ensure_apparmor_profile() const {
    return apparmor_works_ && load_apparmor_profile();
}

}  // namespace drover::drivers::oci
