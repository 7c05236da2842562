// SPDX-License-Identifier: Apache-2.0
// Pure functions that sum up the health of jobs, allocations and tasks.
import { compare, count, ended, groupBy, moment, number } from './model.js';

// An array that runs some of its indexes while the others wait for their turn is working as intended.
const onlyQueues = ({ Running, Failed, Unknown, Unhealthy = 0 }) => Running > 0 && Failed + Unknown + Unhealthy === 0;

export function jobHealth({ Health, Status, Type }) {
  if (Health?.Status === 'degraded' && Health.Outcome) return Health.Outcome;
  if (Health?.Status === 'degraded' && Type === 'batch' && onlyQueues(Health)) return 'running';
  if (Health?.Status === 'waiting' && Health.Unknown > 0 && !Health.Queued) return 'unreachable';
  if (['failed', 'degraded'].includes(Health?.LastRunStatus)) return 'last run failed';
  if (Health?.Waits && ['starting', 'deploying', 'scheduled'].includes(Health.Status)) return 'waiting';
  if (Health?.Status === 'deploying' && Health.Unhealthy >= Health.Running) return 'unhealthy';
  return Health?.Status ?? Status;
}

// Returns a job's allocation counts by status. The API counts an unhealthy allocation twice: also as running if a check
// fails, or as starting if it waits to restart, which makes the job degraded.
export function healthCounts({ Status, Running, Starting, Queued, Unknown, Failed, Complete, Unhealthy = 0 }) {
  const restarting = Status === 'degraded' ? Math.min(Unhealthy, Starting) : 0;
  const failing = Math.min(Unhealthy - restarting, Running);
  return {
    running: Running - failing,
    unhealthy: restarting + failing,
    starting: Starting - restarting,
    queued: Queued,
    unknown: Unknown,
    failed: Failed,
    complete: Complete,
  };
}

const shellWord = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);

// Returns a task's command line. A job file doubles the first character of `${` and `%{` to keep them as text.
export function commandOf({ Config }) {
  const words = [Config?.command, ...[Config?.args ?? []].flat()].filter((word) => word != null);
  return words.map((word) => shellWord(`${word}`.replace(/([$%])\1\{/g, '$1{'))).join(' ');
}

// Returns the ms until the first running index of a run reaches its time limit, or null.
export function timeLeft({ TimeLimit, Indexes }, now) {
  const running = (Indexes ?? []).filter(({ Status }) => Status === 'running');
  if (!TimeLimit || !running.length) return null;
  const start = Math.min(...running.map((index) => moment(index.TaskStartTime ?? index.StartTime)));
  return Math.max(0, start + TimeLimit / 1e6 - now);
}

// Returns {resource, used, guaranteed, borrowed, limit} for each resource that the quota names in the region of `usage`.
export function quotaRows(quota, usage) {
  const own = quota.Limits?.find(({ Hash }) => usage.Used?.[Hash]);
  if (!own) return [];
  const row = (resource, used, guaranteed, limit) => ({
    resource,
    used,
    guaranteed: guaranteed || null,
    borrowed: guaranteed ? Math.max(0, used - guaranteed) : null,
    limit,
  });
  const { RegionLimit: limits, Guaranteed: guarantees } = own;
  const device = (amounts, name) => amounts?.Devices?.find(({ Name }) => Name === name)?.Count;
  const names = new Set([guarantees, limits].flatMap((amounts) => amounts?.Devices ?? []).map(({ Name }) => Name));
  const fields = Object.entries({ CPU: 'CPU', Cores: 'Cores', Memory: 'MemoryMB', Allocations: 'Allocations' });
  return [
    ...[...names].map((name) => row(name, usage.Devices?.[name] ?? 0, device(guarantees, name), device(limits, name))),
    // For these, a limit of 0 means none, and a negative one forbids all use.
    ...fields
      .filter(([, field]) => guarantees?.[field] || limits?.[field])
      .map(([resource, field]) =>
        row(resource, usage.Used[own.Hash].RegionLimit?.[field] ?? 0, guarantees?.[field], limits?.[field] ? Math.max(0, limits[field]) : null),
      ),
  ];
}

export const keyOf = (job, id = job.ID) => `${id}@${job.Namespace}`;

// Returns [health, label] for each health among the jobs that `matches` accepts. Runs are counted apart from other
// jobs, because the list folds them under their parent.
export function healthFilters(jobs, matches) {
  const listed = new Set(jobs.map((job) => keyOf(job)));
  return [...groupBy(jobs.filter(matches), jobHealth)]
    .sort(([a], [b]) => compare(a, b))
    .map(([health, all]) => {
      const runs = all.filter((job) => listed.has(keyOf(job, job.ParentID))).length;
      if (runs === all.length) return [health, count(runs, `${health} run`)];
      return [health, `${number(all.length - runs)} ${health}${runs ? ` + ${count(runs, 'run')}` : ''}`];
    });
}

// Returns the event that explains a task's latest failure. The restart policy's decision directly follows that event.
// The servers apply the same rule in job_diagnosis.cpp.
export function failureEvent({ Events, Failed }) {
  const events = Events ?? [];
  const decides = (event) => event.Type === 'Not Restarting' || (event.StartDelay > 0 && !Failed);
  const at = events.findLastIndex((event) => decides(event) || event.FailsTask);
  if (at < 1 || !decides(events[at])) return events[at];
  const cause = events[at - 1];
  const earlier = events.slice(0, at).findLast(({ Type }) => ['Started', 'Restart Signaled'].includes(Type));
  return cause.Type === 'Terminated' && earlier?.Type === 'Restart Signaled' ? earlier : cause;
}

// Checks whether an event has a task's exit status. A driver that cannot get it reports a message and the code 0.
export const isExit = (event) =>
  event?.Type === 'Terminated' && Boolean(event.ExitCode || event.Signal || !event.Message);

function failureText(event) {
  if (event.Type !== 'Terminated') return `${event.Type}: ${event.DisplayMessage}`;
  if (!isExit(event)) return event.Message;
  const text = event.Signal ? `killed by signal ${event.Signal}` : `exit code ${event.ExitCode}`;
  return event.Message ? `${text} (${event.Message})` : text;
}

// Sums up an allocation in a few words. Of several failed tasks it blames the first, whose failure stopped the others.
export function allocDetails(alloc) {
  const [cause] = Object.values(alloc.TaskStates ?? {})
    .filter((state) => state.Failed)
    .map(failureEvent)
    .filter(Boolean)
    .sort((a, b) => moment(a.Time) - moment(b.Time));
  if (alloc.DesiredStatus !== 'run' && !ended(alloc)) return 'stopping';
  if (alloc.DesiredStatus !== 'run' && !cause) return alloc.DesiredDescription;
  const { Canary, Healthy } = alloc.DeploymentStatus ?? {};
  return [
    cause && failureText(cause),
    Canary && 'canary',
    !cause && (alloc.checksFailing ? 'checks failing' : Healthy === false && 'unhealthy'),
    alloc.NextAllocation && 'rescheduled',
  ]
    .filter(Boolean)
    .join(', ');
}

// Sets `checksFailing` on the running allocations that have a critical service instance.
export function withChecks(allocs, instances) {
  const failing = new Set(instances?.filter(({ Status }) => Status === 'critical').map(({ AllocID }) => AllocID));
  return allocs.map((alloc) =>
    alloc.ClientStatus === 'running' && failing.has(alloc.ID) ? { ...alloc, checksFailing: true } : alloc,
  );
}
