import { parseBackupName } from "@quorate/backup";
import type { AgentView, AgentObserver } from "./participants";
import { checkBranch, checkFullBackup, checkRollbackWarning } from "./history-checks";
import { checkDeletion } from "./removal-checks";
import { RetentionChecks } from "./retention-checks";
import { checkFailedVerification, checkVerified } from "./verification-checks";
import type { World } from "./world";

/** Checks what an agent does, at the moment at which it does it. */
export class Observer implements AgentObserver {
  readonly #retention: RetentionChecks;
  /**
   * For each backup, the agents that may delete its data while it has no manifest: its writer, and those that
   * removed its manifest.
   */
  readonly #owners = new Map<string, Set<AgentView>>();
  readonly #extraFullBackupCounts = new Map<AgentView, number>();

  constructor(private readonly world: World) {
    this.#retention = new RetentionChecks(world);
  }

  wrote(agent: AgentView, name: string): void {
    const { world } = this;
    this.#ownersOf(name).add(agent);
    const backup = world.ledger.recordBlob(agent, name, world.time.now());
    if (backup === undefined) return;
    const {
      id,
      state,
      rollbacks,
      manifest: { stream },
    } = backup;
    const streamPosition = stream ? `, stream ${stream.id.slice(-4)} after ${stream.sinceIndex}` : "";
    world.trace(
      `  ${agent.name} stores ${id} of ${state.timeline.name}, branch ${rollbacks}, index ${state.index}${streamPosition}`,
    );
    checkBranch(world, backup);
    checkFullBackup(world, agent, backup);
  }

  refusedWrite(agent: AgentView): void {
    this.#retention.expectRemoval(agent, "a full target is pruned");
  }

  logged(
    agent: AgentView,
    message: string,
    fields: { readonly because?: string; readonly backups?: readonly string[] } = {},
  ): void {
    if (message === "verified") checkVerified(this.world, agent, fields.backups!);
    if (message === "the verification failed") checkFailedVerification(this.world, agent);
    if (fields.because?.startsWith("another cluster has begun")) this.#onForeignHistoryBackup(agent);
    if (message === "backed up") this.#retention.expectRemoval(agent, "expired backups are removed");
    if (message.startsWith("the cluster was rolled back")) checkRollbackWarning(this.world, agent);
  }

  deleting(agent: AgentView, name: string): void {
    const { id = "", part } = parseBackupName(name) ?? {};
    if (part === "manifest") {
      this.world.trace(`  ${agent.name} deletes ${id}`);
      this.#ownersOf(name).add(agent);
      this.#retention.checkExpired(agent, id);
    }
    checkDeletion(this.world, agent, name, this.#ownersOf(name).has(agent));
  }

  /** Excuses the extra full backup that an agent makes for each other history that it finds still active. */
  #onForeignHistoryBackup(agent: AgentView): void {
    const { world } = this;
    const count = (this.#extraFullBackupCounts.get(agent) ?? 0) + 1;
    this.#extraFullBackupCounts.set(agent, count);
    if (count < new Set([...world.ledger.backups.values()].map(({ state }) => state.timeline)).size)
      world.recordAccident();
  }

  #ownersOf(name: string): Set<AgentView> {
    const { id = "" } = parseBackupName(name) ?? {};
    if (!this.#owners.has(id)) this.#owners.set(id, new Set());
    return this.#owners.get(id)!;
  }
}
