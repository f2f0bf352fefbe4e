/**
 * Applies committed entries to the state, and survives an entry that can't be applied.
 *
 * All members apply the same entries with the same code. So a request that meets a bug throws on every
 * member. The usual reaction to an exception is to end the process. Here that would end all members one after
 * another, and again at each restart, because the entry stays in the log. A member can't just skip the entry
 * either: another member may have applied it and answered the client, and their states would then differ.
 *
 * So a member leaves out a request only if the log says that all members do so:
 *
 * 1. The half-applied changes are dropped, all cached state is read again, and the entries are tried one by
 *    one.
 * 2. If an entry fails again, this member is *held* at it. It applies nothing more, but still votes and
 *    stores the log. It gets a report into the log that names the failing requests.
 * 3. If another member has applied the entry, this member gets a snapshot of that member's state.
 * 4. If all members have reported the entry, the reported requests are *void*, and all members apply the
 *    rest. The reports stand behind the held entry in the log, so a held member reads ahead without applying.
 *    An operator can decide for members that are down.
 *
 * A report is a promise that this member hasn't applied the entry. The `HoldMarker` keeps that promise across
 * a restart: the member doesn't try the entry again before the log has decided.
 *
 * Errors of the disk or the memory are not the fault of a request, and still end the process.
 */
import { type ActorRef, type Clock, invariant, asError } from "@quorate/base";
import { membersOf } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import {
  OPERATOR,
  type AppliedPosition,
  type ApplyResult,
  type ApplySteps,
  type CommittedEntry,
  type StateColumn,
} from "@quorate/state-machine";
import type { KeyValueBatch } from "@quorate/storage";
import { guardTelemetry } from "@quorate/telemetry";
import type { ThreadMeters } from "../meters/thread-meters";
import type { AppliedState } from "../disk/applied-state";
import type { ApplyCrashDetector } from "./apply-crash-detector";
import { describeRequests, findFailingRequests } from "./failing-requests";
import type { ApplyFailureReport, ApplyMessage } from "../messages/applier-messages";
import { decodeCommittedEntry, withVoided } from "./committed-entries";
import { HeldEntry } from "./held-entry";
import type { HoldMarker, HoldMarkerStore } from "./hold-marker";
import { isRequestFault } from "../disk/corruption";

/** A batch of entries that were applied together and are in the store now. */
export interface AppliedEntries {
  readonly messages: readonly ApplyMessage[];
  readonly entries: readonly CommittedEntry[];
  readonly result: ApplyResult;
  readonly before: AppliedPosition;
}

/** The memory limits for applying entries. See `MemoryBudget`. Default: no limits. */
export interface ApplyMemoryLimits {
  readonly applyStepBytes?: number;
  readonly applyResponseBytes?: number;
}

export interface EntryApplierOptions extends ApplyMemoryLimits {
  readonly memberId: MemberId;
  /**
   * The index of an entry whose failing requests an operator has decided to void, on behalf of members that
   * are down.
   */
  readonly voidEntry?: number | undefined;
  /**
   * Entries up to this index may have been applied already, although the state lacks them: a power loss can
   * undo its last writes.
   */
  readonly mayHaveAppliedUpTo: number;
}

export interface EntryApplierDependencies {
  readonly state: AppliedState;
  readonly holdMarkers: HoldMarkerStore;
  readonly crashDetector: ApplyCrashDetector;
  readonly reports: ActorRef<ApplyFailureReport>;
  readonly onApplied: (applied: AppliedEntries) => void;
  /** Returns the bytes that responses which are not sent yet keep in memory. See `ApplyOptions`. */
  readonly unsentResponseBytes: () => number;
  readonly clock: Clock;
  readonly meters: ThreadMeters;
  /**
   * Called after each step, and between the batches of one turn. No timer can run meanwhile, so the callback
   * must trigger garbage collection if it is needed.
   */
  readonly written?: () => void;
}

/**
 * What the log has decided about a failing entry: the positions of the requests that all members leave out.
 */
interface VoidDecision {
  readonly index: number;
  readonly voided: ReadonlySet<number>;
}

/**
 * Entries that failed when they were applied together. None of their changes remain in the store or in
 * memory.
 */
interface BatchFailure {
  readonly error: Error;
  readonly messages: readonly ApplyMessage[];
}

/**
 * The cost at which a batch ends, which is some tens of milliseconds of work. Cost counts rows and bytes
 * touched, because a small entry can read and delete a lot.
 */
export const BATCH_COST_MAX = { rows: 10_000, bytes: 16 * 1024 * 1024 } as const;

const NOTHING_DECIDED: VoidDecision = { index: 0, voided: new Set() };

/** Applies committed entries in batches, or holds this member at an entry that fails. */
export class EntryApplier {
  #batch: KeyValueBatch<StateColumn>;
  readonly #steps: ApplySteps;
  #holdMarker: HoldMarker | undefined;
  #heldEntry: HeldEntry | undefined;
  /** The decision of the log on the entry that is applied next. */
  #decision: VoidDecision | undefined;

  constructor(
    private readonly options: EntryApplierOptions,
    private readonly dependencies: EntryApplierDependencies,
  ) {
    this.#batch = dependencies.state.store.batch();
    this.#steps = {
      bytesMax: options.applyStepBytes ?? Infinity,
      write: () => {
        this.#batch.write({ sync: false });
        dependencies.written?.();
      },
    };
    this.#holdMarker = dependencies.holdMarkers.read();
    this.onDurable(this.#appliedIndex);
  }

  apply(messages: readonly ApplyMessage[]): void {
    if (this.#heldEntry !== undefined) return this.#readAhead(messages);
    const toApply = this.#decision === undefined ? messages : this.#withoutReadAhead(messages);
    if (toApply.length === 0) return;
    const last = toApply.at(-1)!.entries.at(-1)!.index;
    const isMarkerAhead = this.#holdMarker !== undefined && this.#holdMarker.index > this.#appliedIndex;
    const needsSingleSteps =
      this.dependencies.crashDetector.isSingleStepping || (isMarkerAhead && this.#holdMarker!.index <= last);
    if (needsSingleSteps) return this.#applyOneByOne(toApply.flatMap(splitByEntry), undefined);
    const failure = this.#tryApplyAll(toApply);
    if (failure !== undefined) this.#applyOneByOne(failure.messages.flatMap(splitByEntry), failure.error);
  }

  /**
   * Called when everything up to `index` survives a power loss, and so is never applied again. Removes a hold
   * marker in that range.
   */
  onDurable(index: number): void {
    if (this.#holdMarker === undefined || this.#holdMarker.index > index) return;
    this.dependencies.holdMarkers.clear();
    this.#holdMarker = undefined;
  }

  /** Called after a snapshot has replaced the state. */
  stateReplaced(): void {
    this.#batch = this.dependencies.state.store.batch();
    this.#heldEntry = undefined;
    this.#decision = undefined;
    this.onDurable(this.#appliedIndex);
  }

  get #appliedIndex(): number {
    return this.dependencies.state.stateMachine.position.index;
  }

  /**
   * Applies the entries one at a time, and holds this member at the first one that fails.
   *
   * @param batchError The error with which the entries failed together.
   */
  #applyOneByOne(messages: readonly ApplyMessage[], batchError: Error | undefined): void {
    for (const [position, message] of messages.entries()) {
      const { index } = message.entries[0]!;
      // After this member's report the others may have voided the entry. So the log must decide before this
      // member tries it again.
      const isReported = this.#holdMarker?.index === index && this.#decision?.index !== index;
      const error = isReported
        ? undefined
        : (this.#checkCrashLoop(message) ?? this.#tryApplyAll([message])?.error);
      if (!isReported && error === undefined) continue;
      this.#hold(message, error);
      return this.#readAhead(messages.slice(position));
    }
    const { index } = messages[0]!.entries[0]!;
    if (batchError !== undefined)
      this.dependencies.reports.tell({ kind: "apply-retried", index, why: batchError.message });
  }

  /**
   * Returns an error for an entry that has crashed the process several times. Such an entry is tried again
   * only after some of its requests were voided.
   */
  #checkCrashLoop(message: ApplyMessage): CrashingEntryError | undefined {
    const { crashDetector: crashes } = this.dependencies;
    const { index, commands } = this.#decodeEntry(message.entries[0]!);
    if (!crashes.isSingleStepping || commands.length === 0 || commands.some(({ kind }) => kind === "voided"))
      return undefined;
    return crashes.crashesProcess(index) ? new CrashingEntryError(index) : undefined;
  }

  /** Applies the entries in as many batches as their cost needs, up to the first batch that fails. */
  #tryApplyAll(allMessages: readonly ApplyMessage[]): BatchFailure | undefined {
    const { state, clock } = this.dependencies;
    const first = allMessages[0]!.entries[0]!.index;
    invariant(first <= this.#appliedIndex + 1, "entries are applied without a gap", {
      before: this.#appliedIndex,
      first,
    });
    const awaitedIndexes = new Set<number>();
    let leavesUnread = false;
    for (const message of allMessages)
      for (const pending of message.awaited) {
        awaitedIndexes.add(pending.index);
        leavesUnread ||= pending.leavesUnread === true;
      }
    let decoded: CommittedEntry[] | undefined;
    for (let remaining = allMessages; ;) {
      const { position: before } = state.stateMachine;
      const startedAt = clock.now();
      let result: ApplyResult;
      try {
        decoded ??= this.#decode(allMessages);
        result = state.stateMachine.apply(decoded, this.#batch, {
          costMax: BATCH_COST_MAX,
          awaitedIndexes,
          responseBytesMax: this.options.applyResponseBytes,
          unsentResponseBytes: leavesUnread ? Infinity : this.dependencies.unsentResponseBytes(),
          steps: this.#steps,
        });
      } catch (error) {
        if (!isRequestFault(error)) throw error;
        this.#batch.clear();
        state.reload();
        return { error: asError(error), messages: remaining };
      }
      if (result.outcomes.length === decoded.length)
        return void this.#write({ messages: remaining, entries: decoded, result, before }, startedAt);
      const entries = decoded.slice(0, result.outcomes.length);
      const [messages, later] = splitAfter(remaining, entries.length);
      this.#write({ messages, entries, result, before }, startedAt);
      decoded = decoded.slice(entries.length);
      remaining = later;
      this.dependencies.written?.();
    }
  }

  #decode(messages: readonly ApplyMessage[]): CommittedEntry[] {
    const decoded: CommittedEntry[] = [];
    for (const { entries } of messages) for (const entry of entries) decoded.push(this.#decodeEntry(entry));
    return decoded;
  }

  #write(batch: AppliedEntries, startedAt: number): void {
    const { state, onApplied: applied, clock, meters } = this.dependencies;
    const { entries, result } = batch;
    // Other members may rely on the report that this member hasn't applied the entry. Now it has, and it must
    // not forget that, so the write is synced.
    const includesHeldEntry =
      this.#holdMarker !== undefined && entries.some(({ index }) => index === this.#holdMarker!.index);
    const appliedAt = clock.now();
    this.#batch.write({ sync: includesHeldEntry });
    const writtenAt = clock.now();
    meters.committed(writtenAt - appliedAt);
    guardTelemetry("metrics", () =>
      meters.applied(entries, result, state.stateMachine, writtenAt - startedAt),
    );
    this.#reportVoided(entries);
    applied(batch);
  }

  #decodeEntry(entry: ApplyMessage["entries"][number]): CommittedEntry {
    const committed = decodeCommittedEntry(entry);
    const { index, voided } = this.#decision ?? NOTHING_DECIDED;
    return index === entry.index ? withVoided(committed, voided) : committed;
  }

  #reportVoided(entries: readonly CommittedEntry[]): void {
    if (this.#decision === undefined) return;
    const { index, voided } = this.#decision;
    if (!entries.some((entry) => entry.index === index)) return;
    this.#decision = undefined;
    if (voided.size > 0)
      this.dependencies.reports.tell({ kind: "requests-voided", index, count: voided.size });
  }

  #hold(message: ApplyMessage, error: Error | undefined): void {
    const { state, holdMarkers: marks, crashDetector: crashes, reports } = this.dependencies;
    const entry = this.#decodeEntry(message.entries[0]!);
    if (!(error instanceof CrashingEntryError)) crashes.recordSurvival();
    const failing = error === undefined ? [] : positionsToBlame(state, entry, error);
    const { index } = entry;
    const { memberId, mayHaveAppliedUpTo } = this.options;
    const last = this.#holdMarker?.index === index ? this.#holdMarker : undefined;
    const mayHaveApplied = last?.mayHaveApplied ?? index <= mayHaveAppliedUpTo;
    this.#holdMarker = { index, attempt: (last?.attempt ?? 0) + 1, mayHaveApplied };
    marks.write(this.#holdMarker);
    const { configuration } = state.stateMachine.membership;
    this.#heldEntry = new HeldEntry({ ...this.#holdMarker, memberId, failing }, membersOf(configuration));
    this.#decision = undefined;
    if (error !== undefined)
      reports.tell({
        kind: "apply-failed",
        index,
        why: error.message,
        requests: describeRequests(entry, failing),
      });
  }

  /**
   * While an entry is held, it and the entries after it are only read. Raft hands them over again when the
   * entry can be applied.
   */
  #readAhead(messages: readonly ApplyMessage[]): void {
    const held = this.#heldEntry!;
    for (const { entries } of messages) for (const entry of entries) held.read(decodeCommittedEntry(entry));
    const { decision } = held;
    if (decision === undefined) return this.#reportHeld();
    this.#heldEntry = undefined;
    this.#decision = { index: held.report.index, voided: decision };
    this.dependencies.reports.tell({ kind: "apply-resumed" });
  }

  #reportHeld(): void {
    const { report, isReported, readAhead } = this.#heldEntry!;
    const { index } = report;
    let reportToPropose: typeof report | undefined;
    if (!isReported) reportToPropose = report;
    else if (index === this.options.voidEntry)
      reportToPropose = { ...report, memberId: OPERATOR, failing: [] };
    this.dependencies.reports.tell({ kind: "apply-held", index, report: reportToPropose, ...readAhead });
  }

  /** Skips the entries that were handed over before this member resumed. Raft hands them over again. */
  #withoutReadAhead(messages: readonly ApplyMessage[]): readonly ApplyMessage[] {
    const { index } = this.#decision!;
    const firstRedelivered = messages.findIndex(({ entries }) => entries[0]!.index <= index);
    return firstRedelivered === -1 ? [] : messages.slice(firstRedelivered);
  }
}

/** An entry has crashed several processes in a row. */
class CrashingEntryError extends Error {
  override readonly name = "CrashingEntryError";

  constructor(index: number) {
    super(`several processes have ended while they applied entry ${index}`);
  }
}

/**
 * Returns the positions of the requests to blame. For an entry that crashes the process that is all of them,
 * because the search for the right one would crash this process too.
 */
function positionsToBlame(state: AppliedState, entry: CommittedEntry, error: Error): readonly number[] {
  return error instanceof CrashingEntryError
    ? entry.commands.map((_, position) => position)
    : findFailingRequests(state, entry);
}

/** Splits the messages after `count` entries. */
function splitAfter(messages: readonly ApplyMessage[], count: number): [ApplyMessage[], ApplyMessage[]] {
  let messageIndex = 0;
  let entriesLeft = count;
  for (
    ;
    messageIndex < messages.length && messages[messageIndex]!.entries.length <= entriesLeft;
    messageIndex += 1
  )
    entriesLeft -= messages[messageIndex]!.entries.length;
  if (entriesLeft === 0) return [messages.slice(0, messageIndex), messages.slice(messageIndex)];
  const splitMessage = messages[messageIndex]!;
  const { index: firstTailIndex } = splitMessage.entries[entriesLeft]!;
  const head = {
    ...splitMessage,
    entries: splitMessage.entries.slice(0, entriesLeft),
    awaited: splitMessage.awaited.filter(({ index }) => index < firstTailIndex),
  };
  const tail = {
    ...splitMessage,
    entries: splitMessage.entries.slice(entriesLeft),
    awaited: splitMessage.awaited.filter(({ index }) => index >= firstTailIndex),
  };
  return [
    [...messages.slice(0, messageIndex), head],
    [tail, ...messages.slice(messageIndex + 1)],
  ];
}

/** Splits a message into one for each entry. */
function splitByEntry({ raftTerm, entries, awaited: responded, kind }: ApplyMessage): ApplyMessage[] {
  return entries.map((entry) => ({
    kind,
    raftTerm,
    entries: [entry],
    awaited: responded.filter(({ index }) => index === entry.index),
  }));
}
