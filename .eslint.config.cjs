// The settings of ESLint, for tools/dev/lint.py.
"use strict";

const fs = require("node:fs");
const path = require("node:path");
const {configs} = require("@eslint/js");
const globals = require("globals");
const espree = require("espree");

// The console's scripts share one scope, so each may use what the others declare at their top level.
const CONSOLE = "grid/admin/console";
const folder = path.join(__dirname, CONSOLE);
const scripts = fs.existsSync(folder) ? fs.readdirSync(folder).filter(name => name.endsWith(".js")) : [];
const declaredIn = script => espree.parse(fs.readFileSync(path.join(folder, script), "utf8"), {ecmaVersion: 2022}).body
  .flatMap(statement => (statement.declarations ?? [statement]).filter(({id}) => id)
    .map(({id}) => [id.name, statement.kind === "let" ? "writable" : "readonly"]));

module.exports = [
  configs.recommended,
  {
    languageOptions: {ecmaVersion: 2022, sourceType: "script"},
    rules: {
      "eqeqeq": "error",
      "no-eval": "error",
      "no-unused-vars": ["error", {vars: "local"}],
      "no-var": "error",
      // Callers choose many of the texts that the console shows.
      "no-restricted-properties": ["error", ...["innerHTML", "outerHTML", "insertAdjacentHTML"].map(property => ({property}))],
    },
  },
  ...scripts.map(script => ({
    files: [`${CONSOLE}/${script}`],
    languageOptions: {
      globals: {...globals.browser, ...Object.fromEntries(scripts.filter(other => other !== script).flatMap(declaredIn))},
    },
  })),
  {files: ["*.cjs"], languageOptions: {sourceType: "commonjs", globals: globals.node}},
];
