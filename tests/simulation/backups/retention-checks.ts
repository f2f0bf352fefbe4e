import { byAge } from "../../../libs/backup/src/backup-order";
import { planRetention } from "../../../libs/backup/src/retention";
import type { AgentFacts } from "./participants";
import { blobOf, isMerged } from "./ledger";
import { SECOND } from "./times";
import type { World } from "./world";

/** An agent tries to make room once a minute. */
const REMOVAL_MS = 90 * SECOND;

/** In a sound target with one history, an agent removes what the policy drops, and nothing else. */
export class RetentionChecks {
  readonly #waiting = new Set<AgentFacts>();
  /** What each agent's policy has dropped at some time. */
  readonly #planned = new Map<AgentFacts, Set<string>>();

  constructor(private readonly world: World) {}

  checkExpired(agent: AgentFacts, id: string): void {
    const { world } = this;
    // The agent has decided after its last listing.
    if (world.disturbedAt >= agent.access.listedAt) return;
    if (isMerged(world.ledger.backups.get(id)!, world.ledger.stored)) return;
    const expired = this.#expired(agent);
    if (expired === undefined) return;
    // It follows one plan for all its removals, though each changes what a new plan would be.
    const earlier = this.#planned.get(agent) ?? new Set();
    this.#planned.set(agent, earlier);
    for (const one of expired) earlier.add(one);
    if (!earlier.has(id)) world.report(`${agent.name} deletes ${id}, which its policy keeps`);
  }

  /** Unless an accident comes between, what has expired by now must be gone soon. */
  expectRemoval(agent: AgentFacts, promise: string): void {
    const { world } = this;
    const { time, target } = world;
    const [expired = [], since] = [this.#waiting.has(agent) ? [] : this.#expired(agent), time.now()];
    // It plans with what its last listing has shown.
    if (expired.length === 0 || world.damagedAt >= agent.access.listedAt) return;
    this.#waiting.add(agent);
    time.setTimer(REMOVAL_MS + expired.length * 4 * world.requestMsMax, () => {
      this.#waiting.delete(agent);
      if (world.disturbedAt >= since || target.outage !== undefined) return;
      // Without a member, an agent doesn't know its history.
      if (agent.site.partition !== undefined) return;
      world.count(promise);
      const still = this.#expired(agent) ?? [];
      const left = expired.find(
        (id) =>
          still.includes(id) && target.blobs.has(blobOf(this.world.ledger.backups.get(id)!, "manifest")),
      );
      if (left !== undefined)
        world.report(`${agent.name} leaves the expired backup ${left}, though ${promise}`);
    });
  }

  /** @returns `undefined` if the target has corruption, or backups of other histories. */
  #expired({ site, settings }: AgentFacts): string[] | undefined {
    const { ledger } = this.world;
    const { stored } = ledger;
    if (!ledger.isSound || stored.some(({ state }) => state.life !== site.life)) return undefined;
    const backups = stored.filter((backup) => !isMerged(backup, stored)).map(({ manifest }) => manifest);
    return planRetention(backups.sort(byAge), settings.retention, site.date()).drop.map(({ id }) => id);
  }
}
