// Turns proto/**/*.proto into static protobufjs modules with their types. libs/protocol/gen has the protocol,
// and the reflection data that the JSON mapping walks. libs/etcd-data/gen has the messages in etcd's files,
// which only a member needs. Does nothing when neither the protos, nor the generator, nor this script have
// changed.
//
// Runs on any Node from 18, since `npm install` may run on an older one than the services do.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import { dirname, join, relative, resolve } from "node:path";
import { fileURLToPath } from "node:url";

const script = fileURLToPath(import.meta.url);
const root = resolve(dirname(script), "../..");
const protoRoot = join(root, "proto");
const require = createRequire(import.meta.url);
const cliManifest = require.resolve("protobufjs-cli/package.json");
const pbjs = join(dirname(cliManifest), "bin/pbjs");

const all = protoFilesIn(protoRoot).filter((name) => !name.startsWith("google/"));
const ofFiles = all.filter((name) => name.startsWith("etcd-files/"));
const ofProtocol = all.filter((name) => !ofFiles.includes(name));
// Only what the services use: messages are built as plain objects, checked by their types, and framed by gRPC
// or NATS.
const UNUSED = ["create", "verify", "convert", "delimited", "typeurl", "service"];

generate("libs/protocol/gen", ofProtocol, (run, out) => {
  run(staticModule(join(out, "protocol.js"), "quorate", UNUSED));
  // The JSON names are the names in the protos; the static module's are camel case.
  run(["--target", "json", "--keep-case", "--out", join(out, "protocol.json")]);
});
generate("libs/etcd-data/gen", ofFiles, (run, out) => {
  run(staticModule(join(out, "log.js"), "etcd-files", [...UNUSED, "encode"]));
});

/** Fills `directory` with the files that `make` writes, unless they are up to date. */
function generate(directory, protos, make) {
  const target = join(root, directory);
  const stampFile = join(target, "stamp");
  const stamp = stampOf([...protos.map((name) => join(protoRoot, name)), cliManifest, script]);
  if (existsSync(stampFile) && readFileSync(stampFile, "utf8") === stamp) return;
  mkdirSync(target, { recursive: true });
  // Built aside and moved in, so that whoever reads gen/ meanwhile never sees half a file.
  const building = mkdtempSync(join(target, "building-"));
  const sources = join(building, "proto");
  try {
    copyProtos(protos, sources);
    make((options) => runPbjs(protos, sources, options), building);
    for (const name of readdirSync(building).filter((made) => made !== "proto"))
      renameSync(join(building, name), join(target, name));
    writeFileSync(stampFile, stamp);
  } finally {
    rmSync(building, { recursive: true, force: true });
  }
}

function staticModule(file, rootName, without) {
  const kind = ["--target", "static-module", "--wrap", "commonjs", "--root", rootName];
  return [...kind, ...without.map((part) => `--no-${part}`), "--dts", "--out", file];
}

/**
 * Copies the proto files without the import of the annotations for HTTP. protoc needs it. protobufjs reads
 * the options without it, and would generate classes for all of descriptor.proto.
 */
function copyProtos(protos, directory) {
  for (const name of protos) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    const text = readFileSync(join(protoRoot, name), "utf8");
    writeFileSync(join(directory, name), text.replace('import "google/api/annotations.proto";', ""));
  }
}

function runPbjs(protos, sources, options) {
  // Both the files and the import root are relative: a file named in two ways would be read twice.
  execFileSync(process.execPath, [pbjs, ...options, "--path", ".", ...protos], {
    cwd: sources,
    stdio: ["ignore", "ignore", "inherit"],
  });
}

function protoFilesIn(directory) {
  return readdirSync(directory, { withFileTypes: true })
    .flatMap((entry) => {
      const path = join(directory, entry.name);
      if (entry.isDirectory()) return protoFilesIn(path);
      return entry.name.endsWith(".proto") ? [relative(protoRoot, path)] : [];
    })
    .sort();
}

function stampOf(files) {
  const hash = createHash("sha256");
  for (const file of files)
    hash.update(relative(root, file)).update("\0").update(readFileSync(file)).update("\0");
  return hash.digest("hex");
}
