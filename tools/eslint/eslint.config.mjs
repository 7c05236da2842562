// SPDX-License-Identifier: Apache-2.0
// ESLint's recommended rules, which tools/check applies to new JavaScript files.
import { createRequire } from "node:module";

const require = createRequire(new URL("../../build/linters/eslint/", import.meta.url)); // filled by tools/setup
const globals = require("globals");

export default [
  require("@eslint/js").configs.recommended,
  { files: ["**/*.mjs"], languageOptions: { globals: globals.node } },
  {
    files: ["**/*.js", "**/*.jsx"],
    languageOptions: { globals: globals.browser, parserOptions: { ecmaFeatures: { jsx: true } } },
  },
];
