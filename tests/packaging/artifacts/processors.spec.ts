import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { freePorts } from "../../harness/ports";
import { nodeExecutable, repositoryRoot, serviceMain } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { emulatedArchive, EMULATORS, type EmulatedArchive } from "./emulated-archive";
import { runToEnd, WITHIN_MS } from "./installed-member";
import { CLEAN_ENVIRONMENT, install } from "./local-member";
import { runExamples } from "./page-examples";
import { BUILD_MS, releaseFile } from "./release-files";
import { unpackImage } from "./unpack-image";

const ARCHITECTURES = ["arm64", "x64"] as const;
const START_MS = 120_000;
const CONTRACTS = ["rocks-key-value-store", "rocks-log-storage", "rocks-snapshot-storage", "wal-check"];

/** Bundles a program into the package of an archive, where it finds that archive's engines. */
async function bundleInto(program: string, entry: string): Promise<string> {
  const script = `const { bundle } = await import("./infra/scripts/bundle-programs.mjs");
    await bundle({ test: "${entry}" }, "${program}", { external: ["koffi"] });`;
  await install([nodeExecutable, "--input-type=module", "--eval", script], repositoryRoot);
  return join(program, "test.js");
}

jest.setTimeout(2 * WITHIN_MS);

// Goal: a release runs on arm64 and on x86-64 without AVX, and its data move between them. Method: its files
// run under qemu-user.
describe("a release on other processors", () => {
  let directory: TemporaryDirectory;
  const archives = {} as Record<"arm64" | "x64", EmulatedArchive>;

  beforeAll(async () => {
    directory = await temporaryDirectory("emulated");
    expect(await install(["qemu-x86_64", "--version"])).toMatch(/ version \d\d/); // 10 or newer
    for (const arch of ARCHITECTURES)
      archives[arch] = await emulatedArchive(arch, join(directory.path, arch));
  }, BUILD_MS + WITHIN_MS);
  afterAll(() => directory[Symbol.asyncDispose]());

  it.each(ARCHITECTURES)("keeps the contracts of the storage on %s", async (arch) => {
    const { program, node } = archives[arch];
    const entry = join(directory.path, "contracts.js");
    const specs = CONTRACTS.map((name) => join(repositoryRoot, `libs/storage-rocksdb/src/${name}.spec.ts`));
    const lines = specs.map((path) => `describe("${path}", () => void require("${path}"));`);
    writeFileSync(entry, [`require("${join(__dirname, "jest-globals.cjs")}");`, ...lines].join("\n"));
    const report = await install([node, "--test-reporter=tap", await bundleInto(program, entry)]);
    expect(report).toMatch(/^# pass \d{3}\n# fail 0$/m);
  });

  it("reads the compressed tables of each other engine", async () => {
    // No archive has the prebuilt engine, so this program finds it among the packages of the checkout.
    const prebuilt = { node: nodeExecutable, program: join(directory.path, "prebuilt") };
    mkdirSync(prebuilt.program);
    symlinkSync(join(repositoryRoot, "node_modules"), join(prebuilt.program, "node_modules"));
    const commands: [string, string][] = [];
    for (const { node, program } of [archives.arm64, archives.x64, prebuilt])
      commands.push([node, await bundleInto(program, join(__dirname, "compressed-store.ts"))]);
    for (const [at, writer] of commands.entries()) {
      const store = join(directory.path, `store-${at}`);
      const hash = await install([...writer, store]);
      expect(await install(["grep", "-rl", "--include=*.sst", "ZSTD", store])).toContain(".sst");
      for (const reader of commands.toSpliced(at, 1)) expect(await install([...reader, store])).toBe(hash);
    }
  });

  it("has an npm package that fetches RocksDB's sources, says what it needs, and keeps what is compiled", async () => {
    const project = join(directory.path, "npm");
    const flags = ["--no-audit", "--no-fund", "--prefer-offline", "--ignore-scripts", "--prefix", project];
    await install(["npm", "install", ...flags, await releaseFile(/^quorate-[\d.]+\.tgz$/)]);
    // As after its install script has failed.
    rmSync(join(project, "node_modules/@nxtedition"), { recursive: true });
    await using cluster = await MemberCluster.plan({ members: 1 });
    const main = serviceMain("quorate", join(project, "node_modules/quorate"));
    const check = async (variables: NodeJS.ProcessEnv) => {
      const words = ["check", "-o", "json", "--sync-ms", "0", "member", ...cluster.plans[0]!.flags];
      const { stdout, stderr } = await runToEnd([nodeExecutable, main, ...words], {
        ...CLEAN_ENVIRONMENT,
        ...variables,
      });
      return stderr + stdout;
    };
    const withoutAvx2 = { GLIBC_TUNABLES: "glibc.cpu.hwcaps=-AVX2" };
    const withoutCompiler = { XDG_CACHE_HOME: join(project, "cache"), CXX: "false" };

    expect(await check({ ...withoutAvx2, ...withoutCompiler })).toMatch(
      /^Fetching.*apt install g\+\+ make libzstd-dev/s,
    );
    // This compiler passes the check of the tools, but writes no file.
    expect(await check({ ...withoutAvx2, ...withoutCompiler, CXX: "true" })).toMatch(
      /^Compiling RocksDB.*about \d+ min.*failed/s,
    );
    expect(await check(withoutCompiler)).toContain("it loads");
    // The release has left the portable engine in this user's cache.
    expect(await check(withoutAvx2)).toContain("it loads");
    expect(await check({ ...withoutAvx2, ...withoutCompiler })).toContain("it loads");
  });

  it.each(ARCHITECTURES)("runs the README's examples on %s", async (arch) => {
    const { quorate, node } = archives[arch];
    const project = join(directory.path, `project-${arch}`);
    const client = await releaseFile(/client-.*\.tgz$/);
    await install([
      "npm",
      "install",
      "--no-audit",
      "--no-fund",
      "--prefer-offline",
      "--prefix",
      project,
      client,
    ]);
    mkdirSync(join(project, "node_modules/.bin"), { recursive: true });
    symlinkSync(quorate, join(project, "node_modules/.bin/quorate"));
    const [port, brokerPort] = await freePorts(2);
    const page = readFileSync(join(repositoryRoot, "README.md"), "utf8")
      .replaceAll(":2379", `:${port}`)
      .replaceAll(":4222", `:${brokerPort}`);
    const flags = ["--client-urls", `http://127.0.0.1:${port}`, "--broker-port", `${brokerPort}`];
    await install([quorate, "dev", "--detach", ...flags], project);
    try {
      await runExamples(page, { directory: project, node, stepMs: WITHIN_MS });
    } finally {
      await install([quorate, "dev", "stop"], project);
    }
  });

  it("has equal hashes in a mixed cluster, and after directories and a backup have changed their architecture", async () => {
    await using cluster = await MemberCluster.plan({
      members: 3,
      flags: ["--election-timeout", "5000", "--heartbeat-interval", "500"],
    });
    const native = join(directory.path, "native");
    mkdirSync(native);
    await install([
      "tar",
      "-xzf",
      await releaseFile(/linux-x64\.tar\.gz$/),
      "-C",
      native,
      "--strip-components=1",
    ]);
    const machines = [native, archives.arm64.directory, archives.x64.directory];
    const addresses = cluster.plans.map(({ address }) => address);
    const etcdctl = (...words: string[]) =>
      install([
        nodeExecutable,
        join(repositoryRoot, "services/quorate/bin/etcdctl.js"),
        ...words,
        "--command-timeout=60s",
      ]);
    /** Waits until the members serve. */
    const hashesAt = async (endpoints: string[], revision: number) => {
      const ask = () =>
        etcdctl("endpoint", "hashkv", `--rev=${revision}`, `--endpoints=${endpoints.join()}`, "-w", "json");
      const responses = await eventually("the hashes", { withinMs: START_MS, everyMs: 1000 }, ask);
      return (JSON.parse(responses) as { HashKV: { hash: number } }[]).map(({ HashKV }) => HashKV.hash);
    };
    const backups = [1, 2].map((at) => join(directory.path, `backup-${at}`));
    let [revision, hash] = [1, 0];

    for (const round of [0, 1]) {
      for (const [at, name] of cluster.initialMembers.entries())
        cluster.installArchive(name, machines[(at + round) % 3]!);
      cluster.startInitialMembers();
      const healthy = () => etcdctl("endpoint", "health", `--endpoints=${addresses.join()}`);
      await eventually("the members to serve", { withinMs: START_MS, everyMs: 1000 }, healthy);
      if (round > 0) expect(await hashesAt(addresses, revision)).toEqual([hash, hash, hash]);
      // The first bytes of these keys would sort differently if `char` had a sign on only one side.
      for (const [at, key] of ["a", "é", "z", "語", "~", "😀"].entries()) {
        await etcdctl("put", `${key}${round}`, key.repeat(20_000), `--endpoints=${addresses[at % 3]}`);
        revision += 1;
      }
      const hashes = await hashesAt(addresses, revision);
      expect(hashes[0]).not.toBe(hash);
      hash = hashes[0]!;
      expect(hashes).toEqual([hash, hash, hash]);
      if (round > 0)
        for (const [at, file] of backups.entries())
          await etcdctl("snapshot", "save", file, `--endpoints=${addresses[at]}`);
      // After a kill, the next engine has to read the write-ahead logs too.
      await Promise.all(cluster.initialMembers.map((name) => cluster.kill(name)));
    }

    // The member on arm64 has made the first backup, and the one on x86-64 the second.
    for (const [at, archive] of [archives.x64, archives.arm64].entries()) {
      await using restored = await MemberCluster.plan({ members: 1 });
      const { name, dataDir, peerUrl, address } = restored.plans[0]!;
      const flags = [`--name=${name}`, `--data-dir=${dataDir}`, `--initial-cluster=${name}=${peerUrl}`];
      flags.push(`--initial-advertise-peer-urls=${peerUrl}`, `--initial-cluster-token=${restored.name}`);
      await install([
        archive.node,
        join(archive.program, "services/quorate/bin/etcdutl.js"),
        "snapshot",
        "restore",
        backups[at]!,
        "--keep-revisions",
        ...flags,
      ]);
      restored.installArchive(name, archive.directory);
      restored.start(name);
      expect(await hashesAt([address], revision)).toEqual([hash]);
    }
  });

  it("tells a processor before x86-64-v2 what it lacks", async () => {
    const { node, program } = archives.x64;
    const main = serviceMain("quorate", program);
    const command = [
      "qemu-x86_64",
      "-cpu",
      "core2duo",
      `${node}-native`,
      "--max-semi-space-size=8",
      main,
    ] as const;
    await using cluster = await MemberCluster.plan({ members: 1 });
    const { stdout, stderr } = await runToEnd(
      [...command, "member", ...cluster.plans[0]!.flags],
      CLEAN_ENVIRONMENT,
    );
    expect(stdout + stderr).toContain("the processor is older than x86-64-v2");
  });

  it("has a Debian package for arm64 that names the libraries it needs", async () => {
    const fields = await install([
      "dpkg-deb",
      "--field",
      await releaseFile(/arm64\.deb$/),
      "Architecture",
      "Depends",
    ]);
    expect(fields).toMatch(
      /^Architecture: arm64\nDepends: libatomic1 .*libc6 \(>= 2\.34\).*libstdc\+\+6 \(>= 12\)/,
    );
  });

  it.each([
    ["arm64", /image-arm64/, "arm64"],
    ["x64", /image\.tar/, "amd64"],
  ] as const)("has an image for %s whose programs load", async (arch, pattern, architecture) => {
    const root = join(directory.path, `root-${arch}`);
    mkdirSync(root);
    expect(await unpackImage(await releaseFile(pattern), root)).toMatchObject({ architecture });
    const inImage = (path: string, ...words: string[]) =>
      runToEnd([...EMULATORS[arch], "-L", root, join(root, path), ...words], {
        ...CLEAN_ENVIRONMENT,
        XDG_CACHE_HOME: join(root, "cache"),
      });

    expect((await inImage("bin/sh", "-c", "echo yes")).stdout).toBe("yes\n");
    expect((await inImage("usr/local/bin/nats-server", "--version")).stdout).toMatch(/^nats-server: v/);
    await using cluster = await MemberCluster.plan({ members: 1 });
    const check = ["check", "--sync-ms", "0", "member", ...cluster.plans[0]!.flags];
    const { stdout, stderr } = await inImage(
      "usr/local/bin/node",
      join(root, "opt/quorate/quorate.js"),
      ...check,
    );
    expect(stdout + stderr).toMatch(/storage engine.*it loads/);
  });
});
