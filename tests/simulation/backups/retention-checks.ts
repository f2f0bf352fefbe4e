import { compareByAge } from "../../../libs/backup/src/backup-order";
import { planRetention } from "../../../libs/backup/src/retention";
import type { AgentView } from "./participants";
import { blobName, isMerged } from "./ledger";
import { SECOND } from "./times";
import type { World } from "./world";

/** How long an agent may take to remove expired backups. It tries to free space once a minute. */
const REMOVAL_MS = 90 * SECOND;

/**
 * Checks that, in an intact target with one history, an agent removes what its retention policy drops, and
 * nothing else.
 */
export class RetentionChecks {
  readonly #waiting = new Set<AgentView>();
  /** What each agent's policy has dropped at some time. */
  readonly #planned = new Map<AgentView, Set<string>>();

  constructor(private readonly world: World) {}

  checkExpired(agent: AgentView, id: string): void {
    const { world } = this;
    // The agent has decided after its last listing.
    if (world.lastAccidentAt >= agent.access.listedAt) return;
    if (isMerged(world.ledger.backups.get(id)!, world.ledger.stored)) return;
    const expired = this.#expired(agent);
    if (expired === undefined) return;
    // An agent follows one plan for all its removals, although each removal changes what a new plan would be.
    const earlier = this.#planned.get(agent) ?? new Set();
    this.#planned.set(agent, earlier);
    for (const expiredId of expired) earlier.add(expiredId);
    if (!earlier.has(id)) world.report(`${agent.name} deletes ${id}, which its policy keeps`);
  }

  /** Checks that the backups which have expired by now are removed soon, unless a fault comes in between. */
  expectRemoval(agent: AgentView, guarantee: string): void {
    const { world } = this;
    const { time, target } = world;
    const expired = this.#waiting.has(agent) ? [] : (this.#expired(agent) ?? []);
    const since = time.now();
    // The agent plans with what its last listing has shown.
    if (expired.length === 0 || world.corruptAt >= agent.access.listedAt) return;
    this.#waiting.add(agent);
    time.setTimer(REMOVAL_MS + expired.length * 4 * world.requestMsMax, () => {
      this.#waiting.delete(agent);
      if (world.lastAccidentAt >= since || target.outage !== undefined) return;
      // Without a member, an agent doesn't know its history.
      if (agent.site.partition !== undefined) return;
      world.count(guarantee);
      const stillExpired = this.#expired(agent) ?? [];
      const leftover = expired.find(
        (id) =>
          stillExpired.includes(id) &&
          target.blobs.has(blobName(this.world.ledger.backups.get(id)!, "manifest")),
      );
      if (leftover !== undefined)
        world.report(`${agent.name} leaves the expired backup ${leftover}, though ${guarantee}`);
    });
  }

  /** @returns `undefined` if the target has corruption, or backups of other histories. */
  #expired({ site, settings }: AgentView): string[] | undefined {
    const { ledger } = this.world;
    const { stored } = ledger;
    if (!ledger.isAllIntact || stored.some(({ state }) => state.timeline !== site.timeline)) return undefined;
    const backups = stored.filter((backup) => !isMerged(backup, stored)).map(({ manifest }) => manifest);
    return planRetention(backups.sort(compareByAge), settings.retention, site.date()).drop.map(
      ({ id }) => id,
    );
  }
}
