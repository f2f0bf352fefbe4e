import { hexId, decodeUtf8, type Clock } from "@quorate/base";
import type { TimelineResponse, TimelineCursor, TimelineQuery } from "@quorate/inspection";
import { tryDecode } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import { decodeNodeResponse, encodeTimelineRequest, type Subjects } from "@quorate/wire";
import type { TimelineContents, TimelineStore } from "./timeline-store";

export interface TimelineExchangeDependencies {
  readonly transport: Pick<Transport, "publish" | "request">;
  readonly subjects: Pick<Subjects, "node">;
  readonly clock: Clock;
}

interface Peer {
  polledAt: number;
  /**
   * Marks how much of the peer's timeline this member has received, so that a poll fetches only what is new.
   */
  cursor: TimelineCursor;
  /** Whether the peer has answered the last poll. `undefined`: not known yet. */
  isResponsive?: boolean;
}

const RESPONSE_TIMEOUT_MS = 1000;
/**
 * The intervals at which peers are polled. `often` applies while there is no leader, and to peers that
 * haven't answered. Members push new events immediately, so polls only fetch lost updates and detect
 * unresponsive peers.
 */
const POLL_INTERVAL_MS = { usual: 10_000, often: 1000 };

/**
 * Replicates the timeline of cluster events between members. It doesn't use the Raft log, so it also works
 * without a majority.
 */
export class TimelineExchange {
  #peers = new Map<MemberId, Peer>();

  constructor(
    private readonly clusterId: bigint,
    private readonly store: TimelineStore,
    private readonly dependencies: TimelineExchangeDependencies,
  ) {}

  /** Sets the members with which the timeline is exchanged. */
  setPeers(ids: readonly MemberId[]): void {
    const newPeer = (): Peer => ({
      polledAt: -Infinity,
      cursor: { incarnation: -1, change: 0, revision: 0 },
    });
    this.#peers = new Map(ids.map((id) => [id, this.#peers.get(id) ?? newPeer()]));
  }

  /** Whether the member has answered the last poll. `undefined`: not known yet. */
  isResponsive(member: MemberId): boolean | undefined {
    return this.#peers.get(member)?.isResponsive;
  }

  /** Stores new events and revision spans, and sends them to the other members. */
  broadcast({ events, spans }: TimelineContents): void {
    const { transport, subjects } = this.dependencies;
    this.store.add({ events, spans });
    const request = this.#encodeQuery({ told: events, spans });
    for (const member of this.#peers.keys()) transport.publish(subjects.node(member, "maintenance"), request);
  }

  tick(shouldPollOften: boolean): void {
    const now = this.dependencies.clock.now();
    for (const [member, peer] of this.#peers) {
      if (
        now - peer.polledAt <
        (shouldPollOften || peer.isResponsive !== true ? POLL_INTERVAL_MS.often : POLL_INTERVAL_MS.usual)
      )
        continue;
      peer.polledAt = now;
      this.#poll(member, peer);
    }
  }

  #poll(member: MemberId, peer: Peer): void {
    const { transport, subjects } = this.dependencies;
    const request = this.#encodeQuery({ after: peer.cursor });
    transport.request(
      subjects.node(member, "maintenance"),
      request,
      { timeoutMs: RESPONSE_TIMEOUT_MS },
      (result) => {
        peer.isResponsive = result.kind === "answer";
        if (result.kind !== "answer") return;
        const response = tryDecode(decodeNodeResponse, result.payload);
        const [firstResult] = response?.kind === "results" ? response.results : [];
        const update =
          firstResult?.ok === true ? parseJsonOrEmpty<TimelineResponse>(decodeUtf8(firstResult.bytes)) : {};
        this.store.add(update);
        peer.cursor = update.cursor ?? peer.cursor;
      },
    );
  }

  #encodeQuery(query: TimelineQuery): Uint8Array {
    return encodeTimelineRequest(JSON.stringify({ ...query, clusterId: hexId(this.clusterId) }));
  }
}

/** Parses JSON, with nulls as `undefined`. Returns an empty object if the text isn't JSON. */
export function parseJsonOrEmpty<T extends object>(json: string): Partial<T> {
  try {
    return (JSON.parse(json, (_key, value: unknown) => value ?? undefined) as T | undefined) ?? {};
  } catch {
    return {};
  }
}
