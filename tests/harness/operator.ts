import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import type { ClusterEvent } from "@quorate/inspection";
import { wireId } from "@quorate/protocol";

import { clientFiles, clientTls } from "./certificate-directory";
import { run, type ProcessResult } from "./child-process";
import { authMethods, EtcdClient, etcdMethods } from "./etcd-client";
import { EtcdWatch } from "./etcd-watch";
import { eventually } from "./eventually";
import { writeCertificates } from "./kubeadm-members";
import { nodeExecutable, serviceMain } from "./repository";
import { temporaryDirectory, type TemporaryDirectory } from "./temporary-directory";
import { TestAuthority } from "./test-authority";

/** A cluster as its operator sees it. A member's name also stands for its gateway. */
export interface OperatedCluster {
  readonly names: readonly string[];
  /** The `host:port` at which clients reach this member. */
  addressOf(name: string): string;
  /** The logs of all processes by their names, for the message of a failure. */
  logs(): ReadonlyMap<string, string>;
}

/** The result of `quorate doctor`. */
export interface Diagnosis {
  readonly exitCode: number | null;
  /** The warnings and errors with their advice, one in a line. Those about security are left out. */
  readonly problems: string;
  /** The fault tolerance: how many further members the cluster can lose, if the command reports it. */
  readonly faultTolerance: number | undefined;
}

export interface Write {
  readonly key: string;
  readonly revision: number;
}

export const ROOT_LOGIN = "root:secret";
export const WRITTEN_PREFIX = "written/";

const WAIT = { withinMs: 90_000, everyMs: 100 };
const CALL_MS = 3000;
const LOG_LINES = 25;

/**
 * Makes a directory with the files of `writeCertificates`. Their CA is a root, because Node's clients trust
 * no other.
 */
export async function certificatesDirectory(): Promise<TemporaryDirectory> {
  const directory = await temporaryDirectory("certificates");
  writeCertificates(directory.path, new TestAuthority("etcd-ca"));
  return directory;
}

/**
 * Returns the last lines of a log. It leaves out the brokers' attempts to connect, which would fill all
 * lines.
 */
function logTail(log: string): string {
  const lines = log.split("\n").filter((line) => !line.includes('"service":"nats-server"'));
  return lines.slice(-LOG_LINES).join("\n");
}

/**
 * Operates a cluster that has TLS and users: it writes to it, remembers what was acknowledged, and runs the
 * product's own tools on it.
 */
export class Operator implements Disposable {
  readonly #clients = new Map<string, EtcdClient>();
  readonly #acknowledged = new Set<string>();
  #writes = 0;

  /** @param certificates The path of `certificatesDirectory`. */
  constructor(
    private readonly cluster: OperatedCluster,
    private readonly certificates: string,
  ) {}

  /** The flags by which a command logs in with the operator's certificate. */
  get login(): readonly string[] {
    const files = { cacert: "ca.crt", cert: "client.crt", key: "client.key" };
    return Object.entries(files).map(([flag, file]) => `--${flag}=${join(this.certificates, file)}`);
  }

  client(name: string): EtcdClient {
    const address = this.cluster.addressOf(name);
    if (!this.#clients.has(address))
      this.#clients.set(address, new EtcdClient({ address, tls: clientTls(this.certificates) }));
    return this.#clients.get(address)!;
  }

  watch(name: string): EtcdWatch {
    return new EtcdWatch(this.cluster.addressOf(name), {}, undefined, clientTls(this.certificates));
  }

  /** Like `eventually`, but a failure shows the end of each log. */
  async until<T>(
    what: string,
    check: () => Promise<T | undefined | false> | T | undefined | false,
    everyMs = WAIT.everyMs,
  ): Promise<T> {
    try {
      return await eventually(what, { ...WAIT, everyMs }, check);
    } catch (error) {
      const { message, cause } = error as Error;
      const tails = [...this.cluster.logs()].map(([name, log]) => `-- ${name}\n${logTail(log)}`);
      throw new Error([message, cause instanceof Error ? cause.message : "", ...tails].join("\n"), {
        cause: error,
      });
    }
  }

  /** Turns users on. The operator's certificate then counts as a user with the role root. */
  async enableUsers(name: string): Promise<void> {
    const client = this.client(name);
    const [root = "", password = ""] = ROOT_LOGIN.split(":");
    // An election may leave the outcome of a call unknown.
    const retry = (call: () => Promise<unknown>): Promise<unknown> =>
      this.until("users to be turned on", () =>
        call().catch((error: Error) => error.message.includes("already exists") || Promise.reject(error)),
      );
    for (const user of [root, "client"]) {
      await retry(() => client.call(authMethods.userAdd, { name: user, password }));
      await retry(() => client.call(authMethods.grantRole, { user, role: "root" }));
    }
    await retry(() => client.call(authMethods.enable, {}));
  }

  /**
   * Writes a new key as soon as this member takes writes. From then on `untilHealthy` requires the key to
   * exist.
   */
  write(name: string): Promise<Write> {
    return this.until(`${name} to acknowledge a write`, async () => {
      const key = `${WRITTEN_PREFIX}${(this.#writes += 1)}.`;
      const { header } = await this.client(name).put({ key: Buffer.from(key) }, CALL_MS);
      this.#acknowledged.add(key);
      return { key, revision: Number(header?.revision) };
    });
  }

  async untilStored(name: string, { revision }: Write): Promise<void> {
    await this.until(`${name} to have revision ${revision}`, async () => {
      const { header } = await this.client(name).status(CALL_MS);
      return Number(header?.revision) >= revision;
    });
  }

  /** Stops requiring these writes, after the product has reported that the cluster lacks them. */
  acceptLossOf(writes: readonly Write[]): void {
    for (const { key } of writes) this.#acknowledged.delete(key);
  }

  /** Lists the keys of `write` with a linearizable read. */
  async list(name: string): Promise<{ readonly clusterId: string; readonly keys: readonly string[] }> {
    const range = { key: Buffer.from(WRITTEN_PREFIX), rangeEnd: Buffer.from(`${WRITTEN_PREFIX}~`) };
    const { header, kvs } = await this.client(name).range(range, CALL_MS);
    return {
      clusterId: `${header?.clusterId}`,
      keys: kvs.map(({ key }) => Buffer.from(key ?? []).toString()),
    };
  }

  /** Like `list`, as soon as the member answers. */
  untilListed(name: string): ReturnType<Operator["list"]> {
    return this.until(`${name} to list its keys`, () => this.list(name));
  }

  /** Returns the member's id in hexadecimal, as commands and logs show it. */
  idOf(name: string): Promise<string> {
    return this.until(`${name} to tell its id`, async () => {
      const { header } = await this.client(name).status(CALL_MS);
      return BigInt(`${header?.memberId}`).toString(16);
    });
  }

  /** Moves the leadership to this member. */
  async moveLeaderTo(name: string): Promise<void> {
    const id = BigInt(`0x${await this.idOf(name)}`);
    await this.until(`${name} to lead`, async () => {
      if (`${(await this.client(name).status(CALL_MS)).leader}` === `${id}`) return true;
      // Only the leader takes this call.
      const move = (member: string): Promise<unknown> =>
        this.client(member).call(etcdMethods.moveLeader, { targetID: wireId(id) }, CALL_MS);
      await Promise.allSettled(this.cluster.names.map(move));
      return false;
    });
  }

  /** Runs a command of `quorate` at the client address of a member. */
  quorate(name: string, ...args: readonly string[]): Promise<ProcessResult> {
    const endpoints = `--endpoints=https://${this.cluster.addressOf(name)}`;
    return run(nodeExecutable, [serviceMain("quorate"), ...args, endpoints, ...this.login], {
      timeoutMs: 60_000,
    });
  }

  /** @throws {Error} The command could not examine the cluster. */
  async doctor(name: string): Promise<Diagnosis> {
    const { exitCode, stdout, stderr } = await this.quorate(name, "doctor", "-w", "json");
    if (stdout === "") throw new Error(`quorate doctor has no findings at ${name}: ${stderr}`);
    const { findings } = JSON.parse(stdout) as {
      readonly findings: readonly Partial<Record<"subject" | "state" | "text" | "remedy", string>>[];
    };
    const survivedLosses = /survives the loss of (no|\d+)/.exec(stdout)?.[1]?.replace("no", "0");
    return {
      exitCode,
      problems: findings
        // The certificates of a test last one day.
        .filter(
          ({ state, subject, text }) =>
            state !== "ok" && subject !== "security" && !text?.includes("expires in"),
        )
        .map(({ subject, text, remedy }) => `${subject}: ${text}. ${remedy}`)
        .join("\n"),
      faultTolerance: survivedLosses === undefined ? undefined : Number(survivedLosses),
    };
  }

  /** Waits until `quorate doctor` at this member gives a result that `isExpected` accepts. */
  untilDoctor(name: string, what: string, isExpected: (diagnosis: Diagnosis) => boolean): Promise<Diagnosis> {
    const check = async (): Promise<Diagnosis> => {
      const diagnosis = await this.doctor(name);
      if (!isExpected(diagnosis)) throw new Error(JSON.stringify(diagnosis));
      return diagnosis;
    };
    // Each check starts a process, so it runs only once a second.
    return this.until(`doctor at ${name} to ${what}`, check, 1000);
  }

  async events(name: string): Promise<readonly ClusterEvent[]> {
    const { stdout } = await this.quorate(name, "events", "-w", "json");
    return (JSON.parse(stdout) as { readonly events: readonly ClusterEvent[] }).events;
  }

  /**
   * Whether `/readyz` answers with 200.
   *
   * @throws Nothing listens at the member's client address.
   */
  async isReady(name: string): Promise<boolean> {
    return (await this.#get(name, "/readyz")).resume().statusCode === 200;
  }

  async httpGet(name: string, path: string): Promise<string> {
    return await text(await this.#get(name, path));
  }

  #get(name: string, path: string): Promise<IncomingMessage> {
    const options = { ...clientFiles(this.certificates), agent: false, signal: AbortSignal.timeout(15_000) };
    return new Promise((resolve, reject) => {
      get(`https://${this.cluster.addressOf(name)}${path}`, options, resolve).on("error", reject);
    });
  }

  /**
   * Waits until exactly these members are the voters of one cluster, and each is ready and has all
   * acknowledged writes.
   */
  async untilConverged(names: readonly string[], learners: readonly string[] = []): Promise<void> {
    await this.until(
      `${names.join(", ")} to be one cluster with all writes`,
      async () => {
        const { header, members } = await this.client(names[0]!).call(
          etcdMethods.memberList,
          { linearizable: true },
          CALL_MS,
        );
        const listed = members.map(({ name, isLearner }) => (isLearner === true ? `learner ${name}` : name));
        if (
          listed.toSorted().join() !== [...names, ...learners.map((name) => `learner ${name}`)].sort().join()
        )
          throw new Error(`The members are ${listed.join(", ")}`);
        for (const name of names)
          await this.#checkMember(
            name,
            `${header?.clusterId}`,
            members.find((member) => member.name === name)?.ID,
          );
        return true;
      },
      250,
    );
  }

  /** Like `untilConverged`. Then `quorate doctor` must find no error, and count each member. */
  async untilHealthy(names: readonly string[]): Promise<Diagnosis> {
    await this.untilConverged(names);
    const expected = Math.floor((names.length - 1) / 2);
    return this.untilDoctor(
      names[0]!,
      "find full health",
      ({ exitCode, faultTolerance }) => exitCode === 0 && faultTolerance === expected,
    );
  }

  [Symbol.dispose](): void {
    for (const client of this.#clients.values()) client.close();
  }

  async #checkMember(name: string, clusterId: string, listedId: unknown): Promise<void> {
    const { header } = await this.client(name).status(CALL_MS);
    if (`${header?.memberId}` !== String(listedId)) throw new Error(`${name} is listed under another id`);
    const listing = await this.list(name);
    if (listing.clusterId !== clusterId) throw new Error(`${name} serves another cluster`);
    const missing = [...this.#acknowledged].filter((key) => !listing.keys.includes(key));
    if (missing.length > 0) throw new Error(`${name} lacks the acknowledged writes ${missing.join(" ")}`);
    if (!(await this.isReady(name))) throw new Error(`${name} is not ready`);
  }
}
