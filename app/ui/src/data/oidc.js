// SPDX-License-Identifier: Apache-2.0
// The browser's part of the OIDC authorization code flow.
import { json, token } from './api.js';
import { drafts } from './drafts.js';
import { go, place } from './route.js';

const PENDING = 'drover.oidc';
const CALLBACK = '/ui/settings/tokens'; // as in Nomad, so that existing auth methods keep working

const call = (path, body) => json(`/v1/acl/oidc/${path}`, { method: 'PUT', body, secret: '' });

// Sends the browser to the provider of an auth method.
export async function beginOidc(method) {
  const login = {
    AuthMethodName: method,
    RedirectURI: location.origin + CALLBACK,
    ClientNonce: crypto.getRandomValues(new Uint32Array(4)).join('-'),
  };
  const url = new URL((await call('auth-url', login)).AuthURL);
  if (!/^https?:$/.test(url.protocol)) throw new Error(`The provider's URL ${url} is not an HTTP URL.`);
  sessionStorage.setItem(PENDING, JSON.stringify({ login, back: location.pathname + location.search }));
  // Leaving would discard the drafts. A new tab inherits the session storage, and shares the token that it obtains.
  const tab = drafts.size ? open(url) : null;
  if (tab) tab.opener = null;
  else location.assign(url);
}

// Completes the sign-in if the provider has redirected to this page, and returns to where the user began.
export async function finishOidc() {
  const { query } = place.get();
  if (!query.has('state') || !(query.has('code') || query.has('error'))) return;
  const pending = JSON.parse(sessionStorage.getItem(PENDING));
  sessionStorage.removeItem(PENDING);
  go(pending?.back ?? '/ui/tokens', { replace: true });
  if (!pending) throw new Error('this sign-in was not started in this browser tab');
  if (query.has('error')) throw new Error(query.get('error_description') ?? query.get('error'));
  const callback = { State: query.get('state'), Code: query.get('code'), Iss: query.get('iss') ?? '' };
  const issued = await call('complete-auth', { ...pending.login, ...callback });
  token.set(issued.SecretID);
}
