// SPDX-License-Identifier: Apache-2.0
// Pure functions that derive totals, states and labels from API objects.
export const entries = (map) => Object.entries(map ?? {}).sort(([a], [b]) => compare(a, b));
export const sum = (list, of) => list.reduce((total, item) => total + (of(item) ?? 0), 0);
// Like sum(), but returns null if no item has a value.
export const measured = (list, of) => (list.some((item) => of(item) != null) ? sum(list, of) : null);
export const compare = new Intl.Collator('en', { numeric: true }).compare;
export const short = (id) => id?.slice(0, 8);
export const versionText = (version, revision) => (revision ? `${version} (${short(revision)})` : version);

const NUMBER = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });
export const number = (value) => NUMBER.format(value ?? 0);
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`;
export const percent = (part, whole) =>
  part && part < whole / 100 ? '<1%' : `${Math.round((100 * part) / whole || 0)}%`;

function scaled(value, step, units) {
  let unit = 0;
  for (; value >= step && unit < units.length - 1; unit++) value /= step;
  return `${number(value)} ${units[unit]}`;
}
export const bytes = (value) => scaled(value, 1024, ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']);
export const megabytes = (value) => bytes(value * 2 ** 20);
export const megahertz = (value) => scaled(value, 1000, ['MHz', 'GHz', 'THz']);

// Converts an API timestamp (nanoseconds or a string) to milliseconds; 0 if unset.
export const moment = (time) => Math.max(0, (typeof time === 'string' ? Date.parse(time) : time / 1e6) || 0);

export function duration(ms) {
  const [size, unit] = [
    [864e5, 'd'],
    [36e5, 'h'],
    [6e4, 'min'],
  ].find(([length]) => ms >= length) ?? [1e3, 's'];
  return `${Math.floor(ms / size)} ${unit}`;
}

// Like duration(), with the minutes of anything longer than an hour.
export function longDuration(ms) {
  const minutes = Math.floor(ms / 6e4);
  if (minutes < 60) return duration(ms);
  return `${Math.floor(minutes / 60)} h${minutes % 60 ? ` ${minutes % 60} min` : ''}`;
}

const DURATION_FIELD = /(Time|Timeout|Deadline|Delay|Interval|Stagger|Splay|Grace|Duration|After|TTL|Retention)$/;

// Returns a value of a job diff, with nanoseconds written as in a job file.
export function diffValue(name, value) {
  const ms = DURATION_FIELD.test(name) && /^[1-9]\d*000000$/.test(value) ? Number(value.slice(0, -6)) : 0;
  const parts = { h: Math.floor(ms / 36e5), m: Math.floor(ms / 6e4) % 60, s: (ms % 6e4) / 1e3 };
  const text = Object.entries(parts).map(([unit, amount]) => (amount ? amount + unit : ''));
  return text.join('') || value || '""';
}

export function groupBy(list, key) {
  const groups = new Map();
  for (const item of list) {
    const name = key(item);
    groups.get(name)?.push(item) ?? groups.set(name, [item]);
  }
  return groups;
}

// Returns a search predicate that is true if every word of `search` occurs in the given texts, ignoring case.
export function matcher(search) {
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  return (...texts) => !words.length || words.every((word) => texts.join(' ').toLowerCase().includes(word));
}

const TONES = {
    good: 'running ready healthy successful alive passing success succeeded eligible leader',
    busy: 'pending starting initializing reattaching deploying scheduled',
    warn:
        'blocked queued waiting degraded draining paused ineligible unknown unreachable disconnected warning backing_off held preempted interrupted',
    bad: 'failed lost down unhealthy critical failure expired last_run_failed timed-out',
};
const TONE_OF = new Map(Object.entries(TONES).flatMap(([tone, all]) => all.split(' ').map((word) => [word, tone])));
export const tone = (status) => TONE_OF.get(status?.replaceAll(' ', '_')) ?? 'quiet';

export const ended = (alloc) => ['complete', 'failed', 'lost'].includes(alloc.ClientStatus);
export const isActive = (alloc) => !ended(alloc);

export function nodeState(node) {
  if (node.Status !== 'ready') return node.Status;
  if (node.Drain) return 'draining';
  return node.SchedulingEligibility === 'eligible' ? 'ready' : 'ineligible';
}

export const tasksOf = (alloc) => Object.values(alloc.AllocatedResources?.Tasks ?? {});

// Takes a device group of a node or an allocation. Older clients and plugins state no class.
const isAccelerator = (group) => (group.Class ? group.Class === 'accelerator' : group.Type === 'gpu');

// Lists the devices assigned to an allocation, as {id, accelerator, share, memory, enforced}.
export const devicesOf = (alloc) =>
  tasksOf(alloc).flatMap((task) =>
    (task.Devices ?? []).flatMap((given) =>
      (given.DeviceIDs ?? []).map((id) => ({
        id,
        accelerator: isAccelerator(given),
        share: given.Share || 1,
        memory: given.MemoryMB,
        enforced: given.Enforced,
      })),
    ),
  );

// Lists an allocation's volume requests, each with its actual Source and the `mounts` of the tasks.
export function volumesOf(alloc) {
  const group = alloc.Job?.TaskGroups.find(({ Name }) => Name === alloc.TaskGroup);
  return entries(group?.Volumes).map(([Name, volume]) => ({
    ...volume,
    Name,
    Source: volume.PerAlloc ? volume.Source + alloc.Name.slice(alloc.Name.lastIndexOf('[')) : volume.Source,
    mounts: group.Tasks.flatMap((task) =>
      (task.VolumeMounts ?? []).filter(({ Volume }) => Volume === Name).map((at) => `${task.Name}: ${at.Destination}`),
    ),
  }));
}

export const shareText = ({ share, memory }) => (memory ? megabytes(memory) : percent(share, 1));

// Returns an allocation's peak need for one resource, which `of` reads from a task. As in the scheduler, prestart and
// poststop tasks do not count as running at the same time as the main tasks.
function peak(alloc, of) {
  const phases = { always: 0, prestart: 0, main: 0, poststop: 0 };
  for (const [name, task] of Object.entries(alloc.AllocatedResources?.Tasks ?? {})) {
    const life = alloc.AllocatedResources.TaskLifecycles?.[name];
    const own = life?.Hook === 'prestart' || life?.Hook === 'poststop' ? life.Hook : 'main';
    phases[own === 'prestart' && life.Sidecar ? 'always' : own] += of(task) ?? 0;
  }
  return phases.always + Math.max(phases.prestart, phases.main, phases.poststop);
}

const taken = new WeakMap();
export function takes(alloc) {
  if (!taken.has(alloc)) {
    taken.set(alloc, {
      cpu: peak(alloc, (task) => task.Cpu?.CpuShares),
      memory: peak(alloc, (task) => task.Memory?.MemoryMB),
      gpu: sum(devicesOf(alloc), (device) => (device.accelerator ? device.share : 0)),
    });
  }
  return taken.get(alloc);
}

// Devices sort by PCI bus ID, which keeps the instances of one card together.
const slot = (device) => device.Locality?.PciBusID ?? '';
export const nodeDevices = (node) =>
  (node.NodeResources?.Devices ?? [])
    .flatMap((group) => (group.Instances ?? []).map((instance) => ({ ...instance, group })))
    .sort((a, b) => (slot(a) > slot(b)) - (slot(a) < slot(b)));
// Leaves out the parts of a listed device, which are the same capacity.
export function gpusOf(node) {
  const all = nodeDevices(node).filter((device) => isAccelerator(device.group));
  return all.filter((device) => !all.some(({ ID }) => ID === device.Parent));
}

export const capacity = (node) => ({
  cpu: (node.NodeResources?.Cpu?.CpuShares ?? 0) - (node.ReservedResources?.Cpu?.CpuShares ?? 0),
  memory: (node.NodeResources?.Memory?.MemoryMB ?? 0) - (node.ReservedResources?.Memory?.MemoryMB ?? 0),
  gpu: gpusOf(node).length,
});

export const RESOURCES = [
  { key: 'cpu', name: 'CPU', text: megahertz },
  { key: 'memory', name: 'Memory', text: megabytes },
  { key: 'gpu', name: 'GPUs', text: number },
];

// Maps each device ID to the allocations that use the device, as [{alloc, share, ...}].
export const holders = (allocs) =>
  groupBy(
    allocs.flatMap((alloc) => devicesOf(alloc).map((device) => ({ ...device, alloc }))),
    (held) => held.id,
  );

// Like holders(), for the node's gpusOf(). A part of one counts as a share of it.
export function gpuHolders(node, allocs) {
  const parts = groupBy(
    nodeDevices(node).filter((device) => device.Parent),
    (device) => device.Parent,
  );
  const held = holders(allocs);
  const ofParts = (own = []) =>
    own.flatMap(({ ID }) => held.get(ID) ?? []).map((one) => ({ ...one, share: one.share / own.length }));
  return new Map(gpusOf(node).map(({ ID }) => [ID, [...(held.get(ID) ?? []), ...ofParts(parts.get(ID))]]));
}

export const jobKey = (alloc) => `${alloc.JobID}@${alloc.Namespace}`;

// Assigns colours to the eight largest jobs. They are assigned in name order, so that a job keeps its colour when the
// eight change rank.
export function jobColours(allocs) {
  const weight = (list) => sum(list, (alloc) => takes(alloc).memory + takes(alloc).cpu + 1e4 * takes(alloc).gpu);
  const jobs = [...groupBy(allocs, jobKey)].map(([key, list]) => ({ key, allocs: list, weight: weight(list) }));
  jobs.sort((a, b) => b.weight - a.weight || compare(a.key, b.key));
  const first = jobs
    .slice(0, 8)
    .map((job) => job.key)
    .sort(compare);
  const colours = new Map(first.map((key, at) => [key, `var(--job-${at})`]));
  return { jobs, colour: (key) => colours.get(key) ?? 'var(--job-other)' };
}

export const hostPort = (host, port) => `${host.includes(':') ? `[${host}]` : host}:${port}`;
