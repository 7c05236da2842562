// SPDX-License-Identifier: Apache-2.0
// Signs in with a token's secret, through an OIDC provider, or with the link of `drover ui -authenticate`.
import { useEffect, useState } from 'preact/hooks';
import { access } from '../data/access.js';
import { json, token } from '../data/api.js';
import { beginOidc, finishOidc } from '../data/oidc.js';
import { useParam } from '../data/route.js';
import { useWork } from '../data/signal.js';
import { Card } from './basics.jsx';
import { Field } from './form.jsx';

const Failure = ({ text }) =>
  text && (
    <p class="notice bad" role="alert">
      Could not sign in: {text}
    </p>
  );

// Completes a sign-in whose credentials are in the page's URL.
export function SignInFromUrl() {
  const [secret, setSecret] = useParam('ott');
  const [failure, setFailure] = useState();
  useEffect(() => {
    finishOidc().catch((error) => setFailure(error.message));
    if (secret) {
      setSecret('');
      json('/v1/acl/token/onetime/exchange', { method: 'PUT', body: { OneTimeSecretID: secret }, secret: '' }).then(
        (response) => token.set(response.Token.SecretID),
        (error) => setFailure(`${error.message}. Run "drover ui -authenticate" for a new link.`),
      );
    }
    return token.on(() => setFailure());
  }, []);
  return <Failure text={failure} />;
}

export function SignIn() {
  const [methods, setMethods] = useState();
  const [failure, setFailure] = useState();
  const fail = (error) => setFailure(error.message);
  useWork(async (abort) => {
    const all = await json('/v1/acl/auth-methods', { secret: '', abort }).catch(() => []);
    setMethods((all ?? []).filter(({ Type }) => Type === 'OIDC').sort((a, b) => b.Default - a.Default));
  }, []);
  const submit = (event) => {
    event.preventDefault();
    const secret = new FormData(event.target).get('secret').trim();
    json('/v1/acl/token/self', { secret }).then(() => token.set(secret), fail);
  };
  return (
    <Card title="Sign in to drover" kind="sign-in">
      {access.use()?.invalid && (
        <p class="notice warn">Your token has expired, was revoked, or is not valid in this region.</p>
      )}
      {methods?.map(({ Name }, at) => (
        <button class={at ? '' : 'primary'} onClick={() => beginOidc(Name).catch(fail)}>
          Sign in with {Name}
        </button>
      ))}
      {methods?.length > 0 && <p class="or">or</p>}
      <form class="stack" onSubmit={submit}>
        <Field
          label="Token secret ID"
          name="secret"
          type="password"
          required
          hint="This browser stores the token until you sign out."
        />
        <button class={methods?.length ? '' : 'primary'}>Sign in</button>
      </form>
      <Failure text={failure} />
    </Card>
  );
}
