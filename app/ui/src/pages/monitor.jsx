// SPDX-License-Identifier: Apache-2.0
// Follows the log of a server or client agent, like `drover monitor`.
import { access, useCan } from '../data/access.js';
import { v1 } from '../data/api.js';
import { never, topics, useQuery } from '../data/live.js';
import { compare } from '../data/model.js';
import { region, useParam } from '../data/route.js';
import { Choice, Head } from '../parts/basics.jsx';
import { LogView } from '../parts/logs.jsx';

export function Monitor() {
  const listed = useCan()('node:read');
  const [node, setNode] = useParam('node');
  const [server, setServer] = useParam('server', region.use() && 'leader');
  const [level, setLevel] = useParam('level', 'info');
  const nodes = useQuery(listed && '/v1/nodes', topics('Node')).data ?? [];
  const members = useQuery(listed && '/v1/agent/members', never).data?.Members ?? [];
  const current = node ? `node:${node}` : `server:${server}`;
  const agents = new Map([
    ...(region.get() ? [] : [['server:', 'This agent']]),
    ['server:leader', 'Leader'],
    ...members
      .filter(({ Tags }) => Tags.region === access.get()?.Region)
      .map(({ Name }) => [`server:${Name}`, `Server ${Name}`]),
    ...nodes.toSorted((a, b) => compare(a.Name, b.Name)).map(({ ID, Name }) => [`node:${ID}`, `Node ${Name}`]),
  ]);
  if (!agents.has(current)) agents.set(current, node || server);
  const pick = ({ target }) => {
    const [, kind, id] = target.value.match(/^(\w+):(.*)$/);
    setNode(kind === 'node' && id);
    setServer(kind === 'server' && id);
  };
  return (
    <>
      <Head title="Agent log" />
      <LogView
        path={v1`agent/monitor?plain=true&log_level=${level}&${node ? 'node_id' : 'server_id'}=${node || server}`}
        empty="Waiting for new log lines."
      >
        <select aria-label="Agent" value={current} onChange={pick}>
          {[...agents].map(([value, text]) => (
            <option key={value} value={value}>
              {text}
            </option>
          ))}
        </select>
        <Choice label="Log level" of={['error', 'warn', 'info', 'debug', 'trace']} value={level} onPick={setLevel} />
      </LogView>
    </>
  );
}
