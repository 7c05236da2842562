// SPDX-License-Identifier: Apache-2.0
// The evaluations page, with the reasons for blocked and pending evaluations.
import { v1 } from '../data/api.js';
import { topics, useQuery } from '../data/live.js';
import { entries, matcher, moment, short } from '../data/model.js';
import { to, useParam } from '../data/route.js';
import { Ago, Card, Choice, Facts, Head, JobLink, Loaded, Search, Status } from '../parts/basics.jsx';
import { Failures } from '../parts/failures.jsx';
import { Table } from '../parts/table.jsx';

const LISTED_MAX = 2000;
const WAITING = 'Status == "blocked" or Status == "pending"';

function why(evaluation) {
  const { Status: status, QueuePlace, QueueLength, QuotaLimitReached, FailedTGAllocs, WaitUntil } = evaluation;
  const lacks = entries(FailedTGAllocs)
    .flatMap(([, metrics]) => metrics.Shortages ?? [])
    .map((each) => each.What);
  const what = lacks.length ? `: ${[...new Set(lacks)].join(', ')}` : '';
  if (QueuePlace) return `Position ${QueuePlace} of ${QueueLength} in the queue${what}`;
  if (status === 'blocked')
    return QuotaLimitReached ? `Blocked by quota ${QuotaLimitReached}` : `Waiting for capacity${what}`;
  if (status === 'pending' && moment(WaitUntil)) return `Delayed until ${new Date(WaitUntil).toLocaleString()}`;
  if (status === 'pending') return 'Waiting for a scheduler';
  return FailedTGAllocs ? `Placement failures${what}` : (evaluation.StatusDescription ?? '');
}

// Sorts blocked and pending evaluations first, then the newest.
const urgency = (each) => each.CreateIndex + (['blocked', 'pending'].includes(each.Status) ? 2 ** 50 : 0);

const COLUMNS = [
  {
    name: 'Evaluation',
    by: (each) => each.ID,
    cell: (each) => <span class="mono">{short(each.ID)}</span>,
    width: '120px',
  },
  { name: 'Job', by: (each) => each.JobID, width: 'content' },
  { name: 'Status', by: urgency, cell: (each) => <Status of={each.Status} />, width: '120px' },
  { name: 'Triggered by', by: (each) => each.TriggeredBy, width: 'content' },
  { name: 'Outcome', by: why, width: 'content' },
  { name: 'Created', by: (each) => each.CreateIndex, cell: (each) => <Ago time={each.CreateTime} />, width: '120px' },
];

export const EvalTable = ({ evals, empty }) => (
  <Table
    label="Evaluations"
    columns={COLUMNS}
    rows={evals}
    href={(each) => to.eval(each.ID)}
    order="-Status"
    tall
    empty={empty}
  />
);

const useEval = (id) => useQuery(id && v1`evaluation/${id}`, (event) => event.Key === id);
const evalLink = (id) =>
  id && (
    <a class="mono" href={to.eval(id)}>
      {short(id)}
    </a>
  );

// Shows an evaluation's details. If a blocked evaluation has no placement failures of its own, shows those of the
// evaluation that created it.
function Explained({ of, onClose }) {
  const before = useEval(of.Status === 'blocked' && !of.FailedTGAllocs && of.PreviousEval).data;
  const failures = of.FailedTGAllocs ?? before?.FailedTGAllocs;
  return (
    <Card
      title={`Evaluation ${short(of.ID)}`}
      kind={failures ? 'warn' : ''}
      tools={
        <>
          <Status of={of.Status} />
          <button onClick={onClose}>Close</button>
        </>
      }
    >
      <p>{why(of)}</p>
      <Facts
        of={{
          Job: <JobLink of={of} />,
          'Triggered by': of.TriggeredBy,
          Priority: of.Priority,
          Created: <Ago time={of.CreateTime} />,
          Previous: evalLink(of.PreviousEval),
          Next: evalLink(of.BlockedEval ?? of.NextEval),
        }}
      />
      <Failures of={failures} />
    </Card>
  );
}

export function Evaluations() {
  const [search, setSearch] = useParam('q');
  const [which, setWhich] = useParam('show', 'all');
  const [current, setCurrent] = useParam('currentEval');
  const filter = which === 'all' ? '' : WAITING;
  const query = useQuery(
    v1`evaluations?namespace=*&reverse=true&per_page=${LISTED_MAX}&filter=${filter}`,
    topics('Evaluation'),
  );
  const one = useEval(current);
  const fits = matcher(search);
  return (
    <>
      <Head title="Evaluations">
        <Choice label="Status" of={['all', 'waiting']} value={which} onPick={setWhich} />
        <Search label="Filter evaluations" value={search} onInput={setSearch} />
      </Head>
      {current && (
        <Loaded query={one} what="this evaluation">
          {(of) => <Explained of={of} onClose={() => setCurrent('')} />}
        </Loaded>
      )}
      <Loaded query={query} what="evaluations">
        {(list) => (
          <>
            <EvalTable
              evals={list.filter((each) => fits(each.ID, each.JobID, each.Status, each.TriggeredBy))}
              empty={filter && !search ? 'No blocked or pending evaluations.' : null}
            />
            {list.length === LISTED_MAX && (
              <p class="dim">Showing the newest {LISTED_MAX}. A job's page lists all of its evaluations.</p>
            )}
          </>
        )}
      </Loaded>
    </>
  );
}
