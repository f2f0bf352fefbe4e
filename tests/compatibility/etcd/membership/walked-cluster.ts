import { spawn, type ChildProcess } from "node:child_process";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { testCertificate, testKey } from "@quorate/testing";

import { CapturedOutput, killAndWait, run, type ProcessResult } from "../../../harness/child-process";
import { etcdProgram } from "../../../harness/etcd-server";
import { eventually } from "../../../harness/eventually";
import { freePorts } from "../../../harness/ports";
import { nodeExecutable, serviceMain } from "../../../harness/repository";

export interface WalkedClusterOptions {
  readonly program: "etcd" | "quorate";
  readonly hasTls: boolean;
  readonly hasUsers: boolean;
  /** Holds the data directories. */
  readonly directory: string;
}

export interface WalkedMember {
  readonly name: string;
  readonly clientUrl: string;
  readonly natsUrl: string;
  /** The flags that `etcdctl member add` has printed. They stay for all later starts. */
  readonly initialFlags: readonly string[];
  /** In hexadecimal. */
  id: string;
  peerUrl: string;
  isLearner: boolean;
  process?: { readonly child: ChildProcess; readonly output: CapturedOutput };
}

/** `ACCEPTED`, or the error that etcdctl has printed. */
export type ResponseText = string;
export const ACCEPTED = "accepted";

export const WAIT = { withinMs: 60_000, everyMs: 300 };

const CA = testCertificate("authority");
const SERVER_TLS = ["", "peer-"].flatMap((kind) => [
  ...[`--${kind}cert-file=${testCertificate("server")}`, `--${kind}key-file=${testKey("server")}`],
  ...[`--${kind}trusted-ca-file=${CA}`, `--${kind}client-cert-auth=true`],
]);
const CLIENT_TLS = ["--cacert", CA, "--cert", testCertificate("client"), "--key", testKey("client")];
const ROOT = "root:secret";
/** Idle threads of Go cost processor time. */
const ONE_THREAD = { GOMAXPROCS: "1" };

/**
 * Members of etcd or of Quorate with the same flags, changed by etcdctl. It knows which members and keys
 * there must be.
 */
export class WalkedCluster implements AsyncDisposable {
  /** The members that the cluster must list. */
  members: WalkedMember[] = [];
  readonly #everStarted = new Set<WalkedMember>();
  readonly #keys: string[] = [];
  #login: readonly string[] = [];
  #names = 0;

  constructor(readonly options: WalkedClusterOptions) {}

  get voters(): WalkedMember[] {
    return this.members.filter(({ isLearner }) => !isLearner);
  }

  get runningVoters(): WalkedMember[] {
    return this.voters.filter(isRunning);
  }

  get learner(): WalkedMember | undefined {
    return this.members.find(({ isLearner }) => isLearner);
  }

  get hasMajority(): boolean {
    return this.runningVoters.length * 2 > this.voters.length;
  }

  /** Starts a cluster of one member. */
  async found(): Promise<void> {
    const member = await this.#plan(await this.#freeUrl());
    const initialMember = { ...member, initialFlags: [`--initial-cluster=${member.name}=${member.peerUrl}`] };
    this.members = [initialMember];
    this.start(initialMember);
    await this.write();
    initialMember.id = (await this.#listed(initialMember))[0]!.split(" ")[0]!;
    if (!this.options.hasUsers) return;
    await eventually("users to be possible", WAIT, () => this.#output(initialMember, "user", "add", ROOT));
    await this.#output(initialMember, "auth", "enable");
    this.#login = ["--user", ROOT];
  }

  start(member: WalkedMember): void {
    const { name, clientUrl, peerUrl, natsUrl, initialFlags } = member;
    const flags = [
      ...["--name", name, "--data-dir", this.#dataDir(member), "--bcrypt-cost=4", ...initialFlags],
      ...["--listen-client-urls", clientUrl, "--advertise-client-urls", clientUrl],
      ...["--listen-peer-urls", peerUrl, "--initial-advertise-peer-urls", peerUrl],
      ...(this.options.hasTls ? SERVER_TLS : []),
    ];
    const ownFlags = ["--listen-nats-url", natsUrl, "--ballast-bytes=0"];
    const env = { ...process.env, ...ONE_THREAD };
    const child =
      this.options.program === "etcd"
        ? spawn(etcdProgram()!, flags, { env })
        : spawn(nodeExecutable, [serviceMain("quorate"), "member", ...flags, ...ownFlags], { env });
    member.process = { child, output: new CapturedOutput(child) };
    this.#everStarted.add(member);
  }

  /** Kills a new member of Quorate as soon as it knows who it is. */
  async interruptFirstStart(member: WalkedMember): Promise<void> {
    this.start(member);
    const file = join(this.#dataDir(member), "member.json");
    await eventually(`${member.name} to learn its id`, { ...WAIT, everyMs: 10 }, () => existsSync(file));
    await this.kill(member);
  }

  async kill({ process }: WalkedMember): Promise<void> {
    if (process !== undefined) await killAndWait(process.child);
  }

  /** The new member is the last of `members`, and doesn't run yet. */
  async add(kind: "voter" | "learner", peerUrl?: string): Promise<ResponseText> {
    const member = await this.#plan(peerUrl ?? (await this.#freeUrl()));
    const isLearner = kind === "learner";
    const words = ["add", member.name, `--peer-urls=${member.peerUrl}`, `--learner=${isLearner}`];
    const { response, stdout } = await this.#change(words);
    if (response !== ACCEPTED) return response;
    const initialCluster = /ETCD_INITIAL_CLUSTER="(.*)"/.exec(stdout)![1];
    const initialFlags = [`--initial-cluster=${initialCluster}`, "--initial-cluster-state=existing"];
    this.members.push({ ...member, id: /Member +(\w+) added/.exec(stdout)![1]!, isLearner, initialFlags });
    return response;
  }

  /** A removed member must end by itself. */
  async remove(member: WalkedMember, at?: WalkedMember): Promise<ResponseText> {
    const asked = at ?? this.runningVoters.find((voter) => voter !== member) ?? member;
    const { response } = await this.#change(["remove", member.id], asked);
    // etcd may end before it has answered. The next check of the list tells whether the member is gone.
    const isCutOff =
      this.options.program === "etcd" && asked === member && /stopped|Unavailable/.test(response);
    if (response !== ACCEPTED && !isCutOff) return response;
    this.members = this.members.filter((other) => other !== member);
    await eventually(`${member.name} to end after its removal`, WAIT, () => !isRunning(member));
    return ACCEPTED;
  }

  async promote(member: WalkedMember): Promise<ResponseText> {
    // A follower of etcd passes the request on without its user.
    const { program, hasUsers } = this.options;
    const at = program === "etcd" && hasUsers && this.hasMajority ? await this.leader() : undefined;
    const response = await eventually(`${member.name} to catch up`, WAIT, async () => {
      const { response } = await this.#change(["promote", member.id], at);
      return isRunning(member) && this.hasMajority && response.includes("in sync") ? undefined : response;
    });
    if (response === ACCEPTED) member.isLearner = false;
    return response;
  }

  /** Gives a member a new peer URL, at which it listens from its next start. */
  async update(member: WalkedMember): Promise<ResponseText> {
    const peerUrl = await this.#freeUrl();
    const { response } = await this.#change(["update", member.id, `--peer-urls=${peerUrl}`]);
    if (response === ACCEPTED) member.peerUrl = peerUrl;
    return response;
  }

  leader(): Promise<WalkedMember> {
    return eventually("a leader", WAIT, async () => {
      for (const voter of this.runningVoters)
        if ((await this.#output(voter, "endpoint", "status")).split(", ")[4] === "true") return voter;
      return undefined;
    });
  }

  /**
   * etcd refuses changes until its voters have been connected for five seconds. Then it looks at the URL,
   * which is taken.
   */
  async untilEtcdIsHealthy(): Promise<void> {
    if (this.options.program !== "etcd") return;
    for (const voter of this.voters)
      await eventually(`${voter.name} to be healthy`, { ...WAIT, everyMs: 1000 }, async () => {
        const { response } = await this.#change(
          ["add", "x", "--learner", `--peer-urls=${voter.peerUrl}`],
          voter,
        );
        return response.includes("Peer URLs already exists");
      });
  }

  /** Writes a new key. The newest voter takes it, because it has most to prove. */
  async write(): Promise<void> {
    const key = `key${1000 + this.#keys.length}`;
    const voter = this.runningVoters.at(-1)!;
    await eventually(`a write at ${voter.name}`, WAIT, () => this.#output(voter, "put", key, "value"));
    this.#keys.push(key);
  }

  /** The cluster takes a write, each running voter has all keys, and the list of members is right. */
  async check(): Promise<void> {
    await this.write();
    for (const voter of this.runningVoters) {
      const keys = await eventually(`a read at ${voter.name}`, WAIT, () =>
        this.#output(voter, "get", "--prefix", "key", "--keys-only"),
      );
      expect(keys.trim().split(/\s+/)).toEqual(this.#keys);
    }
    const expected = this.members.map(({ id, name, peerUrl, isLearner }) =>
      [id, name, peerUrl, isLearner].join(" "),
    );
    await eventually("the list of members, with the names that they publish", WAIT, async () => {
      expect((await this.#listed(this.runningVoters[0]!)).sort()).toEqual(expected.sort());
      return true;
    });
  }

  /** The end of each member's log. */
  logs(): string {
    return this.members
      .map(({ name, process }) => {
        const { stdout = "", stderr = "" } = process?.output ?? {};
        return `--- ${name}\n${(stdout + stderr).slice(-2500)}`;
      })
      .join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#everStarted].map((member) => this.kill(member)));
  }

  async #listed(at: WalkedMember): Promise<string[]> {
    return (await this.#output(at, "member", "list"))
      .trim()
      .split("\n")
      .map((line) => {
        const [id, , name, peerUrl, , isLearner] = line.split(", ");
        return [id, name, peerUrl, isLearner].join(" ");
      });
  }

  async #change(words: readonly string[], at = this.runningVoters[0]!) {
    const { exitCode, stdout, stderr } = await this.#etcdctl(
      at,
      ["member", ...words],
      this.hasMajority ? 20 : 1,
    );
    return { stdout, response: exitCode === 0 ? ACCEPTED : (/^Error: ?(.*)/m.exec(stderr)?.[1] ?? stderr) };
  }

  /** @throws {Error} The command has failed. */
  async #output(at: WalkedMember, ...words: readonly string[]): Promise<string> {
    const { exitCode, stdout, stderr } = await this.#etcdctl(at, words, 3);
    if (exitCode !== 0) throw new Error(`etcdctl ${words.join(" ")} at ${at.name}: ${stderr}`);
    return stdout;
  }

  #etcdctl({ clientUrl }: WalkedMember, words: readonly string[], seconds: number): Promise<ProcessResult> {
    const flags = [
      ...[`--endpoints=${clientUrl}`, `--command-timeout=${seconds}s`, `--dial-timeout=${seconds}s`],
      ...(this.options.hasTls ? CLIENT_TLS : []),
      ...this.#login,
    ];
    return run("etcdctl", [...flags, ...words], {
      environment: { ETCDCTL_API: "3", ...ONE_THREAD },
      timeoutMs: 60_000,
    });
  }

  async #plan(peerUrl: string): Promise<WalkedMember> {
    this.#names += 1;
    const clientUrl = await this.#freeUrl();
    const natsUrl = await this.#freeUrl("nats");
    return {
      name: `m${this.#names}`,
      id: "",
      clientUrl,
      natsUrl,
      peerUrl,
      isLearner: false,
      initialFlags: [],
    };
  }

  async #freeUrl(scheme = this.options.hasTls ? "https" : "http"): Promise<string> {
    return `${scheme}://127.0.0.1:${(await freePorts(1))[0]}`;
  }

  #dataDir({ name }: WalkedMember): string {
    return join(this.options.directory, `${this.options.program}-${name}`);
  }
}

export function isRunning({ process }: WalkedMember): boolean {
  return process?.child.exitCode === null && process.child.signalCode === null;
}
