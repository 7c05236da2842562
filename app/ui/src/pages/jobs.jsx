// SPDX-License-Identifier: Apache-2.0
// The jobs page: lists all jobs that the ACL token may read, with their health.
import { useState } from 'preact/hooks';
import { useCan } from '../data/access.js';
import { useJobs } from '../data/jobs.js';
import { count, groupBy, matcher, tone } from '../data/model.js';
import { to, useParam } from '../data/route.js';
import { healthCounts, healthFilters, jobHealth, keyOf } from '../data/summaries.js';
import { Ago, Counts, Head, Loaded, Search, Status } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

const Allocs = ({ job }) => job.Health && <Counts of={healthCounts(job.Health)} whole={job.Health.Desired} />;

function Runs({ runs, open, toggle }) {
  if (!runs.length) return <span class="dim">no runs</span>;
  const counts = [...groupBy(runs, jobHealth)].map(([health, some]) => [health, some.length]);
  return (
    <span class="runs">
      <button aria-expanded={open} onClick={toggle}>
        {count(runs.length, 'run')}
      </button>
      <Counts of={Object.fromEntries(counts)} />
    </span>
  );
}

const isParent = (job) => job.Periodic || job.ParameterizedJob;
const typeOf = (job) => (job.ParameterizedJob ? 'parameterized' : job.Periodic ? 'periodic' : job.Type);

// A row sorts by the job at the `top` of its tree, which keeps runs below their parent.
const column = (name, by, width, cell = ({ job }) => by(job)) => ({ name, width, cell, by: ({ top }) => by(top) });
const COLUMNS = [
  column(
    'Job',
    (job) => job.ID,
    '27%',
    ({ job, top, name }) => (
      <span class={job === top ? '' : 'run'} title={job.ID}>
        {name}
      </span>
    ),
  ),
  column('Health', jobHealth, '135px', ({ job }) => <Status of={jobHealth(job)} />),
  column(
    'Allocations',
    (job) => job.Health?.Running,
    null,
    (row) => (row.runs.length || isParent(row.job) ? <Runs {...row} /> : <Allocs job={row.job} />),
  ),
  column('Type', typeOf, '125px'),
  column('Namespace', (job) => job.Namespace, '110px'),
  column(
    'Submitted',
    (job) => job.SubmitTime,
    '105px',
    ({ job }) => <Ago time={job.SubmitTime} />,
  ),
];

// Lists the jobs that `matches` accepts, with runs folded under their parent. A parent unfolds by itself if only its
// runs match. With `under`, all jobs are runs of the job with that ID.
export function JobTable({ jobs, matches = () => true, under, ...more }) {
  const [unfolded, setUnfolded] = useState({});
  const listed = new Set(jobs.map((job) => keyOf(job)));
  const children = groupBy(jobs, (job) => (listed.has(keyOf(job, job.ParentID)) ? keyOf(job, job.ParentID) : ''));
  const rowsOf = (job, top, parentId, inherited) => {
    const key = keyOf(job);
    const runs = (children.get(key) ?? []).sort((a, b) => b.CreateIndex - a.CreateIndex);
    const matched = inherited || matches(job);
    const below = runs.flatMap((run) => rowsOf(run, top, job.ID, matched));
    if (!matched && !below.length) return [];
    const open = unfolded[key] ?? !matched;
    const toggle = () => setUnfolded({ ...unfolded, [key]: !open });
    const name = parentId && job.ID.startsWith(`${parentId}/`) ? job.ID.slice(parentId.length + 1) : job.ID;
    return [{ job, top, name, runs, open, toggle }, ...(open ? below : [])];
  };
  const rows = (children.get('') ?? []).flatMap((job) => rowsOf(job, job, under));
  return (
    <Table
      label="Jobs"
      columns={COLUMNS}
      rows={rows}
      href={({ job }) => to.job(job.ID, job.Namespace)}
      order="Job"
      {...more}
    />
  );
}

// The job list page. It updates through a blocking query, because the event stream reports neither job summaries nor
// garbage-collected jobs.
export function Jobs() {
  const query = useJobs('/v1/jobs?namespace=*');
  const [search, setSearch] = useParam('q');
  const [health, setHealth] = useParam('health');
  const fits = matcher(search);
  const found = (job) => fits(job.ID, job.Namespace, typeOf(job), jobHealth(job));
  const shown = (job) => (!health || jobHealth(job) === health) && found(job);
  return (
    <>
      <Head title="Jobs">
        <Search label="Filter jobs" value={search} onInput={setSearch} />
        {useCan()('submit-job|plan-job') && (
          <a class="button primary" href="/ui/run">
            Run a job
          </a>
        )}
      </Head>
      <Loaded query={query} what="jobs">
        {(jobs) => (
          <>
            <div class="row chips">
              {health && <button onClick={() => setHealth('')}>All</button>}
              {healthFilters(jobs, found).map(([name, label]) => (
                <button
                  key={name}
                  aria-pressed={name === health}
                  onClick={() => setHealth(name === health ? '' : name)}
                >
                  <span class={`status ${tone(name)}`}>{label}</span>
                </button>
              ))}
            </div>
            <JobTable jobs={jobs} matches={shown} tall empty={jobs.length ? 'No job matches.' : 'No jobs yet.'} />
          </>
        )}
      </Loaded>
    </>
  );
}
