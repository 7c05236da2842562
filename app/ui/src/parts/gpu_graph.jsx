// SPDX-License-Identifier: Apache-2.0
// A live graph of how much of its GPUs a job uses, starting when the page opens. Loaded on demand, with uPlot.
import { useEffect, useState } from 'preact/hooks';
import { v1 } from '../data/api.js';
import { count, sum } from '../data/model.js';
import { usePolled } from '../data/polling.js';
import { Graph, SAMPLES_MAX } from './graphs.jsx';

const gpuText = (value) => count(value, 'GPU');

export default function GpuGraph({ job }) {
  const [samples, setSamples] = useState([]);
  const { data } = usePolled(v1`utilization?namespace=${job.Namespace}&gpus=true`, { ms: 5000 });
  const isOwn = ({ JobID, Namespace }) => JobID === job.ID && Namespace === job.Namespace;
  const held = (data?.GPUs ?? [])
    .filter((gpu) => gpu.Percent != null)
    .flatMap((gpu) => gpu.Holders.filter(isOwn).map(({ Share }) => ({ gpu, share: Share })));
  useEffect(() => {
    if (!held.length) return;
    // The utilization of a shared GPU is attributed to its holders in proportion to their shares.
    const used = sum(held, ({ gpu, share }) => (gpu.Percent / 100) * (share / gpu.Reserved));
    const at = Date.now() / 1000;
    // One point would draw no line.
    setSamples((old) => [...(old.length ? old.slice(1 - SAMPLES_MAX) : [{ at: at - 1, used }]), { at, used }]);
  }, [data]);
  if (!samples.length || !held.length) return null;
  return (
    <Graph
      title="GPU use since you opened this page"
      samples={samples}
      field="used"
      given={sum(held, ({ share }) => share)}
      text={gpuText}
      colour="job-0"
    />
  );
}
