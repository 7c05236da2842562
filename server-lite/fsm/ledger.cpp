// SPDX-License-Identifier: Apache-2.0
#include "server-lite/fsm/ledger.h"

#include "base/clock.h"
#include "model/device_model.h"
#include "server-lite/fsm/state_writer.h"
#include "server-lite/state/accounting.h"
#include "server-lite/state/feature_level.h"
#include "server-lite/state/usage_series.h"

namespace drover::server {
namespace {

constexpr double kAssumedCoreMhz = 1000;      // for a node that reports no core count
constexpr double kChargedUnitsMax = 100'000;  // per allocation, so that sums cannot overflow

UsageRate rate_on_node(const model::AllocatedResources& resources, const model::Node& node) {
    int64_t parts = 0;
    for (const auto& [name, task] : resources.tasks())
        for (const auto& device : task.devices())
            for (int i = 0; model::is_accelerator(device) && i < device.device_ids_size(); ++i)
                parts +=
                    device_parts(device.share()) / model::parts_of_card(node, model::identity_of(device, i));
    const auto& cpu = node.node_resources().cpu();
    const double core_mhz = cpu.total_cpu_cores() > 0 && cpu.cpu_shares() > 0
                                ? static_cast<double>(cpu.cpu_shares()) / cpu.total_cpu_cores()
                                : kAssumedCoreMhz;
    const auto milli = [](double units) -> int64_t {
        return std::llround(std::clamp(units, 0.0, kChargedUnitsMax) * kMilliPerUnit);
    };
    // At least one millicore, so that a rate of 0 always means "not charged".
    return {milli(static_cast<double>(parts) / kDeviceParts),
            std::max<int64_t>(1, milli(static_cast<double>(model::comparable(resources).cpu) / core_mhz))};
}

// Periodic and dispatched jobs are charged to their parent.
std::string_view charged_job(const AllocRecord& record) {
    return record.job && !record.job->parent_id().empty() ? std::string_view(record.job->parent_id())
                                                          : record.brief.job_id;
}

std::string_view charged_user(const AllocRecord& record) {
    return record.job ? std::string_view(record.job->submitter()) : std::string_view();
}

void add_rate(UsageRate& to, const UsageRate& rate, int sign) {
    to.milligpus += sign * rate.milligpus;
    to.millicores += sign * rate.millicores;
}

void change_rate(cmd::UsageAccount& account, const UsageRate& change) {
    account.set_milligpus(account.milligpus() + change.milligpus);
    account.set_millicores(account.millicores() + change.millicores);
}

// Without a job or a user, returns the namespace's total.
std::shared_ptr<cmd::UsageAccount> settled_copy(const State& state, int64_t now, const std::string& ns,
                                                const std::string& job = "", const std::string& user = "") {
    auto account = std::make_shared<cmd::UsageAccount>();
    account->set_namespace_(ns);
    account->set_job_id(job);
    account->set_user(user);
    if (const auto stored = state.usage_accounts.get(UsageAccounts::key(*account))) *account = *stored;
    if (has(state, Feature::UsageRewind))
        settle_reversibly(*account, now);
    else
        settle_account(*account, now);
    return account;
}

// Removes the longest-idle user if the namespace has too many.
void limit_user_accounts(StateWriter& writer, const std::string& ns) {
    size_t count = 0;
    RowPtr<UsageAccounts> oldest;
    writer.state().usage_accounts.scan_prefix(UsageAccounts::users_prefix(ns),
                                              [&](std::string_view, const RowPtr<UsageAccounts>& account) {
                                                  ++count;
                                                  if (account->millicores() > 0) return;
                                                  if (!oldest || account->settled_at() < oldest->settled_at())
                                                      oldest = account;
                                              });
    if (count > kUserAccountsMax && oldest) writer.remove<UsageAccounts>(UsageAccounts::key(*oldest));
}

void charge_user(StateWriter& writer, const cmd::UsageAccount& total, const std::string& user,
                 const UsageRate& change) {
    const auto account = settled_copy(writer.state(), total.settled_at(), total.namespace_(), "", user);
    const bool is_new = !writer.state().usage_accounts.find(UsageAccounts::key(*account));
    change_rate(*account, change);
    writer.put<UsageAccounts>(account);
    if (is_new) limit_user_accounts(writer, total.namespace_());
}

void remove_longest_idle_account(StateWriter& writer, const std::string& ns) {
    std::string oldest;
    writer.state()
        .usage_accounts.index(UsageAccounts::ByActivity)
        .scan_prefix(pair_key(ns, ""), [&](std::string_view, const Rows<UsageAccounts>::Keys& keys) {
            keys.each([&](std::string_view key, std::monostate) {
                oldest = key;
                return false;
            });
            return false;
        });
    writer.remove<UsageAccounts>(oldest);
}

}  // namespace

void Ledger::note(State& state, const AllocRecord* before, AllocRecord* after,
                  const model::Allocation* parsed) {
    const bool was_charged = before && before->rate.millicores > 0;
    if (was_charged) count_held_gpus(state, *before, -1);
    if (after && holds_resources(*after) && has(state, Feature::Accounting)) {
        if (was_charged) {
            after->rate = before->rate;
        } else {
            std::optional<model::Allocation> own;
            if (!parsed) parsed = &own.emplace(after->alloc.without(kAllocMetrics | kAllocTasks));
            const auto node = state.node(after->brief.node_id);
            after->rate =
                rate_on_node(parsed->allocated_resources(), node ? *node : model::Node::default_instance());
        }
        count_held_gpus(state, *after, 1);
        if (was_charged && charged_job(*before) == charged_job(*after)) {
            // An update in place can change the submitter.
            if (!has(state, Feature::UserAccounts) || charged_user(*before) == charged_user(*after)) return;
        }
        add(state, *after, 1);
    }
    if (was_charged) add(state, *before, -1);
}

void Ledger::add(const State& state, const AllocRecord& record, int sign) {
    add_rate(changes_[std::string(record.brief.ns)].jobs[std::string(charged_job(record))], record.rate,
             sign);
    if (has(state, Feature::UserAccounts)) add_to_user(record, sign);
}

void Ledger::add_to_user(const AllocRecord& record, int sign) {
    if (const auto user = charged_user(record); !user.empty())
        add_rate(changes_[std::string(record.brief.ns)].users[std::string(user)], record.rate, sign);
}

void Ledger::commit(StateWriter& writer) {
    const auto& state = writer.state();
    bool prune = false;
    for (const auto& [ns, changes] : changes_) {
        // The other accounts use the total's time, which never goes back, so that they add up to the total.
        const auto total = settled_copy(state, writer.time() / kSecond, ns);
        for (const auto& [user, change] : changes.users) charge_user(writer, *total, user, change);
        int64_t idle = total->idle_jobs();
        for (const auto& [job, change] : changes.jobs) {
            const auto account = settled_copy(state, total->settled_at(), ns, job);
            if (account->millicores() == 0 && state.usage_accounts.find(job_key(ns, job))) --idle;
            change_rate(*account, change);
            change_rate(*total, change);
            if (account->millicores() == 0) ++idle;
            writer.put<UsageAccounts>(account);
        }
        for (; idle > kIdleJobAccountsMax; --idle) remove_longest_idle_account(writer, ns);
        total->set_idle_jobs(idle);
        writer.put<UsageAccounts>(total);
        prune |= total->millicores() == 0 && !state.namespaces.get(ns);
    }
    changes_.clear();
    if (prune) prune_accounts(writer);
}

void start_accounting(StateWriter& writer) {
    auto& state = writer.state();
    if (!has(state, Feature::Accounting)) return;
    // A charged allocation keeps its user's account, so without such accounts none is charged to a user yet.
    const bool starts_users =
        has(state, Feature::UserAccounts) &&
        state.usage_accounts.in(UsageAccounts::ByActivity, UsageAccounts::kUsers).empty();
    Ledger ledger;
    Rows<Allocs>(state.allocs).each([&](std::string_view, const AllocPtr& record) {
        if (starts_users && record->rate.millicores > 0) ledger.add_to_user(*record, 1);
        if (!holds_resources(*record) || record->rate.millicores > 0) return;
        const auto charged =
            std::make_shared<AllocRecord>(record->alloc.bytes(), record->job, record->handed_over);
        ledger.note(state, nullptr, charged.get(), nullptr);
        writer.put<Allocs>(charged);
    });
    ledger.commit(writer);
}

bool has_future_usage(const State& state, int64_t now_ns) {
    const auto totals = state.usage_accounts.in(UsageAccounts::ByActivity, UsageAccounts::kTotals);
    return has(state, Feature::UsageRewind) && std::ranges::any_of(totals, [&](const auto& total) {
               return is_far_ahead(*total, now_ns / kSecond);
           });
}

void rewind_usage(StateWriter& writer) {
    const int64_t now = writer.time() / kSecond;
    const auto accounts = writer.state().usage_accounts;
    accounts.each([&](std::string_view, const RowPtr<UsageAccounts>& stored) {
        if (stored->settled_at() <= now) return;
        const auto account = std::make_shared<cmd::UsageAccount>(*stored);
        rewind_account(*account, now);
        writer.put<UsageAccounts>(account);
    });
}

void prune_accounts(StateWriter& writer) {
    const auto accounts = writer.state().usage_accounts;
    auto deleted = accounts.in(UsageAccounts::ByActivity, UsageAccounts::kTotals);
    // A namespace whose allocations are still stopping is pruned when they have stopped.
    std::erase_if(deleted, [&](const auto& total) {
        return total->millicores() > 0 || writer.state().namespaces.get(total->namespace_());
    });
    std::ranges::stable_sort(deleted, std::greater(), [](const auto& total) { return total->settled_at(); });
    for (size_t i = 0; i < deleted.size(); ++i) {
        const bool keep_total = i < kDeletedNamespaceAccountsMax;
        accounts.scan_prefix(UsageAccounts::key(*deleted[i]), [&](std::string_view key, const auto& account) {
            if (!keep_total || account != deleted[i]) writer.remove<UsageAccounts>(key);
        });
        if (!keep_total || deleted[i]->idle_jobs() == 0) continue;
        const auto total = std::make_shared<cmd::UsageAccount>(*deleted[i]);
        total->clear_idle_jobs();
        writer.put<UsageAccounts>(total);
    }
}

}  // namespace drover::server
