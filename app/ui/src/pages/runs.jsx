// SPDX-License-Identifier: Apache-2.0
// The list of runs, with the queue, and the page of a run whose job has been garbage-collected.
import { v1 } from '../data/api.js';
import { never, useQuery } from '../data/live.js';
import { longDuration, matcher, moment, number } from '../data/model.js';
import { usePolled } from '../data/polling.js';
import { to, useParam } from '../data/route.js';
import { Ago, Card, Choice, Head, Loaded, Search, Status } from '../parts/basics.jsx';
import { QueueTable } from '../parts/queue.jsx';
import { GpuMeans, RunOutcome, countsText } from '../parts/run.jsx';
import { Table } from '../parts/table.jsx';

const RUNS_LISTED = 500;
const SCOPES = ['Mine', 'All'];

const elapsed = ({ StartTime, FinishTime }) => (StartTime ? (moment(FinishTime) || Date.now()) - moment(StartTime) : -1);
const keyOf = (run) => `${run.JobID}@${run.Namespace}`;

const COLUMNS = [
  { name: 'Run', by: (run) => run.JobID, width: '27%' },
  { name: 'Status', by: (run) => run.Status, cell: (run) => <Status of={run.Status} />, width: '125px' },
  { name: 'Indexes', cell: countsText },
  { name: 'GPUs', by: (run) => run.GPUs, cell: (run) => (run.GPUs ? number(run.GPUs) : '–'), width: '70px' },
  { name: 'Run time', by: elapsed, cell: (run) => (run.StartTime ? longDuration(elapsed(run)) : '–'), width: '110px' },
  { name: 'Submitter', by: (run) => run.Submitter, width: '120px' },
  { name: 'Namespace', by: (run) => run.Namespace, width: '110px' },
  { name: 'Submitted', by: (run) => moment(run.SubmitTime), cell: (run) => <Ago time={run.SubmitTime} />, width: '105px' },
];

const columnsWithout = (...names) => COLUMNS.filter(({ name }) => !names.includes(name));
const OWN_COLUMNS = columnsWithout('Submitter');
const TEAM_COLUMNS = columnsWithout('Namespace', 'Indexes');

// Shows who holds a team's GPUs, and who waits for some.
export function GpuRuns({ namespace }) {
  const query = usePolled(v1`runs?namespace=${namespace}&unfinished=true&per_page=${RUNS_LISTED}`);
  const runs = (query.data ?? []).filter((run) => run.GPUs > 0 && !run.Ended);
  return (
    runs.length > 0 && (
      <Card title="Runs with GPUs" kind="flush">
        <Table label="Runs with GPUs" columns={TEAM_COLUMNS} rows={runs} href={(run) => to.job(run.JobID, run.Namespace)} order="Status" />
      </Card>
    )
  );
}

export function Runs() {
  const [scope, setScope] = useParam('of', SCOPES[0]);
  const [search, setSearch] = useParam('q');
  const mine = scope === SCOPES[0];
  const latest = usePolled(v1`runs?namespace=*&mine=${mine}&per_page=${RUNS_LISTED}`);
  const isCut = latest.data?.length >= RUNS_LISTED;
  // A long run can be older than all of the latest ones.
  const unfinished = usePolled(isCut ? v1`runs?namespace=*&mine=${mine}&unfinished=true&per_page=${RUNS_LISTED}` : null);
  const listed = new Set(latest.data?.map(keyOf));
  const runs = [...(latest.data ?? []), ...(unfinished.data ?? []).filter((run) => !listed.has(keyOf(run)))];
  const waiting = new Set(runs.filter((run) => run.Counts.waiting || run.Counts.held).map(keyOf));
  const queue = usePolled(waiting.size ? '/v1/queue?namespace=*' : null);
  const queued = (queue.data?.Jobs ?? []).filter((job) => waiting.has(keyOf(job)));
  const fits = matcher(search);
  const found = (run) => fits(run.JobID, run.Name ?? '', `${run.Number ?? ''}`, run.Submitter, run.Status, run.Namespace);
  return (
    <>
      <Head title="Runs">
        <Choice label="Whose runs" of={SCOPES} value={scope} onPick={setScope} />
        <Search label="Filter runs" value={search} onInput={setSearch} />
      </Head>
      {queued.length > 0 && (
        <Card title="In the queue" kind="flush wide" tools={<a href="/ui/gpus">Whole queue</a>}>
          <QueueTable jobs={queued} />
        </Card>
      )}
      <Loaded query={latest} what="runs">
        {() => (
          <Table
            label="Runs"
            columns={mine ? OWN_COLUMNS : COLUMNS}
            rows={runs.filter(found)}
            href={(run) => (run.Archived ? to.record : to.job)(run.JobID, run.Namespace)}
            order="-Submitted"
            tall
            empty={runs.length ? 'No run matches.' : 'No runs yet. To start one: drover submit -- COMMAND'}
          />
        )}
      </Loaded>
      {isCut && <p class="dim">These are the latest {RUNS_LISTED}, and unfinished ones. <code>drover runs -n</code> lists more.</p>}
    </>
  );
}

export function RunRecord({ id, namespace }) {
  const query = useQuery(v1`run/${id}?namespace=${namespace}`, never);
  const above = (
    <>
      <a href="/ui/runs">Runs</a> / {namespace}
    </>
  );
  return (
    <>
      <Head title={id} above={above} status={query.data?.Status} />
      <Loaded query={query} what="this run">
        {(run) => (
          <Card title="Run" tools={!run.Archived && <a href={to.job(run.JobID, namespace)}>Job</a>}>
            <RunOutcome run={run} />
            {run.Archived && <p class="dim">The job and its logs have been garbage-collected.</p>}
          </Card>
        )}
      </Loaded>
      {query.data && <GpuMeans run={query.data} />}
    </>
  );
}
