// Bundles each program, each thread and each published library into one file. The bundle of a program
// replaces what tsc has written for its `main.ts`. No name is shortened, so stack traces are readable without
// source maps.
import { spawnSync } from "node:child_process";
import { writeFile } from "node:fs/promises";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { LICENCES_FILE, packageLicences, packagesIn } from "../release/licences.mjs";
import { keepErrorListeners, withoutRequire, writeModuleEntry } from "./package-entries.mjs";
import { projects, root } from "./projects.mjs";

export const PROGRAMS = ["quorate", "raft-node", "kv-gateway", "watch-fanout", "backup-agent"];
/** The parts of `quorate`, of which its `main.ts` loads one. They are beside the program's file. */
export const PARTS = Object.fromEntries(
  ["member", "etcdctl-commands", "all-commands"].map((name) => [
    `${name}.part`,
    `services/quorate/src/${name}.part.ts`,
  ]),
);
/**
 * OpenTelemetry's SDK. These bundles are beside each program's file, and only a process that exports loads
 * them.
 */
export const TELEMETRY = Object.fromEntries(
  ["tracing.part", "threads/otlp-thread"].map((name) => [name, `libs/telemetry/src/${name}.ts`]),
);
/**
 * The threads of the services. A service looks for its threads in the directory `threads` beside the
 * program's file.
 */
const THREADS_OF = {
  "raft-node": ["threads/log-writer-thread", "threads/applier-thread", "threads/reader-thread"],
  "kv-gateway": ["threads/password-thread", "threads/audit-thread"],
};

/** The sources of all threads by their path in a program's directory, without the suffix. */
export const THREADS = Object.assign({}, ...Object.keys(THREADS_OF).map(threadsOf));

function threadsOf(service) {
  return Object.fromEntries(THREADS_OF[service].map((name) => [name, `services/${service}/src/${name}.ts`]));
}

/**
 * Our packages are bundled from their sources, because esbuild can't leave out unused parts of the CommonJS
 * that tsc writes. `sideEffects` in each package.json lets it leave out the files that a program doesn't use.
 */
const SOURCES = Object.fromEntries([
  ...projects().map(({ name, directory }) => [`@quorate/${name}`, `./${directory}/src/index.ts`]),
  ["@quorate/client/internal", "./libs/client/src/internal.ts"],
]);

/** This package looks for its native library beside itself. */
const NATIVE = ["koffi"];

/** The code that browsers run. Gateways carry it as text, so a program stays one file. */
async function bundlePage() {
  const main = await bundleForBrowsers(["libs/web-ui/src/main.tsx", "libs/web-ui/src/page.css"], {
    kubernetes: "./libs/web-ui/src/decoder/loaded-decoder.ts",
  });
  const decoder = await bundleForBrowsers(["libs/web-ui/src/decoder/main.ts"], {
    kubernetes: "./libs/kubernetes/src/index.ts",
    globalName: "quorateDecoder",
  });
  return {
    script: main.textOf(".js"),
    style: main.textOf(".css"),
    decoder: decoder.textOf(".js"),
    packages: [...main.packages, ...decoder.packages],
  };
}

/** @param options `kubernetes` is the file that stands for `@quorate/kubernetes`. */
async function bundleForBrowsers(entryPoints, { kubernetes, globalName }) {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints,
    globalName,
    outdir: "page",
    write: false,
    metafile: true,
    bundle: true,
    minify: true,
    charset: "utf8",
    target: "es2023",
    // The other files of libs/base and libs/lifecycle need Node.
    alias: {
      "@quorate/base": "./libs/base/src/browser.ts",
      "@quorate/inspection": "./libs/inspection/src/index.ts",
      "@quorate/kubernetes": kubernetes,
      "@quorate/lifecycle": "./libs/lifecycle/src/advice/remedy.ts",
      "@quorate/queue": "./libs/queue/src/index.ts",
      "@quorate/quorum": "./libs/quorum/src/index.ts",
    },
    logLevel: "warning",
  });
  const textOf = (suffix) => outputFiles.find(({ path }) => path.endsWith(suffix)).text;
  return { textOf, packages: packagesIn(metafile) };
}

let page;

/** The directory may be an unpacked archive, even inside another repository. Then the commit is unknown. */
function commitOfCheckout() {
  const describe = ["--git-dir=.git", "describe", "--always", "--dirty", "--abbrev=8", "--exclude=*"];
  return spawnSync("git", describe, { cwd: root, encoding: "utf8" }).stdout?.trim() || "unknown";
}

const commit = process.env.QUORATE_COMMIT || commitOfCheckout();

/**
 * @param entryPoints Files of the workspace by their path in `outdir`, without the suffix.
 * @param options More options for esbuild.
 * @returns The directories of the npm packages in the bundles.
 */
export async function bundle(entryPoints, outdir, { alias, ...options } = {}) {
  const { script, style, decoder, packages } = await (page ??= bundlePage());
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints,
    outdir,
    metafile: true,
    bundle: true,
    platform: "node",
    target: "node26",
    format: "cjs",
    alias: { ...SOURCES, ...alias },
    // `import()` of a module of Node becomes `require`, which needs no second loader.
    supported: { "dynamic-import": false },
    mainFields: ["module", "main"],
    define: {
      PAGE_SCRIPT: JSON.stringify(script),
      PAGE_STYLE: JSON.stringify(style),
      PAGE_DECODER: JSON.stringify(decoder),
      BUILT_COMMIT: JSON.stringify(commit),
      // Removes the AMD branch of packages such as `long`. An application's webpack takes that branch, and
      // replaces the exports of our whole bundle with those of the package.
      define: "undefined",
    },
    // The licences have a file of their own.
    legalComments: "none",
    logLevel: "warning",
    ...options,
  });
  const hasPage = Object.keys(metafile.inputs).some((file) => file.endsWith("/web-ui-code.ts"));
  return [...packagesIn(metafile), ...(hasPage ? packages : [])];
}

/** Keeps each part out of the bundle that imports it. The program loads the part from its own directory. */
const partsBeside = {
  name: "parts-beside",
  setup: ({ onResolve }) =>
    onResolve({ filter: /\.part\.js$/ }, ({ path }) => ({ path: `./${basename(path)}`, external: true })),
};

/** Like {@link bundle}, for the programs. Without spaces and comments, a command starts a sixth faster. */
export function bundleProgram(entryPoints, outdir, { plugins = [], ...options }) {
  return bundle(entryPoints, outdir, {
    ...options,
    plugins: [partsBeside, ...plugins],
    minifyWhitespace: true,
    lineLimit: 200,
  });
}

/** The client library as other projects install it: one file, without the packages of this workspace. */
async function bundleClient() {
  const directory = join(root, "libs/client/dist/package");
  const packages = await Promise.all([
    bundle({ index: "libs/client/src/index.ts" }, directory, {
      // An application may hand its own connection to the client, so they share this package if they can.
      plugins: [withoutRequire({ nats: "./nats.js" })],
    }),
    bundle({ nats: "nats" }, directory, { plugins: [withoutRequire(), keepErrorListeners] }),
  ]);
  await writeModuleEntry(directory, "index");
  await writeFile(join(directory, LICENCES_FILE), packageLicences(packages.flat()));
}

/**
 * `@quorate/testcontainers` has a file for each import path. `index` takes from `local` what that has, so
 * both throw the same errors.
 */
async function bundleTestcontainers() {
  const directory = join(root, "libs/testcontainers/dist/package");
  for (const name of ["local", "index"]) {
    const external = {
      name: "external",
      setup({ onResolve }) {
        onResolve({ filter: /^(?:@quorate\/client|testcontainers)$/ }, ({ path }) => ({
          path,
          external: true,
        }));
        onResolve({ filter: /^\.\/local$|\/errors$/ }, ({ importer }) =>
          name === "index" && importer.startsWith(join(root, "libs/testcontainers"))
            ? { path: "./local.js", external: true }
            : undefined,
        );
      },
    };
    await bundle({ [name]: `libs/testcontainers/src/${name}.ts` }, directory, {
      plugins: [external, withoutRequire()],
    });
    await writeModuleEntry(directory, name, "..");
  }
}

async function bundlePrograms() {
  const programs = PROGRAMS.map((name) => [`services/${name}/dist/main`, `services/${name}/src/main.ts`]);
  const parts = Object.entries(PARTS).map(([name, source]) => [`services/quorate/dist/${name}`, source]);
  const threads = Object.keys(THREADS_OF).flatMap((service) =>
    // `quorate member` runs all services in one process.
    [service, "quorate"].flatMap((program) =>
      Object.entries(threadsOf(service)).map(([name, source]) => [
        `services/${program}/dist/${name}`,
        source,
      ]),
    ),
  );
  const telemetry = PROGRAMS.flatMap((program) =>
    Object.entries(TELEMETRY).map(([name, source]) => [`services/${program}/dist/${name}`, source]),
  );
  const entryPoints = Object.fromEntries([...programs, ...parts, ...threads, ...telemetry]);
  const packages = await bundleProgram(entryPoints, root, {
    external: NATIVE,
  });
  await writeFile(join(root, "services/quorate/dist", LICENCES_FILE), packageLicences(packages));
}

/** For `engine.mjs`, which also runs where tsc has not run. */
function bundleEngineFile() {
  const entryPoints = { "engine-file.bundle": "libs/storage-rocksdb/src/engine-file.ts" };
  return bundle(entryPoints, join(root, "libs/storage-rocksdb/dist"), { external: NATIVE });
}

export function bundleAll() {
  return Promise.all([bundlePrograms(), bundleEngineFile(), bundleClient(), bundleTestcontainers()]);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await bundleAll();
