// SPDX-License-Identifier: Apache-2.0
// Unsaved form input. Any form can hold a secret, so drafts stay in memory and never reach the browser's storage.
// They outlive an expired token, but not a sign-out.
import { access } from './access.js';
import { token } from './api.js';
import { region } from './route.js';

export const drafts = new Map();

// Identifies the form `name` on the current page.
export const draftKey = (name) => `${region.get() || access.get()?.Region} ${location.pathname} ${name}`;

token.on((secret) => secret || drafts.clear());
addEventListener('beforeunload', (event) => drafts.size && event.preventDefault());
