import { type Clock, decodeUtf8, type Timer, utf8 } from "@quorate/base";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";

const announcementSchema = z.object({
  id: z.string().regex(/^[0-9a-f]{16}$/),
  name: z.string().max(64),
  startedAt: z.number().int().nonnegative(),
});

/**
 * The periodic heartbeat by which a backup agent tells the other agents that it is running. `startedAt` is in
 * milliseconds since 1970.
 */
export type AgentAnnouncement = z.infer<typeof announcementSchema>;

export interface AgentElectionOptions {
  readonly self: AgentAnnouncement;
  /** Time between two announcements, in milliseconds. */
  readonly intervalMs: number;
}

export interface AgentElectionDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
}

/** An agent counts as gone after this many intervals without an announcement. */
const MISSED_INTERVALS_MAX = 3;
/**
 * The maximum number of other agents that are tracked, which limits the memory that forged announcements
 * could consume.
 */
const AGENTS_MAX = 64;
const ANNOUNCEMENT_BYTES_MAX = 1024;

/**
 * Decides which backup agent of a cluster is the active one. The agent that started first wins, and the
 * lowest id breaks a tie.
 *
 * The agents only announce themselves. There is no vote and no write to the cluster, so backups work without
 * a quorum. Two agents may be active for a moment, which is harmless, because their backups have different
 * names.
 */
export class AgentElection {
  readonly #otherAgentsById = new Map<
    string,
    { readonly agent: AgentAnnouncement; readonly lastSeenAt: number }
  >();
  /** Time of the last connect to the broker. */
  #connectedAt: number;
  readonly #subscriptions: Subscription[] = [];
  #announceTimer: Timer | undefined;

  constructor(
    private readonly options: AgentElectionOptions,
    private readonly dependencies: AgentElectionDependencies,
  ) {
    this.#connectedAt = dependencies.clock.now();
  }

  start(): void {
    const { transport, subjects, clock } = this.dependencies;
    this.#subscriptions.push(
      transport.subscribe(subjects.agents, ({ payload }) => this.#receive(payload)),
      transport.onStatus((status) => {
        if (status === "connected") this.#connectedAt = clock.now();
      }),
    );
    this.#announce();
  }

  stop(): void {
    for (const subscription of this.#subscriptions) subscription.unsubscribe();
    this.#announceTimer?.cancel();
  }

  /**
   * This agent's role. It is "undecided" while the agent has no broker connection, or has not been connected
   * long enough to have heard from all other agents.
   */
  get role(): "active" | "standby" | "undecided" {
    const { transport, clock } = this.dependencies;
    const { self, intervalMs } = this.options;
    if (this.others.some((other) => !hasStartedBefore(self, other))) return "standby";
    const isConnected = transport.status === "connected";
    return isConnected && clock.now() - this.#connectedAt >= MISSED_INTERVALS_MAX * intervalMs
      ? "active"
      : "undecided";
  }

  /** The other backup agents that have announced themselves recently. */
  get others(): readonly AgentAnnouncement[] {
    const oldestLiveAnnouncementAt =
      this.dependencies.clock.now() - MISSED_INTERVALS_MAX * this.options.intervalMs;
    for (const [id, { lastSeenAt }] of this.#otherAgentsById)
      if (lastSeenAt < oldestLiveAnnouncementAt) this.#otherAgentsById.delete(id);
    return [...this.#otherAgentsById.values()].map(({ agent }) => agent);
  }

  #announce(): void {
    const { transport, subjects, clock } = this.dependencies;
    transport.publish(subjects.agents, utf8(JSON.stringify(this.options.self)));
    this.#announceTimer = clock.setTimer(this.options.intervalMs, () => this.#announce());
  }

  #receive(payload: Uint8Array): void {
    const agent = parseAnnouncement(payload);
    if (agent === undefined || agent.id === this.options.self.id) return;
    if (this.#otherAgentsById.size >= AGENTS_MAX && !this.#otherAgentsById.has(agent.id)) return;
    this.#otherAgentsById.set(agent.id, { agent, lastSeenAt: this.dependencies.clock.now() });
  }
}

function hasStartedBefore(agent: AgentAnnouncement, other: AgentAnnouncement): boolean {
  return agent.startedAt < other.startedAt || (agent.startedAt === other.startedAt && agent.id < other.id);
}

/** Returns `undefined` for an invalid announcement. */
function parseAnnouncement(payload: Uint8Array): AgentAnnouncement | undefined {
  if (payload.length > ANNOUNCEMENT_BYTES_MAX) return undefined;
  try {
    return announcementSchema.safeParse(JSON.parse(decodeUtf8(payload))).data;
  } catch {
    return undefined;
  }
}
