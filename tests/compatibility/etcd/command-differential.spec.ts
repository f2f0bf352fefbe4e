import { spawnSync } from "node:child_process";
import { Readable } from "node:stream";
import { seededPrng } from "@quorate/base";
import { normalizeEtcdctlArgs } from "../../../services/quorate/src/endpoints/etcdctl-args";
import { kvCommands } from "../../../services/quorate/src/etcdctl-commands";
import { bytesToArg } from "../../../services/quorate/src/terminal/arg-bytes";
import { EtcdClient } from "../../harness/etcd-client";
import { EtcdServer } from "../../harness/etcd-server";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { CommandGenerator, escaped, type GeneratedCommand } from "./command-generator";
import { whereEtcdIsInstalled } from "./etcd-installed";

const seed = Number(process.env["COMPATIBILITY_SEED"] ?? 20_240_607);
const commandCount = Number(process.env["COMPATIBILITY_REQUESTS"] ?? 200);
const REFUSED = "refused";

/** Returns what a program prints. It is started by bash, because Node passes only UTF-8 as arguments. */
function printedBy(program: readonly string[], { args, input }: GeneratedCommand): string {
  const words = args.map((word) => `$'${word.replace(/[^]/g, escaped)}'`);
  const { status, stdout } = spawnSync(
    "bash",
    ["--norc", "-c", `exec "$@" ${words.join(" ")}`, "-", ...program],
    {
      input: Buffer.from(input, "latin1"),
      env: { ...process.env, ETCDCTL_API: "3" },
      timeout: 20_000,
    },
  );
  return status === 0 ? stdout.toString("latin1") : REFUSED;
}

/**
 * Runs a command of `quorate` under etcdctl's name in this process, because starting it costs ten times as
 * much.
 */
async function printedHere(address: string, { args, input }: GeneratedCommand): Promise<string> {
  const words = normalizeEtcdctlArgs([
    "--endpoints",
    address,
    ...args.map((word) => bytesToArg(Buffer.from(word, "latin1"))),
  ]);
  const command = kvCommands("etcdctl")
    .find((one) => one.name() === words[0])!
    .exitOverride();
  const printed: Buffer[] = [];
  const stdin = Readable.from([Buffer.from(input, "latin1")]);
  jest.spyOn(process as { stdin: Readable }, "stdin", "get").mockReturnValue(stdin);
  jest.spyOn(process.stdout, "write").mockImplementation((chunk) => printed.push(Buffer.from(chunk)) > 0);
  try {
    await command.parseAsync(words.slice(1), { from: "user" });
    return Buffer.concat(printed).toString("latin1");
  } catch {
    return REFUSED;
  } finally {
    jest.restoreAllMocks();
  }
}

// Each command has an etcd of its own, so that every difference comes from the commands.
whereEtcdIsInstalled("quorate and etcdctl", () => {
  let servers: EtcdServer[] = [];
  let clients: EtcdClient[] = [];

  beforeAll(async () => {
    servers = await Promise.all([EtcdServer.start(1), EtcdServer.start(1)]);
    clients = servers.map(({ address }) => new EtcdClient({ address }));
  });

  afterAll(async () => {
    for (const client of clients) client.close();
    await Promise.all(servers.map((server) => server[Symbol.asyncDispose]()));
  });

  /** @returns What etcdctl printed. */
  async function expectSame(command: GeneratedCommand, printed: string): Promise<string> {
    const expected = printedBy(["etcdctl", "--endpoints", servers[0]!.address], command);
    const [stored, own] = await Promise.all(clients.map(contentsOf));
    expect({ command, printed: withoutIds(printed), stored: own }).toEqual({
      command,
      printed: withoutIds(expected),
      stored,
    });
    return expected;
  }

  it(`store and print the same for ${commandCount} generated commands (seed ${seed})`, async () => {
    const generator = new CommandGenerator(seededPrng(seed));
    let refused = 0;
    for (let count = 0; count < commandCount; count += 1) {
      const command = generator.next();
      if ((await expectSame(command, await printedHere(servers[1]!.address, command))) === REFUSED)
        refused += 1;
    }
    expect(refused).toBeGreaterThan(0);
    expect(refused).toBeLessThan(commandCount / 3);
  }, 600_000);

  it("take the same bytes from the arguments of a process, but quorate only as keys and values", async () => {
    const quorate = [nodeExecutable, serviceMain("quorate"), "--endpoints", servers[1]!.address];
    const command = { args: ["put", "caf\xe9", "\xff\xef\xbf\xbd\xed\xb2\x80"], input: "" };
    expect(await expectSame(command, printedBy(quorate, command))).toBe("OK\n");
    expect(printedBy(quorate, { args: ["role", "add", "caf\xe9"], input: "" })).toBe(REFUSED);
  });
});

async function contentsOf(client: EtcdClient): Promise<string[]> {
  const { kvs } = await client.range({ key: Buffer.of(0), rangeEnd: Buffer.of(0) });
  return kvs.map((kv) => JSON.stringify(kv));
}

function withoutIds(text: string): string {
  return text.replace(/"(cluster_id|member_id|raft_term|ClusterID|MemberID|RaftTerm)" ?: ?\d+/g, "$1");
}
