// SPDX-License-Identifier: Apache-2.0
// Renders the changed parts of a job diff from the API.
import { diffValue } from '../data/model.js';
import { Empty } from './basics.jsx';

const SIGNS = { Added: '+', Deleted: '−', Edited: '~' };
const changed = (list) => (list ?? []).filter((part) => part.Type !== 'None');
const Notes = ({ of }) => of.Annotations?.map((note) => <em> {note}</em>);

const FieldChange = ({ of }) => (
  <li class={of.Type}>
    <i>{SIGNS[of.Type]}</i>
    {of.Name}: {of.Type !== 'Added' && <del>{diffValue(of.Name, of.Old)}</del>}
    {of.Type === 'Edited' && ' → '}
    {of.Type !== 'Deleted' && <ins>{diffValue(of.Name, of.New)}</ins>}
    <Notes of={of} />
  </li>
);

function Changes({ of }) {
  const blocks = [
    ['', of.Objects],
    ['group ', of.TaskGroups],
    ['task ', of.Tasks],
  ];
  return (
    <ul>
      {changed(of.Fields).map((field) => (
        <FieldChange of={field} />
      ))}
      {blocks.map(([kind, list]) =>
        changed(list).map((part) => (
          <li class={part.Type}>
            <i>{SIGNS[part.Type]}</i>
            <b>
              {kind}
              {part.Name}
            </b>
            <Notes of={part} />
            <Changes of={part} />
          </li>
        )),
      )}
    </ul>
  );
}

export const Diff = ({ of }) =>
  !of || of.Type === 'None' ? (
    <Empty>No changes.</Empty>
  ) : (
    <div class="diff">
      <Changes of={of} />
    </div>
  );
