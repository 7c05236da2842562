// SPDX-License-Identifier: Apache-2.0
// All jobs that the token may see, each with its health.
import { useQuery } from '../data/live.js';
import { groupBy, jobCounts, jobHealth, matcher, tone } from '../data/model.js';
import { to, useParam } from '../data/route.js';
import { Ago, Counts, Head, Loaded, Search, Status } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

// Of a job that is meant to run on, those that have ended are history.
function Allocs({ job }) {
  const { failed, lost, complete, ...now } = jobCounts(job);
  const { Running, Pending, Dead } = job.JobSummary?.Children ?? {};
  if (job.Periodic || job.ParameterizedJob) return <Counts of={{ running: Running, pending: Pending, ended: Dead }} />;
  const history = job.Type.endsWith('batch') || jobHealth(job) === 'failed';
  return <Counts of={history ? { ...now, failed, lost, complete } : now} />;
}

const COLUMNS = [
  { name: 'Job', by: (job) => job.ID, width: '24%' },
  { name: 'Health', by: jobHealth, cell: (job) => <Status of={jobHealth(job)} /> },
  { name: 'Allocations', by: (job) => jobCounts(job).running, cell: (job) => <Allocs job={job} />, width: '30%' },
  { name: 'Type', by: (job) => job.Type },
  { name: 'Namespace', by: (job) => job.Namespace },
  { name: 'Submitted', by: (job) => job.SubmitTime, cell: (job) => <Ago time={job.SubmitTime} /> },
];

export const JobTable = ({ jobs, ...more }) => (
  <Table
    label="Jobs"
    columns={COLUMNS}
    rows={jobs}
    href={(job) => to.job(job.ID, job.Namespace)}
    order="Job"
    {...more}
  />
);

// By a blocking query: no event tells of a job's summary, or that an old job has been forgotten.
export function Jobs() {
  const query = useQuery('/v1/jobs?namespace=*');
  const [search, setSearch] = useParam('q');
  const [health, setHealth] = useParam('health');
  const fits = matcher(search);
  const shown = (job) =>
    (!health || jobHealth(job) === health) && fits(job.ID, job.Namespace, job.Type, jobHealth(job));
  return (
    <>
      <Head title="Jobs">
        <Search label="Search jobs" value={search} onInput={setSearch} />
        <a class="button primary" href="/ui/run">
          Run a job
        </a>
      </Head>
      <Loaded query={query} what="jobs">
        {(jobs) => (
          <>
            <div class="row chips">
              {health && <button onClick={() => setHealth('')}>All</button>}
              {[...groupBy(jobs, jobHealth)]
                .sort(([a], [b]) => a.localeCompare(b))
                .map(([name, some]) => (
                  <button
                    key={name}
                    aria-pressed={name === health}
                    onClick={() => setHealth(name === health ? '' : name)}
                  >
                    <span class={`status ${tone(name)}`}>
                      {some.length} {name}
                    </span>
                  </button>
                ))}
            </div>
            <JobTable jobs={jobs.filter(shown)} tall empty={jobs.length ? 'No job matches.' : 'No jobs yet.'} />
          </>
        )}
      </Loaded>
    </>
  );
}
