// SPDX-License-Identifier: Apache-2.0
// A run: its command, time, outcome, indexes, GPU use and output.
import { useState } from 'preact/hooks';
import { useCan } from '../data/access.js';
import { put, v1 } from '../data/api.js';
import { ofJob, useQuery } from '../data/live.js';
import { duration, entries, isActive, longDuration, moment } from '../data/model.js';
import { commandOf, timeLeft } from '../data/summaries.js';
import { Action } from './action.jsx';
import { AllocLink, Card, Facts, Status, clock, lazy } from './basics.jsx';
import { LogTail } from './diagnosis.jsx';
import { Table } from './table.jsx';

const GpuGraph = lazy(() => import('./gpu_graph.jsx'));

const runTime = ({ StartTime, FinishTime }) => (FinishTime ? moment(FinishTime) - moment(StartTime) : -1);

// The code 0 says nothing about a failure, such as that of a driver.
const exitCode = ({ Status, ExitCode }) => (Status === 'failed' && !ExitCode ? null : ExitCode);

const COLUMNS = [
  {
    name: 'Index',
    by: (row) => row.First,
    cell: ({ First, Last }) => (First === Last ? First : `${First}–${Last}`),
    width: '110px',
  },
  { name: 'Group', by: (row) => row.Group },
  { name: 'Status', by: (row) => row.Status, cell: (row) => <Status of={row.Status} /> },
  { name: 'Exit code', by: (row) => exitCode(row) ?? -1, cell: (row) => exitCode(row) ?? '–' },
  { name: 'Attempts', by: (row) => row.Attempts },
  { name: 'Run time', by: runTime, cell: (row) => (row.FinishTime ? duration(runTime(row)) : '–') },
  { name: 'Allocation', cell: (row) => row.AllocID && <AllocLink id={row.AllocID} /> },
];

const GPU_COLUMNS = [
  { name: 'GPU', by: (row) => row.ID },
  { name: 'Mean utilization', by: (row) => row.MeanUtilization, cell: (row) => (row.Samples ? `${Math.round(row.MeanUtilization)}%` : '–') },
  { name: 'Peak memory', by: (row) => row.PeakMemoryMB, cell: (row) => `${row.PeakMemoryMB} MiB` },
];

export const countsText = (run) =>
  entries(run.Counts)
    .map(([status, count]) => `${count} ${status}`)
    .join(', ');

export function RunOutcome({ run, facts, status = run.Status }) {
  clock.use();
  const indexes = run.Indexes ?? [];
  const usage = run.Usage ?? {};
  const left = timeLeft(run, Date.now());
  const limit = run.TimeLimit > 0 && longDuration(run.TimeLimit / 1e6);
  return (
    <>
      <Facts
        of={{
          [run.Ended ? 'Outcome' : 'Progress']: <Status of={status} />,
          'Exit code': exitCode(run),
          'Run time': run.StartTime && longDuration(Math.max(0, (moment(run.FinishTime) || Date.now()) - moment(run.StartTime))),
          'Time left': left !== null && `${longDuration(left)} of ${limit}`,
          'Time limit': left === null && limit,
          Number: run.Number,
          Submitter: run.Submitter,
          'Stopped by': run.StoppedBy,
          'Memory kills': usage.MemoryKills || null,
          'Peak memory': usage.CPUTime ? `${usage.PeakMemoryMB} of ${run.MemoryMB} MB` : null,
          'CPU time': usage.CPUTime ? duration(usage.CPUTime / 1e6) : null,
          Indexes: countsText(run),
          ...facts,
          Reason: run.Description,
        }}
      />
      {(indexes.length > 1 || indexes[0]?.Last > 0) && <Table label="Indexes" columns={COLUMNS} rows={indexes} order="Index" />}
    </>
  );
}

export const GpuMeans = ({ run }) =>
  run.Usage?.GPUs && (
    <Card title="GPU use since the start" kind="flush">
      <Table label="GPU use" columns={GPU_COLUMNS} rows={run.Usage.GPUs} order="GPU" />
    </Card>
  );

const mainTask = (group) => group.Tasks.find((task) => !task.Lifecycle) ?? group.Tasks[0];

// Shows both logs of one index. `explained` is the allocation whose stderr the page shows already.
function RunOutput({ job, run, allocs, explained }) {
  const [picked, pick] = useState();
  const now = clock.use();
  const byId = new Map(allocs.map((alloc) => [alloc.ID, alloc]));
  const taskOf = (index) => mainTask(job.TaskGroups.find(({ Name }) => Name === index.Group) ?? job.TaskGroups[0]);
  const stateOf = (index) => byId.get(index.AllocID)?.TaskStates?.[taskOf(index).Name];
  const started = (run.Indexes ?? []).filter((index) => moment(stateOf(index)?.StartedAt) > 0);
  const index =
    started.find(({ AllocID }) => AllocID === picked) ??
    started.find(({ Status }) => Status === 'running') ??
    started.find(({ Status }) => Status === 'failed') ??
    started[0];
  if (!index) return null;
  const types = started.length === 1 && index.AllocID === explained ? ['stdout'] : ['stdout', 'stderr'];
  const task = taskOf(index);
  const file = task.Init?.Output || task.LogConfig?.Output;
  const chooser = started.length > 1 && (
    <select aria-label="Index" value={index.AllocID} onChange={(event) => pick(event.target.value)}>
      {started.map(({ AllocID, Group, First }) => (
        <option key={AllocID} value={AllocID}>
          {job.TaskGroups.length > 1 ? Group : 'Index'} {First}
        </option>
      ))}
    </select>
  );
  return (
    <Card title="Output" tools={chooser}>
      {file && (
        <p>
          Written to <code>{file}</code>
        </p>
      )}
      <div class="evidence">
        {types.map((type) => (
          <LogTail
            key={`${index.AllocID} ${type}`}
            alloc={byId.get(index.AllocID)}
            task={task.Name}
            types={[type]}
            time={index.Status === 'running' && now}
          />
        ))}
      </div>
    </Card>
  );
}

// `children` are the notices that explain the run's status.
export function RunCards({ job, allocs, explained, children }) {
  const path = v1`run/${job.ID}?namespace=${job.Namespace}`;
  const run = useQuery(path, ofJob(job.ID, job.Namespace, 'Job', 'Allocation', 'Evaluation')).data;
  const readsLogs = useCan()('read-logs|read-fs', job.Namespace);
  const control = (name, done) => (
    <Action key={name} need="submit-job" namespace={job.Namespace} run={() => put(path, { Action: name.toLowerCase() })} done={done}>
      {name}
    </Action>
  );
  const tools = run && [
    run.Counts.waiting > 0 && job.Type === 'batch' && control('Hold', 'Held.'),
    run.Counts.held > 0 && control('Release', 'Released.'),
    run.Ended && run.Status !== 'succeeded' && control('Retry', 'Retrying.'),
  ];
  const task = mainTask(job.TaskGroups[0]);
  const command = commandOf(task);
  const live = allocs.filter((alloc) => isActive(alloc) && !alloc.NextAllocation);
  const isUnreachable = run?.Status === 'running' && live.length > 0 && live.every((alloc) => alloc.ClientStatus === 'unknown');
  const devices = task.Resources?.Devices?.map(({ Name, Count }) => `${Count ?? 1} × ${Name}`).join(', ');
  return (
    <>
      {run && (
        <Card title="Run" tools={tools}>
          {command && (
            <pre class="tail command" tabIndex={0} aria-label="Command">
              {command}
            </pre>
          )}
          <RunOutcome
            run={run}
            status={isUnreachable ? 'unreachable' : run.Status}
            facts={{ Devices: devices || null, Image: task.Config?.image, Directory: task.Config?.work_dir }}
          />
        </Card>
      )}
      {children}
      {run?.GPUs > 0 && run.Counts.running > 0 && !isUnreachable && <GpuGraph job={job} />}
      {run && readsLogs && <RunOutput job={job} run={run} allocs={allocs} explained={explained} />}
      {run && <GpuMeans run={run} />}
    </>
  );
}
