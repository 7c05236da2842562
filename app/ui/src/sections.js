// SPDX-License-Identifier: Apache-2.0
// The route table, in menu order.
import { policies, roles } from './pages/acl.jsx';
import { ALLOC_TABS, Allocation, Allocations } from './pages/allocation.jsx';
import { Cluster } from './pages/cluster.jsx';
import { Evaluations } from './pages/evaluations.jsx';
import { Gpus } from './pages/gpus.jsx';
import { JOB_TABS, Job } from './pages/job.jsx';
import { Jobs } from './pages/jobs.jsx';
import { Monitor } from './pages/monitor.jsx';
import { namespaces } from './pages/namespaces.jsx';
import { Node, Nodes } from './pages/nodes.jsx';
import { Plugins } from './pages/plugins.jsx';
import { pools } from './pages/pools.jsx';
import { RunRecord, Runs } from './pages/runs.jsx';
import { Servers } from './pages/servers.jsx';
import { Service, Services } from './pages/services.jsx';
import { Submit } from './pages/submit.jsx';
import { Tokens } from './pages/tokens.jsx';
import { Variable, Variables } from './pages/variables.jsx';
import { LIST_VOLUMES, Volume, Volumes } from './pages/volumes.jsx';

const group = (name, sections) => sections.map((section) => ({ group: name, ...section }));

// `List` renders a section's own path, and `One` an object below it. Pressing g and then `key` opens the section. The
// menu shows it if the token has a capability in `need` and, with `acl`, only if ACLs are enabled.
export const SECTIONS = [
  { path: '', name: 'Overview', key: 'c', List: Cluster },
  ...group('Workloads', [
    { path: 'jobs', name: 'Jobs', key: 'j', need: 'list-jobs|read-job', List: Jobs, One: Job, tabs: JOB_TABS },
    { path: 'runs', name: 'Runs', key: 'q', need: 'read-job', List: Runs, One: RunRecord },
    {
      path: 'allocations',
      name: 'Allocations',
      key: 'a',
      need: 'read-job',
      List: Allocations,
      One: Allocation,
      tabs: ALLOC_TABS,
    },
    { path: 'evaluations', name: 'Evaluations', key: 'e', need: 'read-job', List: Evaluations },
    { path: 'services', name: 'Services', key: 's', need: 'read-job', List: Services, One: Service },
    {
      path: 'variables',
      name: 'Variables',
      key: 'v',
      need: 'variables:list|variables:write',
      List: Variables,
      One: Variable,
    },
    { path: 'volumes', name: 'Volumes', key: 'd', need: LIST_VOLUMES, List: Volumes, One: Volume },
    { path: 'run', name: 'Run a job', key: 'r', need: 'submit-job|plan-job', List: Submit, One: Submit },
  ]),
  ...group('Infrastructure', [
    { path: 'clients', name: 'Nodes', key: 'n', need: 'node:read', List: Nodes, One: Node },
    { path: 'gpus', name: 'GPUs and queue', key: 'u', need: 'read-job|node:read', List: Gpus },
    { path: 'pools', name: 'Node pools', key: 'w', need: 'node_pool:read', ...pools },
    { path: 'servers', name: 'Servers', key: 'm', need: 'node:read|operator:read', List: Servers },
    { path: 'plugins', name: 'Plugins', key: 'p', need: 'plugin:list', List: Plugins },
    { path: 'monitor', name: 'Agent log', key: 'l', need: 'agent:read', List: Monitor },
  ]),
  ...group('Access', [
    { path: 'namespaces', name: 'Namespaces', key: 'x', ...namespaces },
    { path: 'policies', name: 'Policies', key: 'i', acl: true, ...policies },
    { path: 'roles', name: 'Roles', key: 'b', acl: true, ...roles },
    { path: 'tokens', name: 'Tokens', key: 't', List: Tokens },
  ]),
];
