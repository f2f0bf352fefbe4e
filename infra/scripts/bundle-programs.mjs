// Bundles each program into one file, which replaces the output of tsc for its `main.ts`, and into parts that are loaded when they are
// used. Functions keep their names, so the bundles need no source maps, which are slow to load.
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { build } from "esbuild";
import { LICENCES_FILE, packageLicences, packagesIn } from "../release/licences.mjs";
import { withDirectImports } from "./direct-imports.cjs";
import { LazyImports, partLoadingCode } from "./lazy-parts.mjs";
import { withoutRequire, writeModuleEntry } from "./package-entries.mjs";
import { projects } from "./projects.mjs";
import { codecsPlaceholder, withUsedCodecs } from "./used-codecs.mjs";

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

/** Parts with our own code. Each has its own copy of all that it imports, so only plain values may pass between them. */
const OWN_PARTS = {
  member: "services/member/src/run-member",
  "etcdctl-commands": "services/quorate/src/run-etcdctl-command",
  "all-commands": "services/quorate/src/run-any-command",
  backup: "services/member/src/recovery/open-backup",
  page: "services/kv-gateway/src/front/http/page-code",
};
/** Parts with packages that many processes never use. Packages that work together share a part. */
const PACKAGE_PARTS = {
  nats: ["nats"],
  s3: [
    ...[
      "@aws-sdk/client-s3",
      "@aws-sdk/credential-provider-node",
      "@aws-sdk/credential-provider-web-identity",
    ],
    ...["@smithy/core/retry", "@smithy/core/config"],
  ],
  tracing: ["api", "exporter-trace-otlp-proto", "resources", "sdk-trace"].map(
    (name) => `@opentelemetry/${name}`,
  ),
  certificates: ["@peculiar/asn1-schema", "@peculiar/asn1-x509"],
  jwt: ["fast-jwt"],
  yaml: ["yaml"],
  table: ["cli-table3"],
  "pretty-log": ["pino-pretty"],
};
/** Parts that short commands load. They come with bytecode, for which each runs once with these words. */
const COMPILED_PARTS = { "etcdctl-commands": ["get", "--help"], "all-commands": ["--help"], nats: [] };
/** Modules of Node that take long to load. */
const SLOW_MODULES =
  /^node:(?:child_process|crypto|dns|fs\/promises|http|http2|https|readline|tls|worker_threads)(?:\/|$)/;

const FOLDERS = new Map(projects().map(({ name, folder }) => [name, folder]));

/** Resolves our packages to their sources: esbuild can't leave out unused parts of the CommonJS modules that tsc makes. */
const sources = (lazy) => ({
  name: "sources",
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^@quorate\/[\w-]+$/ }, ({ path }) => {
      const name = path.slice("@quorate/".length);
      return { path: join(root, FOLDERS.get(name), "src/index.ts"), sideEffects: false };
    });
    onLoad({ filter: /\.ts$/ }, async ({ path }) => {
      const source = withDirectImports(await readFile(path, "utf8"));
      return { contents: lazy?.rewrite(source, path) ?? source, loader: "ts" };
    });
  },
});

/**
 * Leaves out two thirds of the package `nats`: its client of JetStream, and its signing, which Node does for us. It also loads TLS only
 * for a connection with TLS, because Node reads all trusted certificates at that moment.
 */
const smallNats = {
  name: "small-nats",
  setup({ onLoad }) {
    const unused =
      /[\\/]nats[\\/]lib[\\/](?:jetstream[\\/](?:mod|internal_mod|jsm|jsclient|kv)|nats-base-client[\\/]nkeys)\.js$/;
    onLoad({ filter: unused }, () => ({ contents: "module.exports = {};" }));
    // Its main file only adds what Node 14 lacks, and loads Node's web streams to find out.
    onLoad({ filter: /[\\/]nats[\\/]lib[\\/]src[\\/]mod\.js$/ }, () => ({
      contents: 'module.exports = { ...require("../nats-base-client/mod"), ...require("./connect") };',
    }));
    onLoad({ filter: /[\\/]nats[\\/]lib[\\/]src[\\/]node_transport\.js$/ }, async ({ path }) => ({
      contents: (await readFile(path, "utf8"))
        .replace('const tls_1 = require("tls");', "")
        .replace("this.socket instanceof tls_1.TLSSocket", "this.socket?.encrypted === true")
        .replaceAll("tls_1.", 'require("tls").'),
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
    // The other files of libs/base and libs/lifecycle need Node.
    alias: {
      "@quorate/base": "./libs/base/src/bytes.ts",
      "@quorate/inspection": "./libs/inspection/src/index.ts",
      "@quorate/lifecycle": "./libs/lifecycle/src/remedy.ts",
    },
    logLevel: "warning",
  });
  const textOf = (suffix) => outputFiles.find(({ path }) => path.endsWith(suffix)).text;
  return { script: textOf(".js"), style: textOf(".css"), packages: packagesIn(metafile) };
}

let page;

/**
 * @param entryPoints Files of the workspace by their path in `outdir`, without the suffix.
 * @param options More options for esbuild. These plugins come first. `lazy`: the {@link LazyImports}.
 * @returns The folders of the npm packages in the bundles.
 */
export async function bundle(entryPoints, outdir, { plugins = [], lazy, ...options }) {
  const { script, style } = await (page ??= bundlePage());
  const { metafile, outputFiles } = await build({
    write: false,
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
    plugins: [...plugins, lazy?.plugin, !options.sourcemap && codecsPlaceholder, sources(lazy)].filter(
      Boolean,
    ),
    // V8 keeps the source in memory. The licences have a file of their own.
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: 200,
    legalComments: "none",
    logLevel: "warning",
    ...options,
  });
  const write = async ({ path, contents }) => {
    await mkdir(dirname(path), { recursive: true });
    await writeFile(
      path,
      path.endsWith(".js") ? await withUsedCodecs(Buffer.from(contents).toString()) : contents,
    );
  };
  await Promise.all(outputFiles.map(write));
  return packagesIn(metafile);
}

/**
 * Bundles programs, their threads and their parts.
 *
 * @param folders `parts`: where the parts are written. `seenFromProgram`: the same folder, relative to that of each program.
 * @returns The folders of the npm packages in the bundles.
 */
export async function bundleWithParts({ programs, threads }, outdir, folders, { banner, ...options }) {
  const partOf = (module) =>
    Object.entries({ ...OWN_PARTS, ...PACKAGE_PARTS }).find(([, modules]) =>
      [modules].flat().includes(module),
    )?.[0];
  const lazy = new LazyImports(root, (module) => {
    if (SLOW_MODULES.test(module) || module === "protobufjs/light") return `require("${module}")`;
    const part = partOf(module);
    return part && partLoadingCode(folders.seenFromProgram, part, module);
  });
  const bundleParts = (parts, sourceOf) => {
    const partSources = {
      name: "parts",
      setup({ onResolve, onLoad }) {
        onResolve({ filter: /^part:/ }, ({ path }) => ({
          path: path.slice("part:".length),
          namespace: "part",
        }));
        onLoad({ filter: /./, namespace: "part" }, ({ path }) => ({
          contents: sourceOf(parts[path]),
          resolveDir: root,
        }));
      },
    };
    const entryPoints = Object.fromEntries(
      Object.keys(parts).map((name) => [`${name}.part`, `part:${name}`]),
    );
    const plugins = [...(options.plugins ?? []), partSources, smallNats];
    return bundle(entryPoints, folders.parts, { ...options, plugins, lazy });
  };
  const ofThreads = bundle(threads, outdir, options);
  // A part has only those exports of its packages that the bundles before it use.
  const packages = [
    ...(await bundle(programs, outdir, { ...options, ...(banner && { banner }), lazy })),
    ...(await bundleParts(
      OWN_PARTS,
      (module) => `import * as all from "./${module}.ts"; export const modules = { "${module}": all };`,
    )),
    ...(await bundleParts(PACKAGE_PARTS, (modules) => lazy.partSource(modules))),
    ...(await ofThreads),
    ...(await page).packages,
  ];
  await Promise.all(
    Object.entries(COMPILED_PARTS).map(([name, words]) =>
      writeBytecode(join(folders.parts, `${name}.part.js`), words),
    ),
  );
  return packages;
}

/** The Node that will run the programs must make it. Without that one, the programs compile their code at each start. */
async function writeBytecode(file, words) {
  const pinned = join(root, "node_modules/.bin/node");
  const node = existsSync(pinned) ? pinned : process.execPath;
  // Bytecode is valid only for the flags that it was made with.
  const env = { ...process.env, NODE_OPTIONS: "" };
  await promisify(execFile)(node, [join(root, "infra/scripts/write-bytecode.cjs"), file, ...words], { env });
}

/** The client library as other projects install it: one file, without the packages of this workspace. */
async function bundleClient() {
  const folder = join(root, "libs/client/dist/package");
  const packages = await Promise.all([
    bundle({ index: "libs/client/src/index.ts" }, folder, {
      target: "node20",
      minifySyntax: true, // every application loads it
      // An application may hand its own connection to the client, so they share this package if they can.
      plugins: [withoutRequire({ nats: "./nats.js" })],
      lazy: new LazyImports(root, (module) =>
        /^(?:nats$|node:)/.test(module) ? `require("${module}")` : undefined,
      ),
    }),
    bundle({ nats: "nats" }, folder, { target: "node20", plugins: [withoutRequire(), smallNats] }),
  ]);
  const index = join(folder, "index.js");
  await writeFile(index, withQuietErrors(await readFile(index, "utf8")));
  await writeModuleEntry(folder, "index");
  await writeFile(join(folder, LICENCES_FILE), packageLicences(packages.flat()));
}

/** Node prints the line of an uncaught error above its message, unless the line has this comment. A minified line tells nothing. */
function withQuietErrors(source) {
  const failure = /(?<=^|[;{}):]|else )throw [a-z]\w{4}|\bnew \w+Error\(/;
  const quiet = (line) => line.replace(failure, "/*node-do-not-add-exception-line*/$&");
  return source.split("\n").map(quiet).join("\n");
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

/** `@quorate/testcontainers` has a file for each import path. `index` takes from `local` what that has, so both throw the same errors. */
async function bundleTestcontainers() {
  const folder = join(root, "libs/testcontainers/dist/package");
  for (const name of ["local", "index"]) {
    const shared = {
      name: "shared",
      setup({ onResolve, onLoad }) {
        // Direct imports would lead into the sources of the client library.
        onLoad({ filter: /testcontainers[\\/]src[\\/]/ }, async ({ path }) => ({
          contents: await readFile(path),
          loader: "ts",
        }));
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
    await bundle({ [name]: `libs/testcontainers/src/${name}.ts` }, folder, {
      target: "node20",
      plugins: [shared, withoutRequire(), onlyUsedFiles],
      minifyWhitespace: false,
    });
    await writeModuleEntry(folder, name, "..");
  }
}

/** Tells an installed package which Node to fetch on each platform. */
async function writeNodePackages(file) {
  const { packages } = JSON.parse(await readFile(join(root, "package-lock.json"), "utf8"));
  const entries = Object.keys(packages["services/quorate"].optionalDependencies).map((name) => {
    const { os, cpu, version, integrity } = packages[`node_modules/${name}`];
    return [`${os}-${cpu}`, { name, version, integrity }];
  });
  await writeFile(file, JSON.stringify(Object.fromEntries(entries), null, 2));
}

async function bundlePrograms() {
  const programs = Object.fromEntries(
    PROGRAMS.map((name) => [`services/${name}/dist/main`, `services/${name}/src/main.ts`]),
  );
  const threads = Object.fromEntries(
    Object.keys(THREADS_OF).flatMap((service) =>
      // `quorate member` runs all services in one process.
      [service, "quorate"].flatMap((program) =>
        Object.entries(threadsOf(service)).map(([name, source]) => [
          `services/${program}/dist/${name}`,
          source,
        ]),
      ),
    ),
  );
  const folders = { parts: join(root, "services/quorate/dist"), seenFromProgram: "../../quorate/dist" };
  // These packages look for their native libraries beside themselves.
  const packages = await bundleWithParts({ programs, threads }, root, folders, {
    external: ["@nxtedition/rocksdb", "koffi"],
  });
  await writeFile(join(root, "services/quorate/dist", LICENCES_FILE), packageLicences(packages));
  await writeNodePackages(join(folders.parts, "node-packages.json"));
}

export function bundleAll() {
  return Promise.all([bundlePrograms(), bundleClient(), bundleTestcontainers()]);
}

if (process.argv[1] === fileURLToPath(import.meta.url)) await bundleAll();
