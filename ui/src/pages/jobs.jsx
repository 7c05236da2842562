// SPDX-License-Identifier: Apache-2.0
// The jobs page: lists all jobs that the ACL token may read, with their health.
import { jobHealth, useJobs } from '../data/jobs.js';
import { groupBy, matcher, tone } from '../data/model.js';
import { to, useParam } from '../data/route.js';
import { Ago, Counts, Head, Loaded, Search, Status } from '../parts/basics.jsx';
import { Table } from '../parts/table.jsx';

function Allocs({ job }) {
  const { Running, Pending, Dead } = job.JobSummary?.Children ?? {};
  if (job.Periodic || job.ParameterizedJob) return <Counts of={{ running: Running, pending: Pending, ended: Dead }} />;
  if (!job.Health) return null;
  const counts = ['Running', 'Starting', 'Queued', 'Unknown', 'Failed', 'Complete'].map((name) => [
    name.toLowerCase(),
    job.Health[name],
  ]);
  return <Counts of={Object.fromEntries(counts)} whole={job.Health.Desired} />;
}

const COLUMNS = [
  { name: 'Job', by: (job) => job.ID, width: '24%' },
  { name: 'Health', by: jobHealth, cell: (job) => <Status of={jobHealth(job)} /> },
  { name: 'Allocations', by: (job) => job.Health?.Running, cell: (job) => <Allocs job={job} />, width: '30%' },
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

// The job list page. It updates through a blocking query, because the event stream reports neither job summaries nor
// garbage-collected jobs.
export function Jobs() {
  const query = useJobs('/v1/jobs?namespace=*');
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
