// SPDX-License-Identifier: Apache-2.0
// The job page: the cause of a failure, task groups, services and history.
import { useMemo, useState } from 'preact/hooks';
import { useCan } from '../data/access.js';
import { conflict, put, remove, v1 } from '../data/api.js';
import { jobJson, submissionOf, useJobs } from '../data/jobs.js';
import { ofJob, useAllocs, useLinked, useQuery } from '../data/live.js';
import { entries, groupBy, isActive, megabytes, megahertz, sum } from '../data/model.js';
import { go, to, useParam } from '../data/route.js';
import { jobHealth, withChecks } from '../data/summaries.js';
import { Action, Field } from '../parts/action.jsx';
import { AllocTable } from '../parts/allocs.jsx';
import { Ago, Card, Counts, Empty, Facts, Head, Loaded, Search, Tabs, Tags } from '../parts/basics.jsx';
import { Deployment, inProgress } from '../parts/deployment.jsx';
import { JobDiagnosis, JobWaits } from '../parts/diagnosis.jsx';
import { Diff } from '../parts/diff.jsx';
import { Failures } from '../parts/failures.jsx';
import { RestartButton } from '../parts/job_restart.jsx';
import { DispatchButton, JobLinks, NextLaunch } from '../parts/job_tools.jsx';
import { QueueCard } from '../parts/queue.jsx';
import { RunCards } from '../parts/run.jsx';
import { TaskActions } from '../parts/task_actions.jsx';
import { Timeline } from '../parts/timeline.jsx';
import { EvalTable } from './evaluations.jsx';
import { JobTable } from './jobs.jsx';
import { ServiceChecks } from './services.jsx';

export const JOB_TABS = ['timeline', 'versions', 'deployments', 'evaluations', 'definition'];

const pathOf = (job, part = '') => `${v1`job/${job.ID}`}${part}?namespace=${encodeURIComponent(job.Namespace)}`;
const usePart = (job, part, ...names) => useQuery(pathOf(job, part), ofJob(job.ID, job.Namespace, 'Job', ...names));
const hasRuns = (job) => Boolean(job.Periodic || (job.ParameterizedJob && !job.Dispatched));
const isRun = (job) => job.Type.endsWith('batch') && !hasRuns(job);
const hasEnded = (job) => isRun(job) && job.Status === 'dead';
const newest = (list) => (list ?? []).toSorted((a, b) => b.CreateIndex - a.CreateIndex);

// Allocation events lack the job version, so the list is refetched after each plan result.
function useJobAllocs(job) {
  const own = ofJob(job.ID, job.Namespace, 'Job', 'Allocation');
  return useAllocs(
    pathOf(job, '/allocations'),
    (alloc) => alloc.JobID === job.ID && alloc.Namespace === job.Namespace,
    (event) => own(event) && ['PlanResult', 'JobDeregistered'].includes(event.Type),
  );
}

function explainConflict(error) {
  if (!/enforcing (job modify index|version)/i.test(error.message)) throw error;
  throw conflict('This job');
}

function Group({ job, group, allocs, queued }) {
  const counted = job.Type.endsWith('batch') ? allocs : allocs.filter(isActive);
  const statusOf = (alloc) => (alloc.checksFailing ? 'unhealthy' : alloc.ClientStatus);
  const counts = Object.fromEntries([...groupBy(counted, statusOf)].map(([status, some]) => [status, some.length]));
  const scale = ({ count }) =>
    put(pathOf(job, '/scale'), {
      Count: Number(count),
      Target: { Group: group.Name },
      JobModifyIndex: job.JobModifyIndex,
    }).catch(explainConflict);
  const asked = (field) => sum(group.Tasks, (task) => task.Resources?.[field]);
  const devices = group.Tasks.flatMap((task) => task.Resources?.Devices ?? []);
  return (
    <div class="group">
      <div>
        <b>{group.Name}</b>
        <div class="dim">
          {!job.Type.startsWith('sys') && `${group.Count} × `}
          {asked('Cores') ? `${asked('Cores')} cores` : megahertz(asked('CPU'))}, {megabytes(asked('MemoryMB'))}
        </div>
        {devices.map(({ Name, Count, Memory }) => (
          <div class="dim">
            each with {Count ?? 1} × {Memory && `${Memory} of `}
            {Name}
          </div>
        ))}
      </div>
      <div>
        <Tags of={group.Tasks.map((task) => `${task.Name} · ${task.Driver}`)} />
      </div>
      {!hasRuns(job) && <Counts of={{ running: 0, ...counts, queued }} whole={job.Stop ? 0 : group.Count} />}
      {!job.Type.startsWith('sys') && !hasRuns(job) && !hasEnded(job) && (
        <Action
          need="submit-job|scale-job"
          namespace={job.Namespace}
          ask={`Scale group ${group.Name}`}
          run={scale}
          done="Scaled."
          fields={<Field label="Count" name="count" type="number" min="0" required defaultValue={group.Count} />}
        >
          Scale
        </Action>
      )}
    </div>
  );
}

function Runs({ job }) {
  const query = useJobs(v1`jobs?namespace=${job.Namespace}&prefix=${`${job.ID}/`}`);
  return (
    <Card title="Runs" kind="flush">
      <JobTable
        jobs={(query.data ?? []).filter((run) => run.ParentID)}
        under={job.ID}
        order="-Submitted"
        empty="No runs yet."
      />
    </Card>
  );
}

function Overview({ job, summary, health }) {
  const allocs = useJobAllocs(job);
  const deployment = usePart(job, '/deployment', 'Deployment').data;
  const evals = newest(usePart(job, '/evaluations', 'Evaluation').data);
  const [search, setSearch] = useParam('q');
  const queued = (name) => summary?.Summary?.[name]?.Queued ?? 0;
  const failed =
    !job.Stop && job.TaskGroups.some(({ Name }) => queued(Name)) && evals.find((each) => each.FailedTGAllocs);
  const services = useQuery(pathOf(job, '/services'), ofJob(job.ID, job.Namespace, 'Service')).data;
  const checked = useMemo(() => withChecks(allocs.data ?? [], services), [allocs.data, services]);
  const byGroup = groupBy(checked, (alloc) => alloc.TaskGroup);
  const Blocked = job.Type === 'batch' ? QueueCard : Card;
  const notices = (
    <>
      <JobWaits waits={health?.Waits} />
      {health?.Description && (health.AllocID || !failed) && <JobDiagnosis health={health} namespace={job.Namespace} />}
      {failed && (
        <Blocked job={job} title="Placement failures" kind="diagnosis warn" tools={<a href={to.eval(failed.ID)}>Evaluation</a>}>
          <Failures of={Object.fromEntries(entries(failed.FailedTGAllocs).filter(([name]) => queued(name)))} />
        </Blocked>
      )}
    </>
  );
  return (
    <>
      {isRun(job) && (
        <RunCards job={job} allocs={allocs.data ?? []} explained={health?.AllocID}>
          {notices}
        </RunCards>
      )}
      <Facts
        of={{
          Type: job.Type,
          Version: job.Version,
          Priority: job.Priority,
          Datacenters: job.Datacenters?.join(', '),
          'Node pool': job.NodePool,
          Schedule: job.Periodic?.Spec || job.Periodic?.Specs?.join(', '),
          'Next launch': job.Periodic && <NextLaunch job={job} />,
          'Depends on': summary?.Dependencies?.map((each) => (
            <div>
              <a href={to.job(each.JobID, job.Namespace)}>{each.JobID}</a>{' '}
              <span class="dim">
                ({each.After}: {each.Status})
              </span>
            </div>
          )),
          Parent: job.ParentID && <a href={to.job(job.ParentID, job.Namespace)}>{job.ParentID}</a>,
          Submitted: <Ago time={job.SubmitTime} />,
          Description: job.UI?.Description,
        }}
      />
      {!isRun(job) && notices}
      {deployment && (inProgress(deployment) || deployment.Status === 'failed') && <Deployment of={deployment} />}
      <Card title="Task groups">
        {job.TaskGroups.map((group) => (
          <Group job={job} group={group} allocs={byGroup.get(group.Name) ?? []} queued={queued(group.Name)} />
        ))}
      </Card>
      {hasRuns(job) ? (
        <Runs job={job} />
      ) : (
        <Card
          title="Allocations"
          kind="flush"
          tools={<Search label="Filter allocations" value={search} onInput={setSearch} />}
        >
          <Loaded query={allocs} what="allocations">
            {() => <AllocTable allocs={checked} search={search} />}
          </Loaded>
        </Card>
      )}
      <ServiceChecks instances={services} namespace={job.Namespace} />
      <TaskActions job={job} allocs={allocs.data ?? []} />
    </>
  );
}

function Versions({ job }) {
  const query = useQuery(`${pathOf(job, '/versions')}&diffs=true`, ofJob(job.ID, job.Namespace, 'Job', 'Deployment'));
  const revert = (to) =>
    put(pathOf(job, '/revert'), { JobID: job.ID, JobVersion: to, EnforcePriorVersion: job.Version }).catch(
      explainConflict,
    );
  return (
    <Loaded query={query} what="versions">
      {({ Versions: all, Diffs }) =>
        all.map(({ Version, Stable, SubmitTime, VersionTag }, at) => (
          <Card
            key={Version}
            title={`Version ${Version}`}
            tools={
              <>
                <Tags of={[!at && 'current', Stable && 'stable', VersionTag?.Name].filter(Boolean)} />
                <span class="dim">
                  <Ago time={SubmitTime} />
                </span>
                {at > 0 && (
                  <Action
                    need="submit-job|revert-job"
                    namespace={job.Namespace}
                    ask={`Revert to version ${Version}?`}
                    run={() => revert(Version)}
                    done="Reverted."
                  >
                    Revert
                  </Action>
                )}
              </>
            }
          >
            {Diffs?.[at] ? <Diff of={Diffs[at]} /> : <p class="dim">This is the oldest retained version.</p>}
          </Card>
        ))
      }
    </Loaded>
  );
}

function Definition({ job }) {
  const [query, setQuery] = useState({});
  const [asJson, setAsJson] = useState(false);
  useLinked(
    () =>
      submissionOf(job).then(
        (data) => setQuery({ data }),
        (error) => setQuery({ error }),
      ),
    [],
  );
  return (
    <Loaded query={query} what="the job file">
      {(file) => (
        <>
          {file?.Source && (
            <div class="row">
              <button aria-pressed={asJson} onClick={() => setAsJson(!asJson)}>
                Full definition as JSON
              </button>
            </div>
          )}
          <pre class="text" tabIndex={0}>
            {(!asJson && file?.Source) || jobJson(job)}
          </pre>
        </>
      )}
    </Loaded>
  );
}

const PARTS = {
  '': Overview,
  versions: Versions,
  timeline: ({ job }) => (
    <Loaded query={useJobAllocs(job)} what="allocations">
      {(list) => <Timeline allocs={list} />}
    </Loaded>
  ),
  deployments: ({ job }) => (
    <Loaded query={usePart(job, '/deployments', 'Deployment')} what="deployments">
      {(list) =>
        list?.length ? (
          newest(list).map((each) => <Deployment key={each.ID} of={each} />)
        ) : (
          <Empty>No deployments.</Empty>
        )
      }
    </Loaded>
  ),
  evaluations: ({ job }) => (
    <Loaded query={usePart(job, '/evaluations', 'Evaluation')} what="evaluations">
      {(list) => <EvalTable evals={list ?? []} />}
    </Loaded>
  ),
  definition: ({ job }) => <Definition key={job.JobModifyIndex} job={job} />,
};

function Buttons({ job, outcome }) {
  // Stopping a failed run dismisses its problem, and one that has succeeded has nothing to stop.
  const isOver = job.Stop || (hasEnded(job) && outcome === 'succeeded');
  const purge = () => remove(`${pathOf(job)}&purge=true`).then(() => go('/ui/jobs'));
  const start = async () =>
    put(pathOf(job), {
      Job: { ...job, Stop: false },
      Submission: await submissionOf(job),
      EnforceIndex: true,
      JobModifyIndex: job.JobModifyIndex,
    });
  return (
    <>
      <JobLinks job={job} />
      <DispatchButton job={job} />
      {useCan()('submit-job|plan-job', job.Namespace) && !job.ParentID && (
        <a class="button" href={to.edit(job.ID, job.Namespace)}>
          Edit
        </a>
      )}
      {job.Periodic && !job.Stop && (
        <Action
          need="submit-job|dispatch-job|force-periodic-job"
          namespace={job.Namespace}
          run={() => put(pathOf(job, '/periodic/force'))}
          done="Launched."
        >
          Run now
        </Action>
      )}
      {!job.Stop && !hasRuns(job) && job.Status === 'running' && <RestartButton job={job} />}
      {job.Stop && (
        <Action need="submit-job|register-job" namespace={job.Namespace} run={start} done="Started.">
          Start
        </Action>
      )}
      {isOver ? (
        <Action
          key="purge"
          kind="danger"
          need="submit-job|purge-job"
          namespace={job.Namespace}
          ask={`Purge ${job.ID} and all its versions?`}
          run={purge}
          done="Purged."
        >
          Purge
        </Action>
      ) : (
        <Action
          key="stop"
          kind="danger"
          need="submit-job|deregister-job"
          namespace={job.Namespace}
          ask={`Stop ${job.ID}?`}
          fields={
            isRun(job) &&
            !hasEnded(job) && <p>This cancels {job.Submitter ? <b>the run of {job.Submitter}</b> : 'the run'}, and ends its tasks.</p>
          }
          run={() => remove(pathOf(job))}
          done="Stopped."
        >
          Stop
        </Action>
      )}
    </>
  );
}

export function Job({ id, namespace, tab }) {
  const name = { ID: id, Namespace: namespace };
  const query = usePart(name, '');
  const summary = usePart(name, '/summary', 'Allocation', 'Evaluation').data;
  const job = query.data;
  const own = ofJob(id, namespace, 'Job', 'Allocation', 'Evaluation', 'Deployment', 'Service');
  // Get the job's health from the job list. One result is enough, since an exact ID sorts first among prefix matches.
  const listed = useJobs(
    v1`jobs?namespace=${namespace}&prefix=${id}&per_page=1`,
    (event) => own(event) || (event.Topic === 'Job' && event.Key.startsWith(`${id}/`)),
  ).data?.[0];
  const health = job && listed?.ID === id ? jobHealth(listed) : undefined;
  const Part = PARTS[tab];
  return (
    <>
      <Head
        title={id}
        above={
          <>
            {job && isRun(job) ? <a href="/ui/runs">Runs</a> : <a href="/ui/jobs">Jobs</a>} / {namespace}
          </>
        }
        status={health}
      >
        {job && <Buttons job={job} outcome={health && listed.Health?.Outcome} />}
      </Head>
      <Tabs base={to.job(id, namespace)} names={JOB_TABS} current={tab} />
      <Loaded query={query} what="this job">
        {() => <Part job={job} summary={summary} health={health && listed.Health} />}
      </Loaded>
    </>
  );
}
