// SPDX-License-Identifier: Apache-2.0
// The allocation list and detail pages: tasks, resource usage, logs, files and terminal.
import { useMemo } from 'preact/hooks';
import { canExec, useCan } from '../data/access.js';
import { put, v1 } from '../data/api.js';
import { ofJob, useAllocs, useQuery } from '../data/live.js';
import {
  count,
  devicesOf,
  ended,
  entries,
  hostPort,
  megabytes,
  megahertz,
  shareText,
  short,
  takes,
} from '../data/model.js';
import { to, useParam } from '../data/route.js';
import { Action } from '../parts/action.jsx';
import { AllocVolumes } from '../parts/alloc_volumes.jsx';
import { AllocTable } from '../parts/allocs.jsx';
import {
  Ago,
  AllocLink,
  Card,
  Choice,
  Empty,
  Facts,
  Head,
  JobLink,
  Loaded,
  NodeLink,
  Search,
  Status,
  Tabs,
  Tags,
  lazy,
} from '../parts/basics.jsx';
import { AllocDiagnosis } from '../parts/diagnosis.jsx';
import { Files } from '../parts/files.jsx';
import { Logs } from '../parts/logs.jsx';
import { Table } from '../parts/table.jsx';
import { TaskActions } from '../parts/task_actions.jsx';
import { Events } from '../parts/timeline.jsx';
import { ServiceChecks } from './services.jsx';

const Graphs = lazy(() => import('../parts/graphs.jsx'));
const Terminal = lazy(() => import('../parts/terminal.jsx'));

export const ALLOC_TABS = ['logs', 'files', 'terminal'];

export function Allocations() {
  const query = useAllocs('/v1/allocations?namespace=*&task_states=false');
  const [search, setSearch] = useParam('q');
  return (
    <>
      <Head title="Allocations">
        {query.data && <span class="dim">{count(query.data.length, 'allocation')}</span>}
        <Search label="Filter allocations" value={search} onInput={setSearch} />
      </Head>
      <Loaded query={query} what="allocations">
        {(list) => <AllocTable allocs={list} search={search} without={['Version']} tall />}
      </Loaded>
    </>
  );
}

const restart = (alloc, task = '') => put(v1`client/allocation/${alloc.ID}/restart`, { TaskName: task });

function tasksOf(alloc) {
  const group = alloc.Job?.TaskGroups.find(({ Name }) => Name === alloc.TaskGroup);
  return (group?.Tasks ?? []).map((task) => ({
    ...task,
    state: alloc.TaskStates?.[task.Name] ?? { State: 'pending' },
    given: alloc.AllocatedResources?.Tasks?.[task.Name],
  }));
}

function Tasks({ alloc }) {
  const readsLogs = useCan()('read-logs|read-fs', alloc.Namespace);
  const columns = [
    {
      name: 'Task',
      by: (task) => task.Name,
      cell: (task) =>
        !readsLogs ? (
          task.Name
        ) : (
          <a href={`${to.alloc(alloc.ID)}/logs?task=${encodeURIComponent(task.Name)}`}>{task.Name}</a>
        ),
    },
    { name: 'State', cell: ({ state }) => <Status of={state.Failed ? 'failed' : state.State} /> },
    {
      name: 'Driver',
      cell: (task) => (
        <>
          {task.Driver} <Tags of={task.Lifecycle && [task.Lifecycle.Hook]} />
        </>
      ),
    },
    {
      name: 'Reserved',
      width: '22%',
      cell: ({ given }) => given && `${megahertz(given.Cpu.CpuShares)}, ${megabytes(given.Memory.MemoryMB)}`,
    },
    { name: 'Restarts', cell: ({ state }) => state.Restarts ?? 0 },
    { name: 'Started', cell: ({ state }) => <Ago time={state.StartedAt} /> },
    {
      name: '',
      width: '100px',
      cell: ({ Name, state }) =>
        state.State === 'running' && (
          <Action
            need="alloc-lifecycle"
            namespace={alloc.Namespace}
            ask={`Restart task ${Name}?`}
            run={() => restart(alloc, Name)}
            done="Restarted."
          >
            Restart
          </Action>
        ),
    },
  ];
  return (
    <Card title="Tasks" kind="flush">
      <Table label="Tasks" columns={columns} rows={tasksOf(alloc)} />
    </Card>
  );
}

function Overview({ alloc }) {
  const allocs = useMemo(() => [alloc], [alloc]);
  const services = useQuery(
    v1`allocation/${alloc.ID}/services?namespace=${alloc.Namespace}`,
    ofJob(alloc.JobID, alloc.Namespace, 'Service'),
  ).data;
  const ports = alloc.AllocatedResources?.Shared?.Ports?.map(
    (port) => `${port.Label} ${hostPort(port.HostIP, port.Value)}`,
  );
  const devices = devicesOf(alloc).map((held) => (held.share < 1 ? `${shareText(held)} of ${held.id}` : held.id));
  const cores = entries(alloc.AllocatedResources?.Tasks).flatMap(([, task]) => task.Cpu.ReservedCores ?? []);
  return (
    <>
      <Facts
        of={{
          ID: <span class="mono">{short(alloc.ID)}</span>,
          Node: <NodeLink of={alloc} />,
          Version: alloc.Job?.Version,
          Created: <Ago time={alloc.CreateTime} />,
          Ports: ports?.join(', '),
          Cores: cores.join(', '),
          Devices: devices.join(', '),
          Gang: alloc.Gang && `rank ${alloc.Gang.Rank ?? 0} of ${alloc.Gang.Size}`,
          Replaces: alloc.PreviousAllocation && <AllocLink id={alloc.PreviousAllocation} />,
          'Replaced by': alloc.NextAllocation && <AllocLink id={alloc.NextAllocation} />,
          'Stop reason': alloc.DesiredDescription,
        }}
      />
      <AllocDiagnosis alloc={alloc} />
      {alloc.ClientStatus === 'running' && (
        <Graphs id={alloc.ID} given={takes(alloc)} diskSize={alloc.AllocatedResources?.Shared?.DiskMB ?? 0} />
      )}
      <Tasks alloc={alloc} />
      <AllocVolumes alloc={alloc} />
      <ServiceChecks instances={services} namespace={alloc.Namespace} />
      {alloc.Job && <TaskActions job={alloc.Job} allocs={allocs} />}
      <Events allocs={allocs} />
    </>
  );
}

function OfTask({ alloc, tab }) {
  const tasks = tasksOf(alloc);
  const [name, pick] = useParam(
    'task',
    (tasks.find((task) => tab === 'logs' && task.state.Failed) ?? tasks.find((task) => !task.Lifecycle) ?? tasks[0])
      ?.Name,
  );
  const state = tasks.find((task) => task.Name === name)?.state;
  const chooser = <Choice label="Task" of={tasks.map((task) => task.Name)} value={name} onPick={pick} />;
  if (!state)
    return (
      <>
        {chooser}
        <Empty>There is no such task.</Empty>
      </>
    );
  const Part = tab === 'logs' ? Logs : Terminal;
  return (
    <Part key={`${tab} ${name}`} id={alloc.ID} task={name} state={state}>
      {chooser}
    </Part>
  );
}

export function Allocation({ id, tab }) {
  const query = useQuery(v1`allocation/${id}`, (event) => event.Key === id);
  const alloc = query.data;
  const Part = { '': Overview, files: Files }[tab] ?? OfTask;
  const can = useCan();
  const allowed = alloc && {
    logs: can('read-logs|read-fs', alloc.Namespace),
    files: can('read-fs', alloc.Namespace),
    terminal: tasksOf(alloc).some((task) => canExec(can, alloc.Namespace, task)),
  };
  return (
    <>
      <Head
        title={alloc?.Name ?? short(id)}
        status={alloc?.ClientStatus}
        above={
          <>
            <a href="/ui/jobs">Jobs</a> / {alloc && <JobLink of={alloc} />}
          </>
        }
      >
        {alloc && !ended(alloc) && (
          <>
            <Action
              need="alloc-lifecycle"
              namespace={alloc.Namespace}
              ask="Restart all running tasks?"
              run={() => restart(alloc)}
              done="Restarted."
            >
              Restart
            </Action>
            <Action
              kind="danger"
              need="alloc-lifecycle"
              namespace={alloc.Namespace}
              ask="Stop this allocation? The scheduler will replace it."
              done="Stopping."
              run={() => put(v1`allocation/${id}/stop?namespace=${alloc.Namespace}`)}
            >
              Stop
            </Action>
          </>
        )}
      </Head>
      <Tabs base={to.alloc(id)} names={ALLOC_TABS.filter((name) => allowed?.[name])} current={tab} />
      <Loaded query={query} what="this allocation">
        {() => <Part alloc={alloc} tab={tab} />}
      </Loaded>
    </>
  );
}
