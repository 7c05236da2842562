// SPDX-License-Identifier: Apache-2.0
#include "drivers/docker/image_store.h"

#include <fcntl.h>

#include <algorithm>
#include <future>

#include "base/clock.h"
#include "base/contain.h"
#include "base/files.h"
#include "base/log.h"
#include "base/strings.h"
#include "drivers/container/container_spec.h"
#include "drivers/container/image_config.h"
#include "drivers/images/registry_auth.h"

namespace drover::drivers {
namespace {

constexpr int64_t kTellNs = 10 * kSecond;  // between two events about a pull's progress
constexpr int64_t kRemoveRetryNs = kMinute;
constexpr int64_t kKeepPrefetchedNs = 15 * kMinute;

bool contains_any(const std::string& text, std::initializer_list<const char*> words) {
    for (const char* word : words)
        if (text.find(word) != std::string::npos) return true;
    return false;
}

bool is_access_denied(const std::string& message) {
    return contains_any(message, {"access denied", "unauthorized", "denied:", "authentication required",
                                  "no basic auth credentials"});
}

// What the daemon says about an image that no second try will bring.
bool is_final(const std::string& message) {
    return is_access_denied(message) ||
           contains_any(message, {"not found", "manifest unknown", "invalid reference format",
                                  "no matching manifest"});
}

int64_t pull_timeout(const DockerTaskConfig& config, const DockerPluginConfig& plugin) {
    return config.image_pull_timeout.value_or(plugin.image_pull_timeout).count();
}

Error pull_given_up(const ImageRef& image) {
    return make_error(Code::Cancelled, "pull {}: cancelled, because the task is stopping", image.text());
}

// The sum of all layers' progress, told now and then.
class ProgressTeller {
 public:
    ProgressTeller(std::string image, const ImageStore::Tell& tell) : image_(std::move(image)), tell_(tell) {}
    void step(const Progress& progress) {
        if (progress.id.empty()) return;
        auto& layer = layers_[progress.id];
        if (progress.total > 0) layer = {progress.current, progress.total};
        if (contains_any(progress.status, {"complete", "Already exists"})) layer.first = layer.second;
        if (mono_now() - told_ < kTellNs) return;
        told_ = mono_now();
        int64_t current = 0, total = 0;
        for (const auto& [id, bytes] : layers_) current += bytes.first, total += bytes.second;
        tell_(fmt::format("Pulling image {}: {} of {} MiB in {} layers", image_, current >> 20, total >> 20,
                          layers_.size()),
              {{"image", image_}});
    }

 private:
    const std::string image_;
    const ImageStore::Tell& tell_;
    std::map<std::string, std::pair<int64_t, int64_t>> layers_;
    int64_t told_ = mono_now();
};

}  // namespace

struct ImageStore::Pull {  // the store's mutex is its own
    std::set<std::string> tasks;  // those that wait for it
    std::condition_variable changed;
    std::optional<Status> result;
    http::Canceller canceller;
    std::future<void> thread;  // last: who lets go of the pull last waits for its end
};

std::string ImageStore::record_path(const std::string& reference) const {
    return join_path(dir_, replace_all(http::escape_segment(reference), ".", "%2E"));
}

void ImageStore::remember(const std::string& reference) {
    if (path_exists(record_path(reference))) return;
    // A record that cannot be written costs only the clean-up.
    if (Status made = make_dirs(dir_, 0700); !made) return;
    if (Status written = write_file_durable(record_path(reference), reference); !written)
        log::warn("docker", "image will not be cleaned up",
                  {{"image", reference}, {"error", written.error().message()}});
}

// While it lives, collect() takes the reference for one that is wanted.
struct ImageStore::Arrival {
    Arrival(ImageStore& store, const std::string& reference) : store(store) {
        std::lock_guard lock(store.mutex_);
        at = store.arriving_.insert(reference);
    }
    ~Arrival() {
        std::lock_guard lock(store.mutex_);
        store.arriving_.erase(at);
    }
    Arrival(const Arrival&) = delete;
    Arrival& operator=(const Arrival&) = delete;
    ImageStore& store;
    std::multiset<std::string>::iterator at;
};

Result<std::string> ImageStore::acquire(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                                        const DockerPluginConfig& plugin, const Tell& tell) {
    DROVER_TRY(ImageRef image, parse_image(config.image));
    const std::string reference = image.text();
    // "latest" may be another image tomorrow, a digest never.
    const bool moving = image.digest.empty() && image.tag == "latest";
    if (config.load.empty() && !config.force_pull && !moving) {
        auto here = use(reference, task.id);
        if (here || here.error().code() != Code::NotFound) return here;
    }
    const Arrival arrival(*this, reference);
    const auto before = engine_.image_id(reference);
    if (!before && before.error().code() != Code::NotFound) return before;
    if (!before)
        remember(reference);
    else if (path_exists(record_path(reference)))
        remember(*before);
    DROVER_CHECK(config.load.empty() ? share_pull(task.id, image, config, plugin, tell) : load(task, config, plugin));
    DROVER_TRY(
        std::string id,
        use(reference, task.id).context(config.load.empty() ? "pull " + reference : "load " + config.load));
    // By its id, too: a newer image will take the name away from it. One that had been brought before may
    // just have been removed and forgotten.
    if (!before || *before != id || path_exists(record_path(id))) {
        remember(reference);
        remember(id);
    }
    return id;
}

Status ImageStore::prefetch(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                            const DockerPluginConfig& plugin, const Tell& tell) {
    const auto id = acquire(task, config, plugin, tell);
    if (id) {
        const std::lock_guard lock(mutex_);
        std::erase_if(kept_until_, [](const auto& kept) { return kept.second < mono_now(); });
        kept_until_[*id] = mono_now() + kKeepPrefetchedNs;
    }
    release(task.id, plugin);
    if (id) return {};
    const auto& error = id.error();
    if (is_access_denied(error.message()) ||
        contains_any(error.message(), {"401 Unauthorized", "403 Forbidden"}))
        return Error(Code::Unauthenticated, error.message(), Retry::No);
    return error;
}

Result<std::string> ImageStore::use(const std::string& reference, const std::string& task_id) {
    std::unique_lock lock(mutex_);
    for (;;) {
        const uint64_t before = removals_;
        lock.unlock();
        DROVER_TRY(std::string id, engine_.image_id(reference));
        lock.lock();
        removed_.wait(lock, [&] { return removing_ != id; });
        if (removals_ != before) continue;  // it may be gone since we looked
        users_[id].insert(task_id);
        unused_since_.erase(id);
        kept_until_.erase(id);
        return id;
    }
}

Status ImageStore::load(const sdk::TaskConfig& task, const DockerTaskConfig& config,
                        const DockerPluginConfig& plugin) {
    DROVER_TRY(const auto file, find_archive(task, config.load));
    // Refuses a FIFO or device, and prevents a lease that would stall the upload.
    DROVER_TRY(const auto held, file.open(O_RDONLY).context("load"));
    Status loaded = engine_.load(file.proc_path(), mono_now() + pull_timeout(config, plugin));
    if (!loaded) return std::move(loaded).error().context("load " + config.load);
    return {};
}

Status ImageStore::share_pull(const std::string& task_id, const ImageRef& image, const DockerTaskConfig& config,
                              const DockerPluginConfig& plugin, const Tell& tell) {
    // What one task's credentials bring about is no answer for another's.
    std::string key = image.text() + (config.auth_soft_fail ? "\n1\n" : "\n0\n");
    if (config.auth) key += config.auth->username + "\n" + config.auth->password;
    std::unique_lock lock(mutex_);
    if (given_up_.count(task_id) > 0) return pull_given_up(image);
    const std::shared_ptr<Pull> shared = pulls_.try_emplace(key, std::make_shared<Pull>()).first->second;
    const bool mine = shared->tasks.empty();
    shared->tasks.insert(task_id);
    if (mine) {
        // On a thread of its own: the task that began it may have to end while others wait for the image.
        shared->thread = std::async(std::launch::async, [=, this, pull = shared.get()] {
            const Tell tell_beginner = [&](const std::string& message, const StringMap& annotations) {
                std::unique_lock waits(mutex_);
                if (pull->tasks.count(task_id) == 0) return;
                waits.unlock();
                tell(message, annotations);
            };
            Status result = contain("an image pull", [&] {
                return this->pull(image, config, plugin, tell_beginner, pull->canceller);
            });
            std::lock_guard done(mutex_);
            pull->result = std::move(result);
            pull->changed.notify_all();
        });
    } else {
        lock.unlock();
        tell("Waiting for another task's pull of image " + image.text(), {{"image", image.text()}});
        lock.lock();
    }
    shared->changed.wait(lock, [&] { return shared->result || given_up_.count(task_id) > 0; });
    // Given up counts also when the image has just come: the task would start after its end.
    const Status result = given_up_.count(task_id) > 0 ? pull_given_up(image) : *shared->result;
    if (auto at = pulls_.find(key); shared->result && at != pulls_.end() && at->second == shared) pulls_.erase(at);
    lock.unlock();  // the thread needs it to end
    return result;
}

void ImageStore::give_up(const std::string& task_id) {
    std::lock_guard lock(mutex_);
    given_up_.insert(task_id);
    for (auto it = pulls_.begin(); it != pulls_.end();) {
        Pull& pull = *it->second;
        const bool last = pull.tasks.erase(task_id) > 0 && pull.tasks.empty();
        pull.changed.notify_all();
        if (last) pull.canceller.cancel();
        it = last ? pulls_.erase(it) : std::next(it);  // who comes now begins anew
    }
}

Status ImageStore::pull(const ImageRef& image, const DockerTaskConfig& config,
                        const DockerPluginConfig& plugin, const Tell& tell, http::Canceller& canceller) {
    const std::string name = image.text();
    auto credentials = find_credentials(image.registry, to_image_request(config), to_image_settings(plugin));
    if (!credentials) {
        if (!config.auth_soft_fail) return std::move(credentials).error().context("pull " + name);
        tell("No credentials for " + image.registry +
                 ", pulling anonymously: " + credentials.error().message(),
             {{"image", name}});
        credentials = Credentials();
    }
    tell("Downloading image", {{"image", name}});
    const int64_t begun = mono_now(), timeout = pull_timeout(config, plugin);
    ProgressTeller progress(name, tell);
    Status done = engine_.pull(
        image.repository, image.version(), auth_header(*credentials), begun + timeout,
        plugin.pull_activity_timeout.count(), [&](const Progress& step) { progress.step(step); }, &canceller);
    if (!done && canceller.cancelled()) return pull_given_up(image);
    // An image that is only here (built, imported) and in no registry is still an image.
    if (!done && !config.force_pull && engine_.image_id(name)) return {};
    if (!done) {
        Error error = std::move(done).error();
        const bool late =
            error.code() == Code::DeadlineExceeded && mono_now() >= begun + timeout;
        if (late)
            return Error(Code::DeadlineExceeded,
                         fmt::format("pull {}: not finished within image_pull_timeout ({})", name,
                                     format_duration(timeout)),
                         Retry::Yes);
        const Retry retry = is_final(error.message()) ? Retry::No : Retry::Yes;
        return std::move(error).context("pull " + name).with_retry(retry);
    }
    DROVER_TRY(std::string id, engine_.image_id(name));
    tell(fmt::format("Image {} pulled in {}", name,
                     format_duration((mono_now() - begun) / kMillisecond * kMillisecond)),
         {{"image", name}, {"id", id}});
    return {};
}

void ImageStore::adopt(const std::string& task_id, const std::string& image_id) {
    std::lock_guard lock(mutex_);
    users_[image_id].insert(task_id);
    unused_since_.erase(image_id);
}

void ImageStore::release(const std::string& task_id, const DockerPluginConfig& plugin) {
    std::lock_guard lock(mutex_);
    given_up_.erase(task_id);
    for (auto it = users_.begin(); it != users_.end();) {
        it->second.erase(task_id);
        if (it->second.empty()) unused_since_.emplace(it->first, mono_now());
        it = it->second.empty() ? users_.erase(it) : std::next(it);
    }
    collect_at_ = std::min(collect_at_, mono_now() + plugin.collection().image_delay.count());
}

int64_t ImageStore::collect(const DockerPluginConfig& plugin) {
    if (!plugin.collection().image) return http::kForever;
    {
        std::lock_guard lock(mutex_);
        if (mono_now() < collect_at_) return collect_at_;
        collect_at_ = http::kForever;
    }
    int64_t next = http::kForever;
    for (const std::string& file : list_dir(dir_).value_or(std::vector<std::string>()))
        if (auto reference = read_file(join_path(dir_, file), 4096))
            next = std::min(next, collect_one(*reference, plugin.collection().image_delay.count()));
    std::lock_guard lock(mutex_);
    return collect_at_ = std::min(collect_at_, next);
}

bool ImageStore::has_our_container(const std::string& image_id) {
    auto containers = engine_.list({kOwnerLabel});
    return !containers ||
           std::any_of(containers->begin(), containers->end(),
                       [&](const ContainerSummary& container) { return container.image_id == image_id; });
}

int64_t ImageStore::collect_one(const std::string& reference, int64_t delay_ns) {
    auto id = engine_.image_id(reference);
    const bool gone = !id && id.error().code() == Code::NotFound;
    if (!id && !gone) return mono_now() + kRemoveRetryNs;  // no daemon
    // As long as a name leads to it, that one's record decides, or whoever gave it the name.
    if (id && reference == *id && engine_.has_tag(*id).value_or(true)) return http::kForever;
    {
        std::lock_guard lock(mutex_);
        // Then release() sees to it that we come again.
        if (arriving_.count(reference) > 0 || (id && users_.count(*id) > 0)) return http::kForever;
        if (id) {
            int64_t due = unused_since_.emplace(*id, mono_now()).first->second + delay_ns;
            if (const auto kept = kept_until_.find(*id); kept != kept_until_.end())
                due = std::max(due, kept->second);
            if (mono_now() < due) return due;
            removing_ = *id;
        }
    }
    if (id) {
        Status removed = engine_.remove_image(reference);
        const bool taken = !removed && removed.error().code() == Code::AlreadyExists;
        {
            std::lock_guard lock(mutex_);
            removing_.clear();
            ++removals_;
            if (removed) unused_since_.erase(*id);
        }
        removed_.notify_all();
        // By a container of ours whose task is not known (yet, or it was to be kept).
        if (taken && has_our_container(*id)) return mono_now() + kRemoveRetryNs;
        log::info("docker", "unused image removed",
                  {{"image", reference}, {"result", removed ? "ok" : removed.error().message()}});
        if (!removed && !taken) return mono_now() + kRemoveRetryNs;
        // Somebody else's container: theirs now.
    }
    ::unlink(record_path(reference).c_str());
    return http::kForever;
}

}  // namespace drover::drivers
