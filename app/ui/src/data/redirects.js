// SPDX-License-Identifier: Apache-2.0
// Maps the URLs of Nomad's web UI to the nearest page, so that links in alerts and runbooks keep working.

// The first matching rule applies. A target is a replacement pattern for the path below /ui/.
const RULES = [
  [/^jobs\/run(\/.*)?$/, 'run'],
  [/^jobs\/([^/]+|.+@[^/]+)\/dispatch$/, 'jobs/$1?dialog=dispatch'],
  [/^jobs\/([^/@]+)(@[^/]+)?\/variables$/, 'variables?q=nomad/jobs/$1'],
  [/^jobs\/([^/]+|.+@[^/]+)\/(allocations|clients|services(\/.*)?)$/, 'jobs/$1'],
  // A task group, unless it is the second half of a child job's ID.
  [/^jobs\/(.+@[^/]+|[^/]+(?!\/(?:dispatch|periodic)-\d))\/([^/@]+)$/, 'jobs/$1?q=.$2['],
  [/^exec\/([^/]+).*$/, 'jobs/$1'],
  [/^allocations\/([^/]+)\/fs(\/(.*))?$/, 'allocations/$1/files?path=/$3'],
  [/^allocations\/([^/]+)\/([^/]+)\/fs(\/.*)?$/, 'allocations/$1/files?path=/$2$3'],
  [/^allocations\/([^/]+)\/([^/]+)\/logs$/, 'allocations/$1/logs?task=$2'],
  [/^allocations\/([^/]+)\/.+$/, 'allocations/$1'],
  [/^clients\/([^/]+)\/monitor$/, 'monitor?node=$1'],
  [/^servers\/([^/]+)\/monitor$/, 'monitor?server=$1'],
  [/^servers\/.+$/, 'servers'],
  [/^optimize(\/.*)?$/, 'jobs'],
  [/^(storage\/volumes\/csi|csi\/volumes)\/(.+)$/, 'volumes/csi/$2'],
  [/^storage\/volumes\/dynamic-host\/(.+)$/, 'volumes/host/$1'],
  [/^(storage|csi)(\/.*)?$/, 'volumes'],
  [/^variables\/new$/, 'variables?dialog=create'],
  [/^variables\/path\/(.+)$/, 'variables?q=$1'],
  [/^(variables\/var\/.+@[^/]+)\/edit$/, '$1'],
  [/^(administration|access-control)\/(namespaces|policies|roles|tokens)\/new$/, '$2?dialog=create'],
  [/^(administration|access-control)\/((namespaces|policies|roles)(\/.+)?)$/, '$2'],
  [/^(administration|access-control|settings)(\/.*)?$/, 'tokens'],
  [/^topology$/, ''],
];

// Returns the URL that replaces a path and query, or undefined. The sections' own lists and tabs take precedence.
export function redirect(sections, path, search) {
  const query = new URLSearchParams(search);
  const [first, ...rest] = path.split('/');
  const section = sections.find((each) => each.path === first);
  let target = path;
  if (first === 'exec' && query.has('allocation')) {
    target = `allocations/${encodeURIComponent(query.get('allocation'))}/terminal${rest[2] ? `?task=${rest[2]}` : ''}`;
    query.delete('allocation');
  } else if (!section || (rest.length && !isTab(section, rest))) {
    const rule = RULES.find(([pattern]) => pattern.test(path));
    if (rule) target = path.replace(...rule);
  }
  if (query.has('namespace') && /^jobs\/[^@]+$/.test(target)) {
    target = target.replace(/^jobs\/[^/?]+/, `$&@${encodeURIComponent(query.get('namespace'))}`);
    query.delete('namespace');
  }
  if (target === path) return undefined;
  const url = new URL(`/ui/${target}`, location.origin);
  for (const [name, value] of query) url.searchParams.set(name, value);
  return url.pathname + url.search;
}

// Only a job's ID can span several segments.
const isTab = (section, rest) => section.tabs?.includes(rest.at(-1)) && (rest.length === 2 || section.path === 'jobs');
