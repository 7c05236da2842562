// SPDX-License-Identifier: Apache-2.0
// Shows and edits a node's metadata.
import { put, v1 } from '../data/api.js';
import { Action } from './action.jsx';
import { Card, Pairs } from './basics.jsx';
import { PairsField, parsePairs } from './form.jsx';

export function NodeMeta({ node }) {
  // Sends only the changes, so that other keys keep following the agent's configuration.
  const save = ({ Meta }) => {
    const removed = Object.fromEntries(Object.keys(node.Meta ?? {}).map((key) => [key, null]));
    const changes = Object.entries({ ...removed, ...parsePairs(Meta) }).filter(
      ([key, value]) => node.Meta?.[key] !== value,
    );
    return (
      changes.length &&
      put(v1`client/metadata?node_id=${node.ID}`, { NodeID: node.ID, Meta: Object.fromEntries(changes) })
    );
  };
  const edit = node.Status === 'ready' && (
    <Action
      need="node:write"
      ask={`Edit the metadata of ${node.Name}`}
      submit="Save"
      wide
      run={save}
      done="Metadata saved."
      fields={<PairsField label="Metadata" name="Meta" of={node.Meta} rows={10} />}
    >
      Edit metadata
    </Action>
  );
  return (
    <Card title="Metadata" tools={edit}>
      <Pairs of={node.Meta} />
    </Card>
  );
}
