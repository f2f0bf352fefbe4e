// Rules that find mistakes; how code looks is Prettier's business. The rules that need types stand in
// .oxlintrc.json.
import tseslint from "typescript-eslint";
import { noBlockingCalls } from "./no-blocking-calls.mjs";
import { noBytesSlice } from "./no-bytes-slice.mjs";
import { projects } from "./scripts/projects.mjs";

/** The layers, from the bottom up. A project's first tag in its package.json is its layer. */
const LAYERS = ["base", "core", "port", "adapter", "service"];

const all = projects();
const levelOf = (name) => LAYERS.indexOf(all.find((project) => project.name === name).layer);

/** What runs only in tests and benchmarks, wherever it stands. */
const testFiles = ["**/*.spec.ts", "**/benchmarks/**/*.ts", "**/testing/**/*.ts"];

/**
 * Returns the projects that the source of a project may import: those of its package.json that aren't in a
 * layer above it.
 */
function sourceMayImport({ name, layer, uses, testsUse, isBundled }) {
  if (layer === "testing") return uses;
  // A bundled package carries the projects that it uses, so npm must not install them with it.
  return (isBundled ? [...uses, ...testsUse] : uses).filter((used) => {
    // Only the member and the command line put services together.
    const isOtherService = LAYERS[levelOf(used)] === "service" && !["member", "quorate"].includes(name);
    return levelOf(used) >= 0 && levelOf(used) <= levelOf(name) && !isOtherService;
  });
}

const onlyImports = (allowed, own) => [
  "error",
  {
    patterns: [
      {
        group: ["@quorate/*", ...Array.from(new Set([...allowed, own]), (name) => `!@quorate/${name}`)],
        message: "A project imports only what its package.json names, and nothing of a layer above it.",
      },
      { group: [`@quorate/${own}`], message: "Inside a project, import the file itself." },
      {
        group: ["@quorate/*/*", "!@quorate/client/internal"],
        message: "Import a package through its index.",
      },
      {
        // What a project has in `testing/` may serve another's tests.
        regex: "^(\\.\\./)+[\\w/-]+/src/",
        message: "Import another project by its package name.",
      },
    ],
  },
];

const boundaries = all
  .filter(({ layer }) => layer !== "tests")
  .flatMap((project) => {
    const { name, directory, uses, testsUse } = project;
    return [
      {
        files: [`${directory}/src/**/*.{ts,tsx}`],
        ignores: testFiles,
        rules: { "no-restricted-imports": onlyImports(sourceMayImport(project), name) },
      },
      {
        files: testFiles.map((pattern) => `${directory}/${pattern}`),
        rules: { "no-restricted-imports": onlyImports([...uses, ...testsUse], name) },
      },
    ];
  });

/** Cores get time, chance and I/O as arguments, so that a seed repeats a run exactly. */
const impureGlobals = [
  "Date",
  "performance",
  "crypto",
  "setTimeout",
  "setInterval",
  "setImmediate",
  "queueMicrotask",
  "process",
  "console",
  "Promise",
  "fetch",
].map((name) => ({
  name,
  message: "A core takes values and returns values: time, chance and I/O come from outside.",
}));

/**
 * Fails only on a bad day: with a long delay, or with many items. A delay named in capitals is a constant,
 * and allowed.
 */
const failsWhenLarge = [
  "CallExpression[callee.name=/^set(Timeout|Interval)$/]:not([arguments.1.name=/^[A-Z][A-Z0-9_]*$/])",
  "CallExpression[callee.object.name='AbortSignal'][callee.property.name='timeout']:not([arguments.0.name=/^[A-Z][A-Z0-9_]*$/])",
  "ImportDeclaration[source.value=/^(node:)?timers/] > ImportSpecifier[imported.name=/^(setTimeout|setInterval|scheduler)$/]",
]
  .map((selector) => ({
    selector,
    message:
      "Node's timers fire at once after more than 24.8 days: use a Clock, or startTimer or pause of @quorate/base.",
  }))
  .concat({
    selector:
      "CallExpression[callee.property.name=/^(push|unshift|splice|concat|max|min|fromCharCode|fromCodePoint)$/] > SpreadElement.arguments",
    message:
      "About 120,000 items overflow the stack: use a loop, or pushAll, maxOf or minOf of @quorate/base.",
  });

const coreFiles = all
  .filter(({ layer }) => layer === "core")
  .map(({ directory }) => `${directory}/src/**/*.ts`);

export default tseslint.config(
  {
    ignores: ["**/dist/**", "**/node_modules/**", "libs/*/gen/**", ".nx/**", "**/*.d.ts"],
  },
  {
    files: ["**/*.{js,cjs,mjs}"],
    extends: [tseslint.configs.recommended],
    rules: {
      "@typescript-eslint/no-require-imports": "off",
      eqeqeq: ["error", "always", { null: "ignore" }],
    },
  },
  {
    files: ["**/*.{ts,tsx}"],
    extends: [tseslint.configs.strict],
    linterOptions: { reportUnusedDisableDirectives: "error" },
    plugins: { quorate: { rules: { "no-blocking-calls": noBlockingCalls, "no-bytes-slice": noBytesSlice } } },
    rules: {
      "quorate/no-bytes-slice": "error",
      "@typescript-eslint/no-explicit-any": "error",
      "@typescript-eslint/no-unused-vars": [
        "error",
        { argsIgnorePattern: "^_", varsIgnorePattern: "^_", caughtErrors: "none" },
      ],
      eqeqeq: ["error", "always", { null: "ignore" }],

      // With `noUncheckedIndexedAccess`, `!` after a bounds check is the honest spelling in hot loops over
      // bytes.
      "@typescript-eslint/no-non-null-assertion": "off",
      "@typescript-eslint/no-extraneous-class": "off",
      "@typescript-eslint/no-invalid-void-type": "off",
      "@typescript-eslint/no-dynamic-delete": "off",
      "@typescript-eslint/unified-signatures": "off",
    },
  },
  ...boundaries,
  {
    files: ["libs/*/src/**/*.{ts,tsx}", "services/*/src/**/*.ts"],
    // The one place with timers of any length.
    ignores: [...testFiles, "libs/base/src/timers.ts"],
    rules: { "no-restricted-syntax": ["error", ...failsWhenLarge] },
  },
  {
    files: ["libs/*/src/**/*.{ts,tsx}", "services/*/src/**/*.ts"],
    // The command line and the helpers for tests serve nobody while they wait.
    ignores: [...testFiles, "services/quorate/**", "libs/testcontainers/**"],
    rules: { "quorate/no-blocking-calls": "error" },
  },
  {
    files: coreFiles,
    ignores: testFiles,
    rules: {
      "no-restricted-globals": ["error", ...impureGlobals],
      "no-restricted-properties": ["error", { object: "Math", property: "random", message: "Take a Prng." }],
      "no-restricted-syntax": [
        "error",
        ...failsWhenLarge,
        { selector: ":function[async=true]", message: "A core never waits." },
        { selector: "AwaitExpression", message: "A core never waits." },
        { selector: "TSTypeReference > Identifier[name='Promise']", message: "A core never waits." },
        {
          selector: "ImportDeclaration[source.value=/^node:/]",
          message: "A core does no I/O: it imports no built-in module.",
        },
      ],
    },
  },
  {
    files: ["libs/base/src/**/*.ts"],
    // crc32 is a pure function that happens to live in zlib, ten times as fast there as in JavaScript.
    ignores: [...testFiles, "libs/base/src/checksum.ts", "libs/base/src/timers.ts"],
    rules: {
      "no-restricted-syntax": [
        "error",
        ...failsWhenLarge,
        { selector: "ImportDeclaration[source.value=/^node:/]", message: "base stays free of I/O." },
      ],
    },
  },
);
