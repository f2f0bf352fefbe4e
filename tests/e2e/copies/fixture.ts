import { rm } from "node:fs/promises";
import { join } from "node:path";
import { EtcdMembers } from "../../harness/etcd-members";
import { MemberCluster, type MemberPlan } from "../../harness/member-cluster";
import { temporaryDirectory, type TemporaryDirectory } from "../../harness/temporary-directory";
import { etcdctl, quorate } from "./commands";
import { contentsOf, KINDS, type Contents, type Kind } from "./kinds";
import { Server } from "./server";

/** Flags that etcd and Quorate both take. */
export const FLAGS = ["--bcrypt-cost", "4"] as const;
/** Otherwise Quorate clears the alarm, since there is enough space. */
export const KEEP_ALARMS = ["--alarm-clear", "manual"] as const;

/** A copy that was made after one kind had changed. */
export interface Copy {
  readonly after: Kind;
  readonly source: Contents;
  /** The source at the end of the backup, if that is later. */
  readonly end?: Contents;
  readonly copy: Contents | Error;
}

/** The copies that were made, and the files and members that all ways of copying share. */
export class Stage implements AsyncDisposable {
  /** By the name of their column in the manual. */
  readonly copies = new Map<string, Copy[]>();
  /** The kinds that each change has changed in each source. */
  readonly changed: { readonly kind: Kind; readonly seen: readonly string[] }[] = [];

  private constructor(
    private readonly directory: TemporaryDirectory,
    /** A member that is started for each restored copy. */
    private readonly spare: MemberCluster,
    /** A member that stays up for all imports. */
    private readonly importer: MemberCluster,
  ) {}

  static async open(): Promise<Stage> {
    const plan = (): Promise<MemberCluster> => MemberCluster.plan({ members: 1, flags: FLAGS });
    const stage = new Stage(await temporaryDirectory("copies"), await plan(), await plan());
    stage.importer.start("m1", ...KEEP_ALARMS);
    return stage;
  }

  path(name: string): string {
    return join(this.directory.path, name);
  }

  /**
   * Makes the change of a kind.
   *
   * @returns The contents afterwards.
   */
  async change(kind: Kind, server: Server): Promise<Contents> {
    const before = await contentsOf(server);
    await kind.change(server);
    const after = await contentsOf(server);
    const seen = KINDS.map(({ name }) => name).filter(
      (name) => JSON.stringify(before.get(name)) !== JSON.stringify(after.get(name)),
    );
    this.changed.push({ kind, seen });
    return after;
  }

  /** Makes a copy and notes it. A failure concerns only the cells of this way. */
  async copy(way: string, facts: Omit<Copy, "copy">, make: () => Promise<Contents>): Promise<void> {
    const copy = await make().catch(
      (cause: unknown) => new Error(`Cannot copy after "${facts.after.name}" has changed`, { cause }),
    );
    this.copies.set(way, [...(this.copies.get(way) ?? []), { ...facts, copy }]);
  }

  /** Lets `use` fill the data directory of a new member and start it. The member is gone afterwards. */
  async withSpare<T>(
    use: (plan: MemberPlan, start: (...flags: readonly string[]) => Promise<Server>) => Promise<T>,
  ): Promise<T> {
    const plan = this.spare.planOf("m1");
    await using stack = new AsyncDisposableStack();
    stack.defer(() => rm(plan.dataDir, { recursive: true, force: true }));
    return await use(plan, (...flags) => {
      this.spare.start("m1", ...KEEP_ALARMS, ...flags);
      stack.defer(() => this.spare.kill("m1"));
      return serverOf(this.spare, "m1");
    });
  }

  /** Makes a data directory from a snapshot with etcd's tool, and starts a server there. */
  restored(snapshot: string, server: "etcd" | "quorate"): Promise<Contents> {
    return this.withSpare(async ({ dataDir, peerUrl }, start) => {
      const cluster = ["--initial-cluster", `m1=${peerUrl}`, "--initial-advertise-peer-urls", peerUrl];
      await etcdctl("snapshot", "restore", snapshot, "--data-dir", dataDir, "--name", "m1", ...cluster);
      if (server === "quorate") return await contentsOf(await start("--keep-revisions"));
      await using etcd = new EtcdMembers(this.spare);
      etcd.start("m1");
      return await contentsOf(await serverOf(this.spare, "m1"));
    });
  }

  /** Imports a file into a cluster without keys, leases and users. */
  async imported(file: string): Promise<Contents> {
    const server = await serverOf(this.importer, "m1");
    await server.empty();
    await quorate("import", file, ...server.flags);
    await server.logIn();
    return await contentsOf(server);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const part of [this.spare, this.importer, this.directory]) await part[Symbol.asyncDispose]();
  }
}

export async function serverOf(cluster: MemberCluster, name: string): Promise<Server> {
  try {
    return await Server.at(cluster.planOf(name).address);
  } catch (cause) {
    throw new Error(`${name} doesn't serve:\n${cluster.logOf(name)}`, { cause });
  }
}
