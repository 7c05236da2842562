// SPDX-License-Identifier: Apache-2.0
// Joins nodes with their allocations, for the pages that show utilization.
import { useMemo, useRef, useState } from 'preact/hooks';
import { json, v1 } from './api.js';
import { topics, useAllocs, useLinked, useQuery } from './live.js';
import { capacity, gpuHolders, groupBy, isActive, sum, takes } from './model.js';
import { usePolled } from './polling.js';
import { useWork } from './signal.js';
import { onEvent } from './stream.js';

const ALL_ALLOCS = '/v1/allocations?namespace=*&resources=true&task_states=false';

export function load(node, allocs) {
  const reserved = (key) => [key, sum(allocs, (alloc) => takes(alloc)[key])];
  return {
    ...node,
    allocs,
    whole: capacity(node),
    reserved: {
      ...Object.fromEntries(['cpu', 'memory'].map(reserved)),
      gpu: sum([...gpuHolders(node, allocs).values()].flat(), (held) => held.share),
    },
  };
}

// Returns the node list, with each node's `allocs`, `reserved` resources and total capacity (`whole`). The result also has
// `running`, the list of all non-terminal allocations.
export function useLoadedNodes() {
  const nodes = useQuery('/v1/nodes?resources=true', topics('Node'));
  const allocs = useAllocs(ALL_ALLOCS);
  const running = useMemo(() => (allocs.data ?? []).filter(isActive), [allocs.data]);
  const data = useMemo(() => {
    const byNode = groupBy(running, (alloc) => alloc.NodeID);
    return nodes.data?.map((node) => load(node, byNode.get(node.ID) ?? []));
  }, [nodes.data, running]);
  return { nodes: { ...nodes, data }, allocs, running };
}

// Returns a function that gives a node's measured use of a resource, or undefined if the node has not reported it.
export function usedBy(utilization) {
  const byId = new Map(
    utilization?.Nodes.map((node) => [node.NodeID, { cpu: node.CPU, memory: node.MemoryMB, gpu: node.GPUs }]),
  );
  return (node, key) => byId.get(node.ID)?.[key];
}
export const useUsed = () => usedBy(usePolled('/v1/utilization', { ms: 10_000 }).data);

const known = new Map(); // node id -> {rack, index}
const learn = (node) => known.set(node.ID, { rack: node.Meta?.rack ?? '', index: node.ModifyIndex });

// The node list has no metadata, so this fetches each node's rack once, and then follows node events.
export function useRacks(nodes) {
  const [, redraw] = useState();
  const drawn = useRef(0);
  useLinked((abort) => onEvent((event) => event.Topic === 'Node' && learn(event.Payload.Node), abort), []);
  useWork(
    async (abort) => {
      const missing = (nodes ?? []).filter((node) => !(known.get(node.ID)?.index >= node.ModifyIndex));
      const ask = async () => {
        while (missing.length && !abort.aborted) {
          await json(v1`node/${missing.shift().ID}`, { abort }).then(learn, () => {});
          if (Date.now() - drawn.current < 500) continue;
          drawn.current = Date.now();
          redraw({});
        }
      };
      await Promise.all([ask(), ask()]);
      redraw({});
    },
    [nodes?.map((node) => node.ModifyIndex).join()],
  );
  return (node) => known.get(node.ID)?.rack ?? '';
}
