// SPDX-License-Identifier: Apache-2.0
// Sends API requests with the user's ACL token to the agent that serves the web UI.
import { inRegion } from './route.js';
import { signal } from './signal.js';

export const token = signal(localStorage.getItem('drover.token') ?? '');
token.on((secret) => (secret ? localStorage.setItem('drover.token', secret) : localStorage.removeItem('drover.token')));
addEventListener('storage', () => token.set(localStorage.getItem('drover.token') ?? ''));

export class ApiError extends Error {
  constructor(status, text) {
    super(text.trim() || `HTTP ${status}`);
    this.status = status;
  }
}

export const CONFLICT = 409;
export const conflict = (subject) =>
  new ApiError(
    CONFLICT,
    `${subject} was modified after you opened this dialog. Submit again to overwrite that change.`,
  );

export const errorText = (error) =>
  error.status === 403 && /^permission denied$/i.test(error.message)
    ? 'Permission denied: your token does not allow this, or has expired.'
    : error.message;

export const base64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));

// Whether a retry may succeed.
export const isTransient = (error) => !error.status || error.status >= 500 || error.status === 429;

// A template tag that URL-encodes its values: v1`job/${id}?namespace=${namespace}`.
export const v1 = (texts, ...values) => `/v1/${String.raw({ raw: texts }, ...values.map(encodeURIComponent))}`;

export async function request(path, { method, body, abort, secret = token.get(), also } = {}) {
  const headers = secret ? { 'X-Nomad-Token': secret } : {};
  const response = await fetch(inRegion(path), {
    method,
    headers,
    body: JSON.stringify(body),
    signal: abort,
    cache: 'no-store',
  });
  if (!response.ok && response.status !== also) throw new ApiError(response.status, await response.text());
  return response;
}

export async function json(path, options) {
  const text = await (await request(path, options)).text();
  return text ? JSON.parse(text) : null;
}

export const put = (path, body = {}) => json(path, { method: 'PUT', body });
export const remove = (path) => json(path, { method: 'DELETE' });

export async function* pieces(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let piece = await reader.read(); !piece.done; piece = await reader.read()) yield piece.value;
}

export async function* records(response) {
  let rest = '';
  for await (const piece of pieces(response)) {
    const lines = piece.split('\n');
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) yield JSON.parse(line);
  }
}

// Downloads with fetch, since a plain link would not send the token.
export async function download(path, name) {
  const bytes = await (await request(path)).blob();
  const href = URL.createObjectURL(new Blob([bytes], { type: 'application/octet-stream' }));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
