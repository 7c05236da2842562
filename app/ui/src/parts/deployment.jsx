// SPDX-License-Identifier: Apache-2.0
// A deployment's progress, with buttons to promote, pause or fail it.
import { put, v1 } from '../data/api.js';
import { entries, moment } from '../data/model.js';
import { Action } from './action.jsx';
import { Ago, Card, Counts, Status } from './basics.jsx';

export const inProgress = (deployment) => !['successful', 'failed', 'cancelled'].includes(deployment.Status);

function Progress({ name, state, active }) {
  const { DesiredTotal, PlacedAllocs, HealthyAllocs: healthy, UnhealthyAllocs: unhealthy, DesiredCanaries } = state;
  const starting = active ? PlacedAllocs - healthy - unhealthy : 0;
  return (
    <div class="group">
      <div>
        <b>{name}</b>
        <div class="dim">
          {healthy} of {DesiredTotal} healthy
        </div>
      </div>
      <div class="dim">
        {DesiredCanaries > 0 && (
          <div>
            Canaries: {state.PlacedCanaries?.length ?? 0} of {DesiredCanaries}
            {state.Promoted && ', promoted'}
          </div>
        )}
        {active && healthy < PlacedAllocs && moment(state.RequireProgressBy) > 0 && (
          <div>
            Progress deadline <Ago time={state.RequireProgressBy} />
          </div>
        )}
      </div>
      <Counts of={{ healthy, starting, unhealthy }} whole={DesiredTotal} />
    </div>
  );
}

export function Deployment({ of }) {
  const tell = (what, body) => () =>
    put(v1`deployment/${what}/${of.ID}?namespace=${of.Namespace}`, { DeploymentID: of.ID, ...body });
  const canaries = Object.values(of.TaskGroups ?? {}).some((group) => group.DesiredCanaries && !group.Promoted);
  const need = (verb) => ({ need: `submit-job|${verb}-deployment`, namespace: of.Namespace });
  const paused = of.Status === 'paused';
  const buttons = inProgress(of) && (
    <>
      {canaries && (
        <Action {...need('promote')} kind="primary" run={tell('promote', { All: true })} done="Promoted.">
          Promote
        </Action>
      )}
      <Action {...need('pause')} run={tell('pause', { Pause: !paused })}>
        {paused ? 'Resume' : 'Pause'}
      </Action>
      <Action {...need('fail')} kind="danger" ask="Mark this deployment as failed?" run={tell('fail')}>
        Fail
      </Action>
    </>
  );
  return (
    <Card
      title={`Deployment of version ${of.JobVersion}`}
      tools={
        <>
          <Status of={of.Status} />
          {buttons}
        </>
      }
      kind={inProgress(of) ? 'busy' : ''}
    >
      <p class="dim">
        {of.StatusDescription} · <Ago time={of.ModifyTime} />
      </p>
      {entries(of.TaskGroups).map(([name, state]) => (
        <Progress name={name} state={state} active={inProgress(of)} />
      ))}
    </Card>
  );
}
