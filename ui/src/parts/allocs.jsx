// SPDX-License-Identifier: Apache-2.0
// The allocation table shared by all pages that list allocations.
import { useMemo } from 'preact/hooks';
import { ended, matcher, short } from '../data/model.js';
import { to } from '../data/route.js';
import { Ago, Status } from './basics.jsx';
import { Table } from './table.jsx';

function note(alloc) {
  if (alloc.DesiredStatus !== 'run') return ended(alloc) ? alloc.DesiredDescription : 'stopping';
  const { Canary, Healthy } = alloc.DeploymentStatus ?? {};
  const failed = Object.values(alloc.TaskStates ?? {}).find((state) => state.Failed);
  const exit = failed?.Events?.findLast((event) => event.Type === 'Terminated');
  return [exit && `exit code ${exit.ExitCode}`, Canary && 'canary', Healthy === false && 'unhealthy']
    .filter(Boolean)
    .join(', ');
}

const COLUMNS = [
  { name: 'Allocation', by: (alloc) => alloc.Name, width: '23%' },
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
  { name: 'Node', by: (alloc) => alloc.NodeName },
  { name: 'Version', by: (alloc) => alloc.JobVersion, width: '90px' },
  { name: 'Details', by: note, width: '20%' },
  { name: 'Created', by: (alloc) => alloc.CreateTime, cell: (alloc) => <Ago time={alloc.CreateTime} /> },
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
