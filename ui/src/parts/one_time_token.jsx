// SPDX-License-Identifier: Apache-2.0
// Signs in with the one-time token that `drover ui -authenticate` adds to the URL.
import { useEffect, useState } from 'preact/hooks';
import { json, token } from '../data/api.js';
import { useParam } from '../data/route.js';

export function OneTimeSignIn() {
  const [secret, setSecret] = useParam('ott');
  const [error, setError] = useState();
  useEffect(() => {
    if (!secret) return;
    setSecret('');
    json('/v1/acl/token/onetime/exchange', { method: 'PUT', body: { OneTimeSecretID: secret }, secret: '' }).then(
      (response) => token.set(response.Token.SecretID),
      setError,
    );
    return token.on(() => setError());
  }, []);
  return (
    error && (
      <p class="notice bad" role="alert">
        Could not sign in: {error.message}. Run <code>drover ui -authenticate</code> for a new link.
      </p>
    )
  );
}
