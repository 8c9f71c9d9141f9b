import js from "@eslint/js";

const MARKUP_PARSERS = ["innerHTML", "outerHTML", "insertAdjacentHTML", "setHTMLUnsafe", "createContextualFragment"];

export default [
  js.configs.recommended,
  {
    rules: {
      // tsc checks names, and knows the browser's.
      "no-undef": "off",
      eqeqeq: ["error", "smart"],
      "prefer-const": "error",
      "max-lines-per-function": ["error", 100],
      "no-restricted-properties": [
        "error",
        ...MARKUP_PARSERS.map((property) => ({ property, message: "Users' text must stay text: use dom.js." })),
      ],
    },
  },
];
