import { readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { run } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { nodeExecutable, repositoryRoot } from "../../harness/repository";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";

// Bundling takes a second or two on two idle cores. A busy machine needs much longer.
const BUNDLED_WITHIN_MS = 180_000;
const WITHIN_MS = 60_000;
const IMAGES_DIRECTORY = join(repositoryRoot, "infra/images");
const COMMANDS = ["backup-agent", "kv-gateway", "quorate", "quorate-health", "raft-node", "watch-fanout"];

// Goal: the programs in the image need nothing else. Method: without Docker, the bundle runs in a directory
// that has no node_modules above it.
describe("the programs in the image", () => {
  let directory: TemporaryDirectory;
  const program = (name: string): string => join(directory.path, "programs/opt/quorate", `${name}.js`);

  beforeAll(async () => {
    directory = await temporaryDirectory("bundle");
    const bundling = [join(IMAGES_DIRECTORY, "bundle-programs.mjs"), directory.path];
    const { exitCode, stderr } = await run(nodeExecutable, bundling, { timeoutMs: BUNDLED_WITHIN_MS });
    expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr: "" });
  }, BUNDLED_WITHIN_MS);
  afterAll(() => directory[Symbol.asyncDispose]());

  it("are commands", () => {
    expect(readdirSync(join(directory.path, "programs/usr/local/bin")).sort()).toEqual(
      [...COMMANDS, "etcd", "etcdctl", "etcdutl"].sort(),
    );
  });

  it("name libiberty among their licences only if they have the prebuilt RocksDB", () => {
    const programs = join(directory.path, "programs/opt/quorate");
    const licences = readFileSync(join(programs, "THIRD-PARTY-LICENSES.txt"), "utf8");
    expect(licences.includes("libiberty")).toBe(readdirSync(programs).includes("rocksdb-avx2.node"));
  });

  it.each(["raft-node", "kv-gateway", "watch-fanout", "backup-agent"])(
    "print the version of %s",
    async (name) => {
      const asking = run(nodeExecutable, [program(name), "--version"], { timeoutMs: WITHIN_MS });
      expect(await asking).toMatchObject({
        exitCode: 0,
        stdout: expect.stringMatching(/^\d+\.\d+\.\d+\n$/),
      });
    },
    WITHIN_MS,
  );

  it.each(["raft-node", "kv-gateway", "watch-fanout", "backup-agent"])(
    "run %s as a command of quorate",
    async (name) => {
      const { stdout } = await run(nodeExecutable, [program("quorate"), name, "--help"], {
        timeoutMs: WITHIN_MS,
      });
      expect(stdout).toMatch(new RegExp(`^Usage: .*${name} [^]*--nats-url`));
    },
    WITHIN_MS,
  );

  it(
    "print the version as etcd does, if called by its name",
    async () => {
      const link = join(directory.path, "etcd");
      symlinkSync(program("quorate"), link);
      const { stdout } = await run(nodeExecutable, [link, "--version"], { timeoutMs: WITHIN_MS });
      expect(stdout).toMatch(/^etcd Version: 3\.\d+\.\d+\nGit SHA: .+\nGo Version: .+\nGo OS\/Arch: .+\n$/);
    },
    WITHIN_MS,
  );

  it(
    "run a member with threads, database and broker, which reports its health and stops",
    async () => {
      await using members = await MemberCluster.plan({ members: 1, program: program("quorate") });
      const { address } = members.planOf("m1");
      const health = (): Promise<number | null> =>
        run(nodeExecutable, [program("quorate-health")], {
          timeoutMs: WITHIN_MS,
          environment: { QUORATE_HEALTH_URL: `http://${address}/readyz` },
        }).then(({ exitCode }) => exitCode);
      expect(await health()).toBe(1);
      members.startInitialMembers();
      await eventually("the member to be ready", { withinMs: WITHIN_MS }, async () => (await health()) === 0);
      const response = await fetch(`http://${address}/v3/kv/put`, {
        method: "POST",
        body: JSON.stringify({ key: "a2V5", value: "dmFsdWU=" }),
      });
      expect(await response.json()).toMatchObject({ header: { revision: "2" } });
      expect(await members.stop("m1")).toBe("SIGTERM");
    },
    4 * WITHIN_MS,
  );
});

describe("the Dockerfile", () => {
  const lines = readFileSync(join(IMAGES_DIRECTORY, "Dockerfile"), "utf8")
    .replaceAll("\\\n", " ")
    .split("\n")
    .filter((line) => line !== "" && !line.startsWith("#"));

  it("has a default for every argument", () => {
    const all = lines.filter((line) => line.startsWith("ARG "));
    expect(all).not.toEqual([]);
    for (const line of all) expect(line).toMatch(/^ARG [A-Z_]+=\S+$/);
  });

  it("runs no command before the stage that builds without a registry", () => {
    const offline = lines.slice(0, lines.indexOf("FROM runtime AS bundled"));
    expect(offline.length).toBeGreaterThan(5);
    expect(offline.filter((line) => line.startsWith("RUN "))).toEqual([]);
  });

  it("compiles the portable RocksDB for the image from the sources", () => {
    expect(lines).toContainEqual(expect.stringMatching(/^RUN .*bundle-programs\.mjs \S+ --portable$/));
  });

  it("runs no program as root or through a shell", () => {
    expect(lines).toContain("USER 10001:10001");
    expect(lines.filter((line) => /^(CMD|ENTRYPOINT) (?!\[)|^HEALTHCHECK .*CMD (?!\[)/.test(line))).toEqual(
      [],
    );
    const commands = lines.filter((line) => line.startsWith("CMD ") || line.startsWith("HEALTHCHECK "));
    for (const command of commands) expect(COMMANDS).toContain(/CMD \["([^"]+)"/.exec(command)?.[1]);
  });
});
