// The rules for new JavaScript. NODE_PATH leads to the packages that scripts/lint installs.

const js = require("@eslint/js");
const globals = require("globals");

const MARKUP = "/(inner|outer|insertAdjacent)HTML/i";
const message = "Users' text must stay text: build elements with the html template.";

module.exports = [
  js.configs.recommended,
  {
    linterOptions: { reportUnusedDisableDirectives: "error" },
    rules: {
      eqeqeq: ["error", "always", { null: "ignore" }],
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-new-func": "error",
      "no-var": "error",
      "prefer-const": ["error", { destructuring: "all" }],
      "no-restricted-properties": ["error", { object: "document", property: "write", message }],
      "no-restricted-syntax": [
        "error",
        { selector: `Identifier[name=${MARKUP}]`, message },
        { selector: `Literal[value=${MARKUP}]`, message },
        { selector: `TemplateElement[value.raw=${MARKUP}]`, message },
      ],
    },
  },
  { ignores: ["server/services/console/web/**"], languageOptions: { globals: globals.node } },
  // Tests and benchmarks also hold functions that run in the browser.
  { files: ["**/console/**"], languageOptions: { globals: globals.browser } },
  {
    files: ["server/services/console/web/**"],
    rules: {
      "max-len": ["error", 100],
      "max-lines": ["error", 500],
      "max-lines-per-function": ["error", 60],
    },
  },
];
