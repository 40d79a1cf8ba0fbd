import js from "@eslint/js";
import { defineConfig, globalIgnores } from "eslint/config";
import typescript from "typescript-eslint";

// These files are older than the linter, and only type-checked. Every other file is linted.
const unlinted = [
  "campaign.ts",
  "data.ts",
  "detail.ts",
  "dom.ts",
  "evidence.ts",
  "main.ts",
  "model.ts",
  "test.mjs",
  "timeline.ts",
  "why.ts",
  "words.ts",
];

export default defineConfig(
  globalIgnores(["page.js", ...unlinted]),
  js.configs.recommended,
  {
    files: ["**/*.ts", "assertions.mjs"],
    extends: [typescript.configs.recommendedTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    // The compiler checks names, and knows the browser's globals.
    rules: { "no-undef": "off" },
  },
);
