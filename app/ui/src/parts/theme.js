// SPDX-License-Identifier: Apache-2.0
// The dark or light theme. Follows the system setting unless the user has chosen one.
import { signal } from '../data/signal.js';

const THEMES = ['system', 'dark', 'light'];
const systemDark = matchMedia('(prefers-color-scheme: dark)');

export const theme = signal(localStorage.getItem('drover.theme') ?? 'system');
export const dark = signal(false);

function apply() {
  const now = theme.get() === 'system' ? systemDark.matches : theme.get() === 'dark';
  document.documentElement.dataset.theme = now ? 'dark' : 'light';
  dark.set(now);
}
theme.on(apply);
systemDark.addEventListener('change', apply);
apply();

export function nextTheme() {
  theme.set(THEMES[(THEMES.indexOf(theme.get()) + 1) % THEMES.length]);
  localStorage.setItem('drover.theme', theme.get());
}

// Reads a CSS variable, for drawing on a canvas.
export const colourOf = (name) => getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
