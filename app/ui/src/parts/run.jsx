// SPDX-License-Identifier: Apache-2.0
// A batch job's outcome, and the status of each of its indexes.
import { put, v1 } from '../data/api.js';
import { ofJob, useQuery } from '../data/live.js';
import { duration, entries, moment } from '../data/model.js';
import { Action } from './action.jsx';
import { AllocLink, Card, Facts, Status } from './basics.jsx';
import { Table } from './table.jsx';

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

export function RunCard({ job }) {
  const path = v1`run/${job.ID}?namespace=${job.Namespace}`;
  const run = useQuery(path, ofJob(job.ID, job.Namespace, 'Job', 'Allocation', 'Evaluation')).data;
  if (!run) return null;
  const control = (name, done) => (
    <Action key={name} need="submit-job" namespace={job.Namespace} run={() => put(path, { Action: name.toLowerCase() })} done={done}>
      {name}
    </Action>
  );
  const tools = [
    run.Counts.waiting > 0 && job.Type === 'batch' && control('Hold', 'Held.'),
    run.Counts.held > 0 && control('Release', 'Released.'),
    run.Ended && run.Status !== 'succeeded' && control('Retry', 'Retrying.'),
  ];
  const indexes = run.Indexes ?? [];
  const usage = run.Usage ?? {};
  return (
    <Card title="Run" tools={tools}>
      <Facts
        of={{
          [run.Ended ? 'Outcome' : 'Progress']: <Status of={run.Status} />,
          'Exit code': exitCode(run),
          Number: run.Number,
          Submitter: run.Submitter,
          'Stopped by': run.StoppedBy,
          'Memory kills': usage.MemoryKills || null,
          'Peak memory': usage.CPUTime ? `${usage.PeakMemoryMB} of ${run.MemoryMB} MB` : null,
          'CPU time': usage.CPUTime ? duration(usage.CPUTime / 1e6) : null,
          Indexes: entries(run.Counts)
            .map(([status, count]) => `${count} ${status}`)
            .join(', '),
          Reason: run.Description,
        }}
      />
      {(indexes.length > 1 || indexes[0]?.Last > 0) && <Table label="Indexes" columns={COLUMNS} rows={indexes} order="Index" />}
      {usage.GPUs && <Table label="GPU use" columns={GPU_COLUMNS} rows={usage.GPUs} order="GPU" />}
    </Card>
  );
}
