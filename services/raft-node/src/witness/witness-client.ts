import { hexId, maxOf, messageOf, type ActorRef, type Clock } from "@quorate/base";
import { isSameCluster, type ClusterIdentity } from "@quorate/lineage";
import type { Configuration, EntryId, MemberId, WitnessObjectState, RaftStatus } from "@quorate/raft";
import type { Logger } from "@quorate/telemetry";
import type { Transport } from "@quorate/transport";
import {
  claimObject,
  forbiddingEntry,
  readNotes,
  writeNote,
  type StoredObject,
  type WitnessStore,
  type WitnessStores,
} from "@quorate/witness";
import type { RaftMessage } from "../messages/raft-messages";
import { awaitNoteWrite } from "./progress-notes";
import { headStartMs } from "./witness-rules";

/** What this member has last observed of a witness object. */
export interface WitnessObservation {
  /** The object's last known state. A failed request leaves it as it was. */
  readonly object?: StoredObject | undefined;
  /**
   * An entry that a progress note calls committed, and that this member lacked. So it may not use the object.
   */
  readonly missed?: EntryId | undefined;
  /** Why the last request has failed. */
  readonly failure?: string | undefined;
  /** The sequence number of the request, because responses may overtake each other. */
  readonly request: number;
}

export interface WitnessClientOptions {
  readonly memberId: MemberId;
  readonly cluster: ClusterIdentity;
  readonly tickMs: number;
}

export interface WitnessClientDependencies {
  readonly stores: WitnessStores;
  readonly transport: Pick<Transport, "status">;
  readonly raft: ActorRef<RaftMessage>;
  readonly status: () => RaftStatus;
  /** Whether the log certainly lacks an entry. */
  readonly lacks: (entry: EntryId) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
}

type Outcome = Omit<WitnessObservation, "request">;

/** The latency of the store is the median of this many reads. */
const LATENCY_READS = 5;

/**
 * Reads and claims witness objects for Raft, unless a progress note forbids it, and remembers the results for
 * status reports.
 */
export class WitnessClient {
  readonly #observations = new Map<string, WitnessObservation>();
  readonly #readsMs: number[] = [];
  /** The highest latency in the voters' notes. */
  #notedLatencyMs = 0;
  #requests = 0;

  constructor(
    private readonly options: WitnessClientOptions,
    private readonly dependencies: WitnessClientDependencies,
  ) {}

  get latencyMs(): number {
    return Math.round(this.#readsMs.toSorted((a, b) => a - b)[(this.#readsMs.length - 1) >> 1] ?? 0);
  }

  lastObservation(witnessKey: string): WitnessObservation | undefined {
    return this.#observations.get(witnessKey);
  }

  setConfiguration({ incomingObject, outgoingObject }: Configuration): void {
    const { status, lacks, logger } = this.dependencies;
    // A leader that has committed a change isn't deposed, so it should have every committed entry.
    const { missed } = this.#observations.get(outgoingObject ?? "") ?? {};
    if (missed !== undefined && status().role === "leader" && lacks(missed))
      logger.error("the cluster serves without writes that the witness calls committed", {
        missed,
        why: "the disks that had them have gone back in time, or a copy of this cluster uses the same witness",
      });
    for (const object of this.#observations.keys())
      if (object !== incomingObject && object !== outgoingObject) this.#observations.delete(object);
  }

  /**
   * Reads a witness object, or claims it for the voters in `half`, and gives Raft the result. This performs
   * the effect `readOrClaim-witness`.
   */
  async readOrClaim(object: string, half: readonly MemberId[] | undefined): Promise<void> {
    const { stores, raft, status, transport } = this.dependencies;
    // No client reaches a member without a broker, so its claim would only lock out the other half. Raft soon
    // tries again.
    const isNewClaim = half !== undefined && this.lastObservation(object)?.object?.kind !== "claimed";
    if (isNewClaim && transport.status !== "connected")
      return raft.tell({ kind: "witness-answered", object, state: { kind: "unknown" } });
    const request = (this.#requests += 1);
    const { incoming, outgoing, outgoingObject } = status().configuration;
    const voters = object === outgoingObject ? outgoing : incoming;
    const outcome = await stores
      .useObject(object, (store, name, signal) => this.#accessStore(store, name, { voters, half }, signal))
      .catch((error: unknown): Outcome => ({ failure: messageOf(error) }));
    // Raft is told that a forbidden object is missing, which grants nothing. A leader then replaces it. So
    // notes from before a rollback of all disks don't forbid failovers for ever.
    const state =
      outcome.missed === undefined ? (outcome.object ?? { kind: "unknown" }) : { kind: "missing" };
    const waitMs = headStartMs(maxOf([this.latencyMs, this.#notedLatencyMs]));
    raft.tell({
      kind: "witness-answered",
      object,
      state: state as WitnessObjectState,
      ...(this.#readsMs.length > 0 && { headStartTicks: Math.ceil(waitMs / this.options.tickMs) }),
    });
    const before = this.#observations.get(object);
    const isStaleResponse = request < (before?.request ?? 0) && outcome.object?.kind !== "claimed";
    if (isStaleResponse || (before?.object?.kind === "claimed" && outcome.object?.kind === "open")) return;
    this.#observations.set(object, { ...before, ...outcome, request });
    this.#log(object, before, outcome);
  }

  async #accessStore(
    store: WitnessStore,
    name: string,
    {
      voters,
      half,
    }: { readonly voters: readonly MemberId[]; readonly half: readonly MemberId[] | undefined },
    signal: AbortSignal,
  ): Promise<Outcome> {
    const { memberId: id, cluster } = this.options;
    const { lacks, clock } = this.dependencies;
    const began = clock.now();
    const [stored, allNotes] = await Promise.all([
      store.read(name, signal),
      readNotes(store, name, voters, signal),
    ]);
    if (this.#readsMs.unshift(clock.now() - began) > LATENCY_READS) this.#readsMs.pop();
    const notes = allNotes.filter((note) => isSameCluster(note, cluster));
    this.#notedLatencyMs = maxOf([0, ...notes.map(({ latencyMs }) => latencyMs)]);
    const committedEntries = notes.map(({ committed }) => committed as EntryId);
    const missed = forbiddingEntry(stored, committedEntries, { id, lacks });
    if (missed !== undefined) return { object: stored, missed, failure: undefined };
    // `quorate recover` relies on the note of a stop. So that note is withdrawn before this member can serve
    // by a claim.
    const ownStopNote = notes.find(({ member, isStopped }) => member === id && isStopped);
    const mayServe = stored.kind === "claimed" ? stored.half.includes(id) : half !== undefined;
    if (ownStopNote !== undefined && mayServe)
      await awaitNoteWrite(writeNote(store, name, { ...ownStopNote, isStopped: false }, signal), clock);
    const object = half === undefined ? stored : await claimObject(store, name, half, signal, stored);
    return { object, missed: undefined, failure: undefined };
  }

  #log(
    object: string,
    before: WitnessObservation | undefined,
    { object: stored, missed, failure }: Outcome,
  ): void {
    const { logger, status } = this.dependencies;
    if (failure !== undefined && before?.failure === undefined)
      logger.warn("can't reach the witness", { object, why: failure });
    if (failure === undefined && before?.failure !== undefined)
      logger.info("the witness answers again", { object });
    if (stored?.kind === "missing" && before?.object?.kind !== "missing")
      logger.warn("the object of the witness is missing", {
        object,
        remedy:
          (object.startsWith("file:") ? "Check that the share is mounted on this machine. " : "") +
          "`quorate recover` also deletes the object. If it has run at another member while this one served, stop this one.",
      });
    if (missed !== undefined && before?.missed === undefined && status().leader === undefined)
      logger.warn(
        "this member lacks an entry that the witness calls committed, so it waits for the other voters",
        {
          missed,
          last: status().last,
        },
      );
    if (stored?.kind === "claimed" && before?.object?.kind !== "claimed")
      logger.warn("half of the voters have claimed the witness, and serve without the others", {
        half: stored.half.map(hexId).join(" "),
      });
  }
}
