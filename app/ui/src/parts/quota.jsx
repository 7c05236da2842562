// SPDX-License-Identifier: Apache-2.0
// A team's quota in the selected region: what it is guaranteed, uses and borrows, and its limits.
import { v1 } from '../data/api.js';
import { never, useQuery } from '../data/live.js';
import { megabytes, megahertz, number } from '../data/model.js';
import { usePolled } from '../data/polling.js';
import { quotaRows } from '../data/summaries.js';
import { Card, Loaded } from './basics.jsx';
import { Table } from './table.jsx';

const UNITS = { CPU: megahertz, Memory: megabytes };
const amount = (name, field) => ({
  name,
  by: (row) => row[field] ?? -1,
  cell: (row) => (row[field] == null ? '–' : (UNITS[row.resource] ?? number)(row[field])),
});
const COLUMNS = [
  { name: 'Resource', by: (row) => row.resource },
  amount('Reserved', 'used'),
  amount('Guaranteed', 'guaranteed'),
  amount('Borrowed', 'borrowed'),
  amount('Limit', 'limit'),
];

export function QuotaCard({ name }) {
  const quota = useQuery(v1`quota/${name}`, never);
  const usage = usePolled(v1`quota/usage/${name}`);
  const rows = quota.data && usage.data ? quotaRows(quota.data, usage.data) : undefined;
  const borrows = rows?.some((row) => row.borrowed > 0);
  return (
    <Card
      title={`Quota ${name}`}
      kind="flush"
      tools={borrows && <span class="dim">Other teams can reclaim what is borrowed.</span>}
    >
      <Loaded query={{ data: rows, error: quota.error ?? usage.error }} what="this quota">
        {() => <Table label="Quota" columns={COLUMNS} rows={rows} empty="No limit or guarantee in this region." />}
      </Loaded>
    </Card>
  );
}
