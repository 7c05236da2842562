// SPDX-License-Identifier: Apache-2.0
// Searches all kinds of objects. A result is {kind, name, detail, href}.
import { json, v1 } from './api.js';
import { matcher, short } from './model.js';
import { to } from './route.js';

const PER_KIND_MAX = 8;

const partOfJob =
  (kind) =>
  (name, [namespace, job, ...rest]) => ({
    kind,
    name,
    detail: [namespace, job, ...rest].join(' / '),
    href: to.job(job, namespace),
  });

// Converts the fuzzy search's matches, by context and in display order.
const BY_NAME = {
  jobs: (name, [namespace, id]) => ({ kind: 'Job', name, detail: namespace, href: to.job(id, namespace) }),
  nodes: (name, [id]) => ({ kind: 'Node', name, detail: short(id), href: to.node(id) }),
  namespaces: (name) => ({ kind: 'Namespace', name, href: to.namespace(name) }),
  node_pools: (name) => ({ kind: 'Node pool', name, href: to.pool(name) }),
  vars: (name, [namespace]) => ({ kind: 'Variable', name, detail: namespace, href: to.variable(name, namespace) }),
  volumes: (name, [namespace]) => ({
    kind: 'Volume',
    name,
    detail: namespace,
    href: to.volume('csi', name, namespace),
  }),
  plugins: (name) => ({ kind: 'CSI plugin', name, href: `/ui/volumes?q=${encodeURIComponent(name)}` }),
  services: partOfJob('Service'),
  groups: partOfJob('Task group'),
  tasks: partOfJob('Task'),
  images: partOfJob('Image'),
  commands: partOfJob('Command'),
  allocs: (name, [, id]) => ({ kind: 'Allocation', name, detail: short(id), href: to.alloc(id) }),
};

// Converts the prefix search's matches.
const BY_ID = {
  allocs: (name) => ({ kind: 'Allocation', name, href: to.alloc(name) }),
  nodes: (name) => ({ kind: 'Node', name, href: to.node(name) }),
  evals: (name) => ({ kind: 'Evaluation', name, href: to.eval(name) }),
  async deployment(name) {
    const { JobID, Namespace } = await json(v1`deployment/${name}`);
    return { kind: 'Deployment', name, detail: JobID, href: `${to.job(JobID, Namespace)}/deployments` };
  },
};

// Lists the objects whose names the servers do not search. Lists that the token cannot read are left out.
export function listUnindexed() {
  const list = (path, convert) =>
    json(path)
      .then(convert)
      .catch(() => []);
  return Promise.all([
    list('/v1/volumes?type=host&namespace=*', (all) =>
      all.map(({ ID, Name, Namespace }) => ({
        kind: 'Volume',
        name: Name,
        id: ID,
        detail: Namespace,
        href: to.volume('host', ID, Namespace),
      })),
    ),
    list('/v1/acl/policies', (all) => all.map(({ Name }) => ({ kind: 'Policy', name: Name, href: to.policy(Name) }))),
    list('/v1/acl/roles', (all) => all.map(({ ID, Name }) => ({ kind: 'Role', name: Name, href: to.role(ID) }))),
    list('/v1/agent/members', ({ Members }) =>
      Members.map(({ Name }) => ({ kind: 'Server', name: Name, href: '/ui/servers' })),
    ),
  ]);
}

// Returns {results, truncated, error}. `unindexed` is the promise from listUnindexed().
export async function search(text, unindexed, abort) {
  const found = {};
  const limit = (list) => {
    found.truncated ||= list?.length > PER_KIND_MAX;
    return list?.slice(0, PER_KIND_MAX) ?? [];
  };
  const ask = async (path, body, contexts) => {
    try {
      const { Matches } = await json(`/v1/${path}?namespace=*`, {
        method: 'PUT',
        body: { ...body, Context: 'all' },
        abort,
      });
      return await Promise.all(
        Object.entries(contexts).flatMap(([context, convert]) =>
          limit(Matches?.[context]).map((match) => convert(match.ID ?? match, match.Scope)),
        ),
      );
    } catch (error) {
      found.error = error;
      return [];
    }
  };
  const fits = matcher(text);
  const lists = await Promise.all([
    ask('search/fuzzy', { Text: text }, BY_NAME),
    /^[0-9a-f-]{4,36}$/.test(text) ? ask('search', { Prefix: text }, BY_ID) : [],
    unindexed.then((all) =>
      all.flatMap((list) => limit(list.filter(({ name, id }) => fits(name) || id?.startsWith(text)))),
    ),
  ]);
  return { ...found, results: lists.flat().sort((a, b) => (b.name === text) - (a.name === text)) };
}
