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
   * A committed entry that this member's log lacked. Another voter's progress note has revealed it. While
   * this is set, the member must not use the witness object.
   */
  readonly missed?: EntryId | undefined;
  /** Why the last request has failed. */
  readonly failure?: string | undefined;
  /**
   * The sequence number of the request that made this observation. It is needed because responses may
   * overtake each other.
   */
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

type WitnessAccessOutcome = Omit<WitnessObservation, "request">;

/** The latency of the store is the median of this many reads. */
const LATENCY_SAMPLE_COUNT = 5;

/**
 * Reads and claims the witness's tie-breaker objects on behalf of Raft, and remembers the results for status
 * reports. It doesn't claim an object if a voter's progress note shows that this member lacks a committed
 * entry.
 */
export class WitnessClient {
  readonly #observations = new Map<string, WitnessObservation>();
  readonly #recentReadLatenciesMs: number[] = [];
  /** The highest latency to the witness store that any voter has reported in its progress note. */
  #highestVoterLatencyMs = 0;
  #requestCounter = 0;

  constructor(
    private readonly options: WitnessClientOptions,
    private readonly dependencies: WitnessClientDependencies,
  ) {}

  get latencyMs(): number {
    return Math.round(
      this.#recentReadLatenciesMs.toSorted((a, b) => a - b)[(this.#recentReadLatenciesMs.length - 1) >> 1] ??
        0,
    );
  }

  lastObservation(witnessKey: string): WitnessObservation | undefined {
    return this.#observations.get(witnessKey);
  }

  setConfiguration({ incomingObject, outgoingObject }: Configuration): void {
    const { status, lacks, logger } = this.dependencies;
    // This leader has just committed a configuration change, so it has not been deposed, and should have
    // every committed entry. If it lacks one that a progress note named, writes were lost.
    const { missed: missingEntry } = this.#observations.get(outgoingObject ?? "") ?? {};
    if (missingEntry !== undefined && status().role === "leader" && lacks(missingEntry))
      logger.error("the cluster serves without writes that the witness calls committed", {
        missed: missingEntry,
        why: "the disks that had them have gone back in time, or a copy of this cluster uses the same witness",
      });
    for (const witnessKey of this.#observations.keys())
      if (witnessKey !== incomingObject && witnessKey !== outgoingObject)
        this.#observations.delete(witnessKey);
  }

  /** Reads a witness object, or claims it for the voters in `half`, and sends the result to Raft. */
  async readOrClaim(witnessKey: string, half: readonly MemberId[] | undefined): Promise<void> {
    const { stores, raft, status, transport } = this.dependencies;
    // Clients can't reach a member that has no broker connection, so its claim would only lock out the other
    // half of the voters. Raft retries the claim soon.
    const isNewClaim = half !== undefined && this.lastObservation(witnessKey)?.object?.kind !== "claimed";
    if (isNewClaim && transport.status !== "connected")
      return raft.tell({ kind: "witness-answered", object: witnessKey, state: { kind: "unknown" } });
    const requestNumber = (this.#requestCounter += 1);
    const { incoming, outgoing, outgoingObject } = status().configuration;
    const voters = witnessKey === outgoingObject ? outgoing : incoming;
    const outcome = await stores
      .useObject(witnessKey, (store, name, signal) =>
        this.#accessStore(store, name, { voters, half }, signal),
      )
      .catch((error: unknown): WitnessAccessOutcome => ({ failure: messageOf(error) }));
    // A progress note may show that this member lacks a committed entry. Raft is then told that the object is
    // missing. A missing object grants no vote, and a leader replaces it with a new one. The replacement
    // matters after all disks were rolled back: the old notes would otherwise block failovers for ever.
    const state =
      outcome.missed === undefined ? (outcome.object ?? { kind: "unknown" }) : { kind: "missing" };
    const leaderHeadStartMs = headStartMs(maxOf([this.latencyMs, this.#highestVoterLatencyMs]));
    raft.tell({
      kind: "witness-answered",
      object: witnessKey,
      state: state as WitnessObjectState,
      ...(this.#recentReadLatenciesMs.length > 0 && {
        headStartTicks: Math.ceil(leaderHeadStartMs / this.options.tickMs),
      }),
    });
    const previousObservation = this.#observations.get(witnessKey);
    const isStaleResponse =
      requestNumber < (previousObservation?.request ?? 0) && outcome.object?.kind !== "claimed";
    if (
      isStaleResponse ||
      (previousObservation?.object?.kind === "claimed" && outcome.object?.kind === "open")
    )
      return;
    this.#observations.set(witnessKey, { ...previousObservation, ...outcome, request: requestNumber });
    this.#logObservationChanges(witnessKey, previousObservation, outcome);
  }

  async #accessStore(
    store: WitnessStore,
    name: string,
    {
      voters,
      half,
    }: { readonly voters: readonly MemberId[]; readonly half: readonly MemberId[] | undefined },
    signal: AbortSignal,
  ): Promise<WitnessAccessOutcome> {
    const { memberId: id, cluster } = this.options;
    const { lacks, clock } = this.dependencies;
    const startedAt = clock.now();
    const [storedObject, allNotes] = await Promise.all([
      store.read(name, signal),
      readNotes(store, name, voters, signal),
    ]);
    if (this.#recentReadLatenciesMs.unshift(clock.now() - startedAt) > LATENCY_SAMPLE_COUNT)
      this.#recentReadLatenciesMs.pop();
    const progressNotes = allNotes.filter((note) => isSameCluster(note, cluster));
    this.#highestVoterLatencyMs = maxOf([0, ...progressNotes.map(({ latencyMs }) => latencyMs)]);
    const committedEntries = progressNotes.map(({ committed }) => committed as EntryId);
    const missingEntry = forbiddingEntry(storedObject, committedEntries, { id, lacks });
    if (missingEntry !== undefined) return { object: storedObject, missed: missingEntry, failure: undefined };
    // A progress note may say that this member has stopped, and `quorate recover` relies on that. So the
    // member must withdraw such a note before it serves with a claimed witness.
    const ownStopNote = progressNotes.find(({ member, isStopped }) => member === id && isStopped);
    const mayServe = storedObject.kind === "claimed" ? storedObject.half.includes(id) : half !== undefined;
    if (ownStopNote !== undefined && mayServe)
      await awaitNoteWrite(writeNote(store, name, { ...ownStopNote, isStopped: false }, signal), clock);
    const object =
      half === undefined ? storedObject : await claimObject(store, name, half, signal, storedObject);
    return { object, missed: undefined, failure: undefined };
  }

  #logObservationChanges(
    witnessKey: string,
    previousObservation: WitnessObservation | undefined,
    { object: storedObject, missed: missingEntry, failure }: WitnessAccessOutcome,
  ): void {
    const { logger, status } = this.dependencies;
    if (failure !== undefined && previousObservation?.failure === undefined)
      logger.warn("can't reach the witness", { object: witnessKey, why: failure });
    if (failure === undefined && previousObservation?.failure !== undefined)
      logger.info("the witness answers again", { object: witnessKey });
    if (storedObject?.kind === "missing" && previousObservation?.object?.kind !== "missing")
      logger.warn("the object of the witness is missing", {
        object: witnessKey,
        remedy:
          (witnessKey.startsWith("file:") ? "Check that the share is mounted on this machine. " : "") +
          "`quorate recover` also deletes the object. If it has run at another member while this one served, stop this one.",
      });
    if (
      missingEntry !== undefined &&
      previousObservation?.missed === undefined &&
      status().leader === undefined
    )
      logger.warn(
        "this member lacks an entry that the witness calls committed, so it waits for the other voters",
        {
          missed: missingEntry,
          last: status().last,
        },
      );
    if (storedObject?.kind === "claimed" && previousObservation?.object?.kind !== "claimed")
      logger.warn("half of the voters have claimed the witness, and serve without the others", {
        half: storedObject.half.map(hexId).join(" "),
      });
  }
}
