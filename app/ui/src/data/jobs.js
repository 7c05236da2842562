// SPDX-License-Identifier: Apache-2.0
// Requests shared by the job pages: job lists with health, and a job's source file.
import { useEffect } from 'preact/hooks';
import { json, v1 } from './api.js';
import { useQuery } from './live.js';

const NOT_FOUND = 404;
const NOT_IMPLEMENTED = 501;
const WAITS_POLL_MS = 10_000;

// Fetches the job list at `path` (/v1/jobs?...) with each job's health. Falls back to the plain list if the leader does
// not support health yet, as during a rolling upgrade.
export function useJobs(path, when) {
  const withHealth = useQuery(`${path}&health=true`, when);
  // Waits are reported as time passes, without an event. A long list is refetched less often.
  useEffect(() => {
    if (!withHealth.data) return;
    const timer = setTimeout(withHealth.reload, WAITS_POLL_MS + 10 * withHealth.data.length);
    return () => clearTimeout(timer);
  }, [withHealth.data]);
  const unsupported = withHealth.error?.status === NOT_IMPLEMENTED;
  const plain = useQuery(unsupported ? path : null, when);
  return unsupported ? plain : withHealth;
}

export const jobJson = (job) => JSON.stringify(job, (_, value) => value ?? undefined, 2);

// Returns the job file that was submitted, or null. Stopping a job creates a version without a file, so for a stopped
// job this also tries the previous version.
export async function submissionOf(job) {
  const read = (version) =>
    json(v1`job/${job.ID}/submission?namespace=${job.Namespace}&version=${version}`).catch((error) => {
      if (error.status !== NOT_FOUND) throw error;
      return null;
    });
  return (await read(job.Version)) ?? (job.Stop && job.Version > 0 ? read(job.Version - 1) : null);
}
