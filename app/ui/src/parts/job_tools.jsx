// SPDX-License-Identifier: Apache-2.0
// Parts of the job page: the dispatch form, the links of the job's `ui` block, and the next periodic launch.
import { useEffect } from 'preact/hooks';
import { base64, put, v1 } from '../data/api.js';
import { ofJob, useQuery } from '../data/live.js';
import { bytes, moment } from '../data/model.js';
import { go, to } from '../data/route.js';
import { Action } from './action.jsx';
import { Ago, clock } from './basics.jsx';
import { Field, prefixed } from './form.jsx';

const PAYLOAD_BYTES_MAX = 16 << 10;

async function dispatch(job, { text = '', file, priority, ...values }) {
  if (text && file.name) throw new Error('Provide the payload as text or as a file, not both.');
  const payload = file?.name ? file : new Blob([text]);
  if (payload.size > PAYLOAD_BYTES_MAX)
    throw new Error(`The payload is ${bytes(payload.size)}; the limit is ${bytes(PAYLOAD_BYTES_MAX)}.`);
  const { DispatchedJobID } = await put(v1`job/${job.ID}/dispatch?namespace=${job.Namespace}`, {
    Meta: Object.fromEntries(prefixed(values, 'meta')),
    Payload: base64(new Uint8Array(await payload.arrayBuffer())),
    Priority: Number(priority) || undefined,
  });
  go(to.job(DispatchedJobID, job.Namespace));
}

export function DispatchButton({ job }) {
  if (!job.ParameterizedJob || job.Dispatched || job.Stop) return null;
  const { MetaRequired, MetaOptional, Payload } = job.ParameterizedJob;
  const defaults = new Map(Object.entries(job.Meta ?? {}));
  const fields = (
    <>
      {MetaRequired?.map((key) => (
        <Field label={key} name={`meta:${key}`} defaultValue={defaults.get(key)} required />
      ))}
      {MetaOptional?.map((key) => (
        <Field label={key} name={`meta:${key}`} placeholder={defaults.get(key)} />
      ))}
      {Payload !== 'forbidden' && (
        <>
          <Field
            label="Payload"
            name="text"
            rows={4}
            hint={Payload === 'required' ? 'Required, as text or as a file.' : null}
          />
          <Field label="Payload file" name="file" type="file" />
        </>
      )}
      <Field label="Priority" name="priority" type="number" min="1" placeholder={job.Priority} />
    </>
  );
  return (
    <Action
      id="dispatch"
      kind="primary"
      need="dispatch-job"
      namespace={job.Namespace}
      ask={`Dispatch ${job.ID}`}
      fields={fields}
      run={(values) => dispatch(job, values)}
      done="Dispatched."
    >
      Dispatch
    </Action>
  );
}

export const JobLinks = ({ job }) =>
  (job.UI?.Links ?? [])
    .filter((link) => /^https?:\/\//i.test(link.URL))
    .map((link) => (
      <a class="button external" href={link.URL} title={link.URL} target="_blank" rel="noreferrer">
        {link.Label || link.URL}
      </a>
    ));

export function NextLaunch({ job }) {
  const { data, reload } = useQuery(
    v1`job/${job.ID}/periodic/next?namespace=${job.Namespace}`,
    ofJob(job.ID, job.Namespace, 'Job'),
  );
  const at = moment(data?.NextLaunch);
  const now = clock.use();
  useEffect(() => {
    if (at && at < now) reload();
  }, [now]);
  if (!at) return <span class="dim">{data ? 'none' : '–'}</span>;
  return (
    <>
      {new Date(at).toLocaleString([], { dateStyle: 'medium', timeStyle: 'short' })}{' '}
      <span class="dim">
        (<Ago time={data.NextLaunch} />)
      </span>
    </>
  );
}
