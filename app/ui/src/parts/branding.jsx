// SPDX-License-Identifier: Apache-2.0
// Shows the label and links of the agent's `ui` block. Reading them requires the ACL rule `agent` with read access.
import { useCan } from '../data/access.js';
import { never, useQuery } from '../data/live.js';

export function Branding() {
  const ui = useQuery(useCan()('agent:read') && '/v1/agent/self', never).data?.config.UI ?? {};
  const products = ['Consul', 'Vault'].filter((name) => /^https?:\/\//i.test(ui[name]?.BaseUIURL));
  if (!ui.Label?.Text && !products.length) return null;
  return (
    <div class="branding">
      {ui.Label?.Text && (
        <strong style={{ backgroundColor: ui.Label.BackgroundColor, color: ui.Label.TextColor }}>
          {ui.Label.Text}
        </strong>
      )}
      {products.map((name) => (
        <a href={ui[name].BaseUIURL} target="_blank" rel="noreferrer">
          {name}
        </a>
      ))}
    </div>
  );
}
