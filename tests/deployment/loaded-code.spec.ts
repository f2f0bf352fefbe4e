import { cpSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { run, type Finished } from "../harness/child-process";
import { MemberCluster } from "../harness/member-cluster";
import { nodeExecutable, repositoryRoot, serviceMain } from "../harness/repository";
import { temporaryFolder, type TemporaryFolder } from "../harness/temporary-folder";

// Goal: commands start quickly, and a member keeps little code. Method: what a process loads is counted, because its time varies.

interface Loaded {
  readonly parts: readonly string[];
  /** The parts whose bytecode V8 has accepted. */
  readonly compiled: readonly string[];
  readonly kib: number;
  /** Those of Node. */
  readonly modules: readonly string[];
}

const SMALL = "etcdctl-commands.part.js";
const NATS = "nats.part.js";
/** Each takes Node several milliseconds. `tls` also reads all trusted certificates. */
const SLOW_MODULES = ["tls", "http2", "https"];
const main = serviceMain("quorate");

let folder: TemporaryFolder;
let members: MemberCluster;

const reporting = (name: string): Record<string, string> => ({
  NODE_OPTIONS: `--require ${JSON.stringify(join(__dirname, "report-loaded-code.cjs"))}`,
  LOADED_CODE_FILE: join(folder.path, name),
});
const reportOf = (name: string): Loaded =>
  JSON.parse(readFileSync(join(folder.path, name), "utf8")) as Loaded;
const slowIn = ({ modules }: Loaded, more: readonly string[] = []): string[] =>
  [...SLOW_MODULES, ...more].filter((name) => modules.includes(name));

/** @param program A script of JavaScript, or the command itself. */
async function loadedBy(program: string, ...words: readonly string[]): Promise<Loaded & Finished> {
  const [file, ...args] = [...(program.endsWith(".js") ? [nodeExecutable] : []), program, ...words];
  const finished = await run(file!, args, { timeoutMs: 30_000, environment: reporting("command") });
  return { ...finished, ...reportOf("command") };
}

beforeAll(async () => {
  folder = await temporaryFolder("loaded-code");
  members = await MemberCluster.plan({ members: 1, environment: reporting("member") });
  members.startFounders();
  await members.leader();
});
afterAll(async () => {
  await members[Symbol.asyncDispose]();
  await folder[Symbol.asyncDispose]();
});

describe("the code that is loaded", () => {
  it.each([
    ["put a b --endpoints ADDRESS", 0, [SMALL]],
    ["--endpoints ADDRESS member list", 0, [SMALL]],
    ["lease grant 60 --endpoints ADDRESS", 0, [SMALL]],
    ["get a --data-dir FOLDER", 0, [SMALL, NATS]],
    ["version", 0, [SMALL]],
    ["--help", 0, [SMALL]],
    ["endpoint health", 2, [SMALL]],
  ])("by `quorate %s` is small and compiled already", async (line, exitCode, parts) => {
    const { address, dataDir } = members.planOf("m1");
    const words = line.split(" ").map((word) => ({ ADDRESS: address, FOLDER: dataDir })[word] ?? word);
    const loaded = await loadedBy(join(repositoryRoot, "services/quorate/bin/quorate"), ...words);
    expect(loaded).toMatchObject({ exitCode, parts, compiled: parts });
    expect(loaded.kib).toBeLessThan(1200);
    expect(slowIn(loaded)).toEqual([]);
  });

  it("by other commands has no package that they don't use", async () => {
    const parts = ["all-commands.part.js"];
    expect(await loadedBy(main, "completion", "bash")).toMatchObject({ exitCode: 0, parts, compiled: parts });
  });

  it("by an import of the client library is one small file", async () => {
    const loaded = await loadedBy(join(repositoryRoot, "libs/client/dist/package/index.js"));
    expect(loaded.exitCode).toBe(0);
    expect(loaded.kib).toBeLessThan(540);
    expect(slowIn(loaded, ["crypto", "zlib"])).toEqual([]);
  });

  it("by a member has no commands, and nothing of features that are off", async () => {
    await members.stop("m1");
    const loaded = reportOf("member");
    expect(loaded.parts).toEqual(["member.part.js", NATS]);
    expect(loaded.kib).toBeLessThan(3200);
    expect(slowIn(loaded)).toEqual([]);
    const threads = ["applier", "log-writer", "reader"].map((name) =>
      join(dirname(main), `threads/${name}-thread.js`),
    );
    expect(threads.reduce((sum, file) => sum + statSync(file).size, 0) / 1024).toBeLessThan(1200);
  });
});

describe("an uncaught error of the client library", () => {
  it.each(["client.QuorateClient.connect({ servers: 5 })", "client.prefix(null)"])(
    "in %s is printed without a line of minified code",
    async (call) => {
      const library = JSON.stringify(join(repositoryRoot, "libs/client/dist/package/index.js"));
      const script = `const client = require(${library}); ${call}`;
      const { stderr } = await run(nodeExecutable, ["-e", script], { timeoutMs: 30_000 });
      expect(stderr.trimStart()).toMatch(/^QuorateError: /);
    },
  );
});

describe("a command", () => {
  it("lists the same commands in its help as the whole program", async () => {
    // With a second word, all commands are loaded.
    const [listed, whole] = [await loadedBy(main, "--help"), await loadedBy(main, "--help", "--help")];
    expect([listed.stdout, listed.parts]).toEqual([
      whole.stdout,
      expect.not.arrayContaining([...whole.parts]),
    ]);
  });

  it.each([
    [
      "damaged bytecode",
      "etcdctl-commands.part.bytecode",
      (bytes: Buffer) => bytes.fill(0, 5000, 50_000),
      "Runs",
    ],
    ["empty bytecode", "etcdctl-commands.part.bytecode", () => "", "Runs"],
    [
      "a source of the same length",
      SMALL,
      (bytes: Buffer) => bytes.toString().replace("Runs Quorate", "Owns Quorate"),
      "Owns",
    ],
  ])("compiles its source after a change to %s", async (what, file, change, word) => {
    const copy = join(folder.path, what, "quorate/dist");
    mkdirSync(copy, { recursive: true });
    for (const name of readdirSync(dirname(main)).filter((one) =>
      /^(?:main\.js$|etcdctl-commands\.part|command-list\.part)/.test(one),
    ))
      cpSync(join(dirname(main), name), join(copy, name));
    writeFileSync(join(copy, file), change(readFileSync(join(copy, file))));
    expect(await loadedBy(join(copy, "main.js"), "--help")).toMatchObject({
      exitCode: 0,
      compiled: [],
      stdout: expect.stringContaining(`${word} Quorate`) as string,
    });
  });
});
