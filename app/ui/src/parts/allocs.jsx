// SPDX-License-Identifier: Apache-2.0
// The allocation table shared by all pages that list allocations.
import { useMemo } from 'preact/hooks';
import { matcher, short } from '../data/model.js';
import { to } from '../data/route.js';
import { allocDetails } from '../data/summaries.js';
import { Ago, Status } from './basics.jsx';
import { Table } from './table.jsx';

const COLUMNS = [
  { name: 'Allocation', by: (alloc) => alloc.Name, width: 'content' },
  {
    name: 'ID',
    by: (alloc) => alloc.ID,
    cell: (alloc) => <span class="mono dim">{short(alloc.ID)}</span>,
    width: '90px',
  },
  {
    name: 'Status',
    by: (alloc) => alloc.ClientStatus,
    cell: (alloc) => <Status of={alloc.ClientStatus} />,
    width: '110px',
  },
  { name: 'Node', by: (alloc) => alloc.NodeName, width: 'content' },
  { name: 'Version', by: (alloc) => alloc.JobVersion, width: '90px' },
  { name: 'Details', by: allocDetails, width: 'content' },
  {
    name: 'Created',
    by: (alloc) => alloc.CreateTime,
    cell: (alloc) => <Ago time={alloc.CreateTime} />,
    width: '110px',
  },
];

export function AllocTable({ allocs, search = '', without = [], tall }) {
  const rows = useMemo(() => {
    const fits = matcher(search);
    return allocs.filter((alloc) => fits(alloc.Name, alloc.ID, alloc.ClientStatus, alloc.NodeName, alloc.Namespace));
  }, [allocs, search]);
  return (
    <Table
      label="Allocations"
      columns={COLUMNS.filter(({ name }) => !without.includes(name))}
      rows={rows}
      tall={tall}
      href={(alloc) => to.alloc(alloc.ID)}
      order="-Created"
      empty={search ? 'No allocation matches.' : null}
    />
  );
}
