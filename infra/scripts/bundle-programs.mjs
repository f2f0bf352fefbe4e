// Bundles each program into one file, which replaces the output of tsc for its `main.ts`. A process then starts in half the time, because it
// loads one module in place of a thousand. The bundles stay readable, so they need no source maps, which are slow to load.
import { existsSync } from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";
import { LICENCES_FILE, packageLicences, packagesIn } from "../release/licences.mjs";
import { withDirectImports } from "./direct-imports.cjs";
import { projects } from "./projects.mjs";

export const root = resolve(dirname(fileURLToPath(import.meta.url)), "../..");

export const PROGRAMS = ["quorate", "raft-node", "kv-gateway", "watch-fanout", "backup-agent"];
/** The threads of the services. A service looks for its threads in this folder beside the program's file. */
const THREADS_OF = {
  "raft-node": ["threads/log-writer-thread", "threads/applier-thread", "threads/reader-thread"],
  "kv-gateway": ["threads/password-thread", "threads/audit-thread"],
};

/** The sources of all threads by their path in a program's folder, without the suffix. */
export const THREADS = Object.assign({}, ...Object.keys(THREADS_OF).map(threadsOf));

function threadsOf(service) {
  return Object.fromEntries(THREADS_OF[service].map((name) => [name, `services/${service}/src/${name}.ts`]));
}

const FOLDERS = new Map(projects().map(({ name, folder }) => [name, folder]));

/** Resolves our packages to their sources: esbuild can't leave out unused parts of the CommonJS modules that tsc makes. */
const sources = {
  name: "sources",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^@quorate\/[\w-]+$/ }, ({ path }) => {
      const name = path.slice("@quorate/".length);
      return { path: join(root, FOLDERS.get(name), "src/index.ts"), sideEffects: false };
    });
    onLoad({ filter: /\.ts$/ }, async ({ path }) => ({
      contents: withDirectImports(await readFile(path, "utf8")),
      loader: "ts",
    }));
  },
};

/** The code that browsers run. Gateways carry it as text, so a program stays one file. */
async function bundlePage() {
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    entryPoints: ["libs/page/src/main.tsx", "libs/page/src/page.css"],
    outdir: "page",
    write: false,
    metafile: true,
    bundle: true,
    minify: true,
    target: "es2023",
    // The rest of libs/base needs Node.
    alias: {
      "@quorate/base": "./libs/base/src/bytes.ts",
      "@quorate/inspection": "./libs/inspection/src/index.ts",
    },
    logLevel: "warning",
  });
  const textOf = (suffix) => outputFiles.find(({ path }) => path.endsWith(suffix)).text;
  return { script: textOf(".js"), style: textOf(".css"), packages: packagesIn(metafile) };
}

let page;

/**
 * @param entryPoints Files of the workspace by their path in `outdir`, without the suffix.
 * @param options More options for esbuild. These plugins come first.
 * @returns The folders of the npm packages in the bundles.
 */
export async function bundle(entryPoints, outdir, { plugins = [], ...options }) {
  const { script, style, packages } = await (page ??= bundlePage());
  const { metafile } = await build({
    absWorkingDir: root,
    entryPoints,
    outdir,
    metafile: true,
    bundle: true,
    platform: "node",
    target: "node24",
    format: "cjs",
    // `import()` of a module of Node becomes `require`, which needs no second loader.
    supported: { "dynamic-import": false },
    mainFields: ["module", "main"],
    define: { PAGE_SCRIPT: JSON.stringify(script), PAGE_STYLE: JSON.stringify(style) },
    plugins: [...plugins, sources],
    logLevel: "warning",
    ...options,
  });
  const scripts = Object.keys(metafile.outputs).filter((path) => path.endsWith(".js"));
  await Promise.all(scripts.map((path) => escapeComments(resolve(root, path))));
  return [...packages, ...packagesIn(metafile)];
}

/**
 * V8 keeps the source of a program in memory, with two bytes for each character unless all of them fit into one. esbuild escapes
 * other characters in strings, but not in comments.
 */
async function escapeComments(path) {
  const escape = (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  const text = await readFile(path, "utf8");
  await writeFile(
    path,
    text.replace(/^ *(?:\/?\*|\/\/).*$/gm, (comment) => comment.replace(/[^\0-\x7f]/g, escape)),
  );
}

/** The client library as other projects install it: one file, without the packages of this workspace. */
function bundleClient() {
  return bundle({ "libs/client/dist/package/index": "libs/client/src/index.ts" }, root, {
    target: "node20",
    external: ["nats", "protobufjs", "long"],
  });
}

/** Leaves out the files whose exports aren't used, although they may do something when they load. */
const onlyUsedFiles = {
  name: "only-used-files",
  setup: ({ onResolve }) =>
    onResolve({ filter: /^\./ }, ({ path, resolveDir, kind }) => {
      const source = `${join(resolveDir, path)}.ts`;
      return kind !== "entry-point" && existsSync(source) ? { path: source, sideEffects: false } : undefined;
    }),
};

/** The one file of `@quorate/testcontainers` that imports packages of this workspace. */
function bundleTestcontainers() {
  const path = (folder) => `libs/testcontainers/${folder}/cluster/bundled`;
  return bundle({ [path("dist")]: `${path("src")}.ts` }, root, {
    target: "node20",
    plugins: [onlyUsedFiles],
  });
}

async function bundlePrograms() {
  const entryPoints = Object.fromEntries([
    ...PROGRAMS.map((name) => [`services/${name}/dist/main`, `services/${name}/src/main.ts`]),
    ...Object.keys(THREADS_OF).flatMap((service) =>
      // `quorate member` runs all services in one process.
      [service, "quorate"].flatMap((program) =>
        Object.entries(threadsOf(service)).map(([name, source]) => [
          `services/${program}/dist/${name}`,
          source,
        ]),
      ),
    ),
  ]);
  // These packages look for their native libraries beside themselves.
  const packages = await bundle(entryPoints, root, { external: ["@nxtedition/rocksdb", "koffi"] });
  await writeFile(join(root, "services/quorate/dist", LICENCES_FILE), packageLicences(packages));
}

export function bundleAll() {
  return Promise.all([bundlePrograms(), bundleClient(), bundleTestcontainers()]);
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  await ({ client: bundleClient, testcontainers: bundleTestcontainers }[process.argv[2]] ?? bundleAll)();
