import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { eventually } from "../../harness/eventually";
import { MemberCluster } from "../../harness/member-cluster";
import { etcdctl, quorate } from "./commands";
import { contentsOf, isMilestone, KINDS, type Contents, type Kind } from "./kinds";
import { rowsOf, type Rows } from "./member-rows";
import { EVERY_KEY, type Server } from "./server";
import { FLAGS, KEEP_ALARMS, serverOf, type Copy, type Stage } from "./fixture";
import { retryableChange } from "../../harness/membership-change";

/** The source after one kind has changed. */
export interface Step extends Pick<Copy, "after" | "source"> {
  readonly revision: number;
  /** A time after the backup of the change, and before any further change. */
  readonly time: string;
  /** What `quorate backup now` printed. */
  readonly printed: string;
  /** The rows of the leader before and after the change. */
  readonly rows: { readonly before: Rows; readonly after: Rows };
}

/** A learner misses every change, and the log is too short to bring it up to date. */
const SHORT_LOG = ["--snapshot-catchup-entries", "1", "--max-learners", "2"];
/**
 * The leader keeps its log for a member that has answered within the last election timeout. This is two of
 * them.
 */
const LOG_HOLD_MS = 2000;
const WITHIN = { withinMs: 60_000, everyMs: 200 };

/** Changes one kind after the other in Quorate, and copies it in every way after each. */
export class QuorateSource implements AsyncDisposable {
  readonly steps: Step[] = [];
  /** The contents of restored members, by the revision and the backups that made them. */
  readonly #restored = new Map<string, Contents>();
  /** Until then the leader may keep its log for the learner. */
  #heldUntil = 0;

  private constructor(
    private readonly stage: Stage,
    private readonly members: MemberCluster,
  ) {}

  static async plan(stage: Stage): Promise<QuorateSource> {
    const flags = [...FLAGS, ...KEEP_ALARMS, ...SHORT_LOG];
    return new QuorateSource(stage, await MemberCluster.plan({ members: 1, flags }, 1));
  }

  async copyEverything(): Promise<void> {
    const { stage, members } = this;
    members.startInitialMembers();
    const server = await serverOf(members, "m1");
    await server.call("cluster/member/add", { peerURLs: [members.planOf("m2").peerUrl], isLearner: true });
    members.start("m2");
    await eventually("the learner to join", WITHIN, () => idOf("m2", server));
    const leader = await idOf("m1", server);
    const learner = await idOf("m2", server);
    await eventually("the learner to catch up", WITHIN, () => rowsOf(learner, this.#broker));

    for (const kind of KINDS) {
      await kind.prepare?.(server);
      // The backups of different kinds get different revisions.
      await server.put("step", kind.name);
      await this.backUp("chain");
      const before = await rowsOf(leader, this.#broker);
      await members.kill("m2");
      this.#heldUntil = performance.now() + LOG_HOLD_MS;
      const facts = { after: kind, source: await stage.change(kind, server) };
      const printed = await this.backUp("chain");
      const rows = { before, after: await rowsOf(leader, this.#broker) };
      this.steps.push({
        ...facts,
        printed,
        rows,
        revision: await server.revision(),
        time: new Date().toISOString(),
      });

      await stage.copy("snapshot to a member", facts, () => this.#sentByLeader(server, leader, learner));
      await stage.copy("incremental backup", facts, () =>
        this.#restore("chain", [], (copy, source) => this.#undelete({ after: kind, source }, copy)),
      );
      if (isMilestone(kind))
        await stage.copy("full backup", facts, async () => {
          await this.backUp("fulls", "--full");
          return await this.#restore("fulls");
        });
      const snapshot = stage.path("quorate.db");
      await stage.copy("snapshot to etcd", facts, async () => {
        await etcdctl(...server.flags, "snapshot", "save", snapshot);
        return await stage.restored(snapshot, "etcd");
      });
      if (kind === KINDS.at(-1))
        await stage.copy("snapshot and back", facts, () => stage.restored(snapshot, "quorate"));
      await stage.copy("export and import", facts, async () => {
        const file = stage.path("export.jsonl");
        await quorate("export", "--output", file, "--force", ...server.flags);
        return withGrantedTtls(await stage.imported(file), await readFile(file, "utf8"));
      });
    }
    await this.#restoreEarlierPoints();
  }

  /**
   * @param store The name of a directory.
   * @returns What the command printed.
   */
  backUp(store: string, ...flags: readonly string[]): Promise<string> {
    const { natsUrl, cluster, brokerCredentials } = this.#broker;
    const broker = ["--nats-url", natsUrl, "--cluster", cluster, "--broker-credentials", brokerCredentials];
    return quorate("backup", "now", "--target", this.stage.path(store), ...broker, ...flags);
  }

  /** Starts the leader again, so that there is an election. */
  async restart(): Promise<void> {
    await this.members.kill("m1");
    this.members.start("m1");
    await serverOf(this.members, "m1");
  }

  /**
   * Makes the learner the only member.
   *
   * @returns What it serves.
   */
  async servedByLearner(): Promise<Contents> {
    const server = await serverOf(this.members, "m1");
    const leader = await idOf("m1", server);
    const learner = await idOf("m2", server);
    await eventually(
      "the learner to be promoted",
      WITHIN,
      retryableChange("promote", () => server.call("cluster/member/promote", { ID: `${learner}` })),
    );
    await server.call("maintenance/transfer-leadership", { targetID: `${learner}` });
    const promoted = await serverOf(this.members, "m2");
    await eventually(
      "the former leader to be removed",
      WITHIN,
      retryableChange("remove", () => promoted.call("cluster/member/remove", { ID: `${leader}` })),
    );
    await this.members.kill("m1");
    return await contentsOf(await serverOf(this.members, "m2"));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.members[Symbol.asyncDispose]();
  }

  get #broker(): { readonly natsUrl: string; readonly cluster: string; readonly brokerCredentials: string } {
    const { natsUrl, dataDir } = this.members.planOf("m1");
    return { natsUrl, cluster: this.members.name, brokerCredentials: join(dataDir, "broker", "backup.nkey") };
  }

  /**
   * Starts the learner.
   *
   * @returns The leader's contents, without the kinds whose rows the learner doesn't have.
   */
  async #sentByLeader(server: Server, leader: bigint, learner: bigint): Promise<Contents> {
    const { members } = this;
    // These entries change nothing, and push the change out of the log.
    while (performance.now() < this.#heldUntil) await server.delete("none");
    for (let count = 0; count < 20; count += 1) await server.delete("none");
    members.start("m2");
    await eventually("a snapshot to be installed", WITHIN, () =>
      members.logOf("m2").includes("a snapshot is the state now"),
    );
    const [own, others] = await eventually("the learner to catch up", WITHIN, async () => {
      const both = [await rowsOf(leader, this.#broker), await rowsOf(learner, this.#broker)] as const;
      return `${both[0].get("applied")?.join()}` === `${both[1].get("applied")?.join()}` && both;
    });
    const contents = await contentsOf(server);
    const isSame = ({ places }: Kind): boolean =>
      places.every((place) => own.get(place)?.join() === others.get(place)?.join());
    return new Map(KINDS.filter(isSame).map(({ name }) => [name, contents.get(name)]));
  }

  /** Restores a member and reads it. A member is started only once for the same backups and revision. */
  #restore(
    store: string,
    point: readonly string[] = [],
    more?: (copy: Server, contents: Contents) => Promise<void>,
  ): Promise<Contents> {
    return this.stage.withSpare(async ({ dataDir, peerUrl }, start) => {
      const token = ["--initial-cluster-token", "again"];
      const member = ["--name", "m1", "--initial-cluster", `m1=${peerUrl}`, "--data-dir", dataDir, ...token];
      const printed = await quorate(
        "restore",
        "--from",
        this.stage.path(store),
        ...member,
        ...point,
        "--keep-revisions",
      );
      const [made] = /^Restored revision \d+ .* from .*/.exec(printed)!;
      if (!this.#restored.has(made)) {
        const copy = await start(...token);
        this.#restored.set(made, await contentsOf(copy));
        await more?.(copy, this.#restored.get(made)!);
      }
      return this.#restored.get(made)!;
    });
  }

  /** Deletes all keys of a restored member and brings them back, twice. */
  async #undelete(facts: Omit<Copy, "copy">, copy: Server): Promise<void> {
    for (const [way, from] of [
      ["undelete", []],
      ["undelete from a backup", ["--from", this.stage.path("chain")]],
    ] as const)
      await this.stage.copy(way, facts, async () => {
        await copy.call("kv/deleterange", EVERY_KEY);
        await quorate("undelete", "", "--prefix", "--yes", ...from, ...copy.flags);
        return await contentsOf(copy);
      });
  }

  /** Restores each step from a store that has all later backups, too. */
  async #restoreEarlierPoints(): Promise<void> {
    const { stage, steps } = this;
    await this.backUp("chain", "--full");
    for (const step of steps) {
      await stage.copy("restore to a revision", step, () =>
        this.#restore("chain", ["--to-revision", `${step.revision}`, "--users-from=later"]),
      );
      await stage.copy("restore to a time", step, () => this.#restore("chain", ["--to-time", step.time]));
    }
    await this.backUp("last");
    const step = steps.find(({ after }) => after.name === "leases with keys")!;
    await stage.copy("restore inside a backup", { ...step, end: steps.at(-1)!.source }, () =>
      this.#restore("last", ["--to-revision", `${step.revision}`, "--users-from=later"]),
    );
  }
}

async function idOf(name: string, server: Server): Promise<bigint> {
  type MemberListResponse = { readonly members: { readonly ID: string; readonly name?: string }[] };
  const { members } = await server.call<MemberListResponse>("cluster/member/list");
  return BigInt(members.find((member) => member.name === name)!.ID);
}

/**
 * An imported lease has the TTL that was left at the export. This puts the granted one in its place, if it is
 * exactly that.
 */
function withGrantedTtls(contents: Contents, exported: string): Contents {
  let text = JSON.stringify(contents.get("leases with keys"));
  for (const [, id, granted, remaining] of exported.matchAll(
    /^\{"lease":"(\w+)","grantedTtl":(\d+),"remainingTtl":(\d+)/gm,
  ))
    text = text.replace(`["${BigInt(`0x${id}`)}","${remaining}"`, `["${BigInt(`0x${id}`)}","${granted}"`);
  return new Map(contents).set("leases with keys", JSON.parse(text));
}
