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
  OPERATOR_MEMBER_ID,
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
import { decodeCommittedEntry, withVoidedRequests } from "./committed-entries";
import { HeldEntry } from "./held-entry";
import type { HoldMarker, HoldMarkerStore } from "./hold-marker";
import { isRequestFault } from "../disk/corruption";

/** A batch of entries that were applied together and are in the store now. */
export interface AppliedEntries {
  /** The messages in which the Raft loop has delivered the entries. */
  readonly messages: readonly ApplyMessage[];
  readonly entries: readonly CommittedEntry[];
  readonly result: ApplyResult;
  /** The applied index and the store's revisions before this batch. */
  readonly positionBefore: AppliedPosition;
}

/** The memory limits for applying entries. See `MemoryBudget`. Default: no limits. */
export interface ApplyMemoryLimits {
  /**
   * How many bytes of changes are collected before they are written. An entry with more changes is written in
   * several steps.
   */
  readonly applyStepBytes?: number;
  /**
   * How many bytes of key-values are read for the responses of one batch. Further key-values are read while
   * their response is being sent.
   */
  readonly applyResponseBytes?: number;
}

export interface EntryApplierOptions extends ApplyMemoryLimits {
  readonly memberId: MemberId;
  /**
   * The index of a failing entry whose requests an operator has decided to void (skip on all members).
   * Normally every member must first report that it can't apply the entry. The operator's decision replaces
   * the reports of members that are down.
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
  /** Stores on disk which entry this member has reported as impossible to apply. */
  readonly holdMarkers: HoldMarkerStore;
  readonly crashDetector: ApplyCrashDetector;
  readonly reports: ActorRef<ApplyFailureReport>;
  readonly onApplied: (applied: AppliedEntries) => void;
  /** Returns how many bytes of memory the unsent responses occupy. See `ApplyOptions`. */
  readonly unsentResponseBytes: () => number;
  readonly clock: Clock;
  readonly meters: ThreadMeters;
  /**
   * Called after each partial write of a large entry, and between consecutive batches. No timer can run
   * during that work, so the callback must trigger garbage collection if needed.
   */
  readonly written?: () => void;
}

/**
 * The decision in the Raft log about an entry that fails to apply: which of the entry's requests all members
 * skip.
 */
interface VoidDecision {
  /** The log index of the failing entry. */
  readonly index: number;
  /** The skipped requests, as indexes into the entry's list of commands. */
  readonly voidedPositions: ReadonlySet<number>;
}

/**
 * Entries that failed when they were applied as one batch. None of their changes remain in the store or in
 * memory.
 */
interface BatchFailure {
  readonly error: Error;
  readonly messages: readonly ApplyMessage[];
}

/**
 * The maximum cost of one apply batch, which is some tens of milliseconds of work. The cost counts the rows
 * and bytes touched, because a small entry can read and delete a lot.
 */
export const BATCH_COST_MAX = { rows: 10_000, bytes: 16 * 1024 * 1024 } as const;

const NO_VOID_DECISION: VoidDecision = { index: 0, voidedPositions: new Set() };

/** Applies committed entries in batches. If an entry fails, this member stops applying at that entry. */
export class EntryApplier {
  #writeBatch: KeyValueBatch<StateColumn>;
  /** The size limit and write function with which a large entry is written in several steps. */
  readonly #largeEntrySteps: ApplySteps;
  /** The stored record of the entry that this member has reported as impossible to apply, if any. */
  #holdMarker: HoldMarker | undefined;
  /** The failed entry at which this member has stopped applying. `undefined` while it applies normally. */
  #heldEntry: HeldEntry | undefined;
  /**
   * The decision on which failing requests of the next entry all members skip. `undefined` until the members'
   * failure reports in the Raft log have decided that.
   */
  #voidDecision: VoidDecision | undefined;

  constructor(
    private readonly options: EntryApplierOptions,
    private readonly dependencies: EntryApplierDependencies,
  ) {
    this.#writeBatch = dependencies.state.store.batch();
    this.#largeEntrySteps = {
      bytesMax: options.applyStepBytes ?? Infinity,
      write: () => {
        this.#writeBatch.write({ sync: false });
        dependencies.written?.();
      },
    };
    this.#holdMarker = dependencies.holdMarkers.read();
    this.onDurable(this.#appliedIndex);
  }

  apply(messages: readonly ApplyMessage[]): void {
    if (this.#heldEntry !== undefined) return this.#readAhead(messages);
    const messagesToApply =
      this.#voidDecision === undefined ? messages : this.#skipUntilRedelivered(messages);
    if (messagesToApply.length === 0) return;
    const lastIndex = messagesToApply.at(-1)!.entries.at(-1)!.index;
    const isHeldEntryUnapplied =
      this.#holdMarker !== undefined && this.#holdMarker.index > this.#appliedIndex;
    const mustApplyOneByOne =
      this.dependencies.crashDetector.isSingleStepping ||
      (isHeldEntryUnapplied && this.#holdMarker!.index <= lastIndex);
    if (mustApplyOneByOne) return this.#applyOneByOne(messagesToApply.flatMap(splitByEntry), undefined);
    const failure = this.#tryApplyAll(messagesToApply);
    if (failure !== undefined) this.#applyOneByOne(failure.messages.flatMap(splitByEntry), failure.error);
  }

  /**
   * Called when all entries up to `index` are durable, and so are never applied again. Removes the hold
   * marker (the record of an entry that failed to apply) if it names one of these entries.
   */
  onDurable(index: number): void {
    if (this.#holdMarker === undefined || this.#holdMarker.index > index) return;
    this.dependencies.holdMarkers.clear();
    this.#holdMarker = undefined;
  }

  /** Called after a snapshot has replaced the state. */
  stateReplaced(): void {
    this.#writeBatch = this.dependencies.state.store.batch();
    this.#heldEntry = undefined;
    this.#voidDecision = undefined;
    this.onDurable(this.#appliedIndex);
  }

  get #appliedIndex(): number {
    return this.dependencies.state.stateMachine.position.index;
  }

  /**
   * Applies the entries one at a time, and stops applying at the first entry that fails.
   *
   * @param batchError The error with which the entries failed together.
   */
  #applyOneByOne(messages: readonly ApplyMessage[], batchError: Error | undefined): void {
    for (const [messageIndex, message] of messages.entries()) {
      const { index } = message.entries[0]!;
      // Once this member has reported that the entry fails, the other members may have voided (skipped) its
      // requests. So this member must read the decision from the log before it tries the entry again.
      const awaitsVoidDecision = this.#holdMarker?.index === index && this.#voidDecision?.index !== index;
      const error = awaitsVoidDecision
        ? undefined
        : (this.#checkCrashLoop(message) ?? this.#tryApplyAll([message])?.error);
      if (!awaitsVoidDecision && error === undefined) continue;
      this.#stopAtFailedEntry(message, error);
      return this.#readAhead(messages.slice(messageIndex));
    }
    const { index } = messages[0]!.entries[0]!;
    if (batchError !== undefined)
      this.dependencies.reports.tell({ kind: "apply-retried", index, why: batchError.message });
  }

  /**
   * Returns an error for an entry that has crashed the process several times. Such an entry is tried again
   * only after some of its requests were voided (replaced by no-ops on all members).
   */
  #checkCrashLoop(message: ApplyMessage): CrashingEntryError | undefined {
    const { crashDetector } = this.dependencies;
    const { index, commands } = this.#decodeEntry(message.entries[0]!);
    if (
      !crashDetector.isSingleStepping ||
      commands.length === 0 ||
      commands.some(({ kind }) => kind === "voided")
    )
      return undefined;
    return crashDetector.recordAttemptAndCheckCrashLoop(index) ? new CrashingEntryError(index) : undefined;
  }

  /** Applies the entries, split into batches of limited cost. Stops at the first batch that fails. */
  #tryApplyAll(allMessages: readonly ApplyMessage[]): BatchFailure | undefined {
    const { state, clock } = this.dependencies;
    const firstIndex = allMessages[0]!.entries[0]!.index;
    invariant(firstIndex <= this.#appliedIndex + 1, "entries are applied without a gap", {
      before: this.#appliedIndex,
      first: firstIndex,
    });
    const awaitedIndexes = new Set<number>();
    let defersLargeResponses = false;
    for (const message of allMessages)
      for (const pendingResponse of message.awaited) {
        awaitedIndexes.add(pendingResponse.index);
        defersLargeResponses ||= pendingResponse.leavesUnread === true;
      }
    let decodedEntries: CommittedEntry[] | undefined;
    for (let remainingMessages = allMessages; ;) {
      const { position: positionBefore } = state.stateMachine;
      const startedAt = clock.now();
      let result: ApplyResult;
      try {
        decodedEntries ??= this.#decode(allMessages);
        result = state.stateMachine.apply(decodedEntries, this.#writeBatch, {
          costMax: BATCH_COST_MAX,
          awaitedIndexes,
          responseBytesMax: this.options.applyResponseBytes,
          unsentResponseBytes: defersLargeResponses ? Infinity : this.dependencies.unsentResponseBytes(),
          steps: this.#largeEntrySteps,
        });
      } catch (error) {
        if (!isRequestFault(error)) throw error;
        this.#writeBatch.clear();
        state.reload();
        return { error: asError(error), messages: remainingMessages };
      }
      if (result.outcomes.length === decodedEntries.length)
        return void this.#write(
          { messages: remainingMessages, entries: decodedEntries, result, positionBefore },
          startedAt,
        );
      const entries = decodedEntries.slice(0, result.outcomes.length);
      const [messages, laterMessages] = splitAfter(remainingMessages, entries.length);
      this.#write({ messages, entries, result, positionBefore }, startedAt);
      decodedEntries = decodedEntries.slice(entries.length);
      remainingMessages = laterMessages;
      this.dependencies.written?.();
    }
  }

  #decode(messages: readonly ApplyMessage[]): CommittedEntry[] {
    const decoded: CommittedEntry[] = [];
    for (const { entries } of messages) for (const entry of entries) decoded.push(this.#decodeEntry(entry));
    return decoded;
  }

  #write(batch: AppliedEntries, startedAt: number): void {
    const { state, onApplied, clock, meters } = this.dependencies;
    const { entries, result } = batch;
    // This member may have reported earlier that it couldn't apply one of these entries, and other members
    // may rely on that report. A power loss must not undo the fact that the entry is applied now, so such a
    // write is synced.
    const includesFailedEntry =
      this.#holdMarker !== undefined && entries.some(({ index }) => index === this.#holdMarker!.index);
    const appliedAt = clock.now();
    this.#writeBatch.write({ sync: includesFailedEntry });
    const writtenAt = clock.now();
    meters.committed(writtenAt - appliedAt);
    guardTelemetry("metrics", () =>
      meters.applied(entries, result, state.stateMachine, writtenAt - startedAt),
    );
    this.#reportVoided(entries);
    onApplied(batch);
  }

  #decodeEntry(entry: ApplyMessage["entries"][number]): CommittedEntry {
    const committed = decodeCommittedEntry(entry);
    const { index, voidedPositions } = this.#voidDecision ?? NO_VOID_DECISION;
    return index === entry.index ? withVoidedRequests(committed, voidedPositions) : committed;
  }

  #reportVoided(entries: readonly CommittedEntry[]): void {
    if (this.#voidDecision === undefined) return;
    const { index, voidedPositions } = this.#voidDecision;
    if (!entries.some((entry) => entry.index === index)) return;
    this.#voidDecision = undefined;
    if (voidedPositions.size > 0)
      this.dependencies.reports.tell({ kind: "requests-voided", index, count: voidedPositions.size });
  }

  #stopAtFailedEntry(message: ApplyMessage, error: Error | undefined): void {
    const { state, holdMarkers, crashDetector, reports } = this.dependencies;
    const entry = this.#decodeEntry(message.entries[0]!);
    if (!(error instanceof CrashingEntryError)) crashDetector.recordSurvival();
    const failingPositions = error === undefined ? [] : positionsToBlame(state, entry, error);
    const { index } = entry;
    const { memberId, mayHaveAppliedUpTo } = this.options;
    const previousMarker = this.#holdMarker?.index === index ? this.#holdMarker : undefined;
    const mayHaveApplied = previousMarker?.mayHaveApplied ?? index <= mayHaveAppliedUpTo;
    this.#holdMarker = { index, attempt: (previousMarker?.attempt ?? 0) + 1, mayHaveApplied };
    holdMarkers.write(this.#holdMarker);
    const { configuration } = state.stateMachine.membership;
    this.#heldEntry = new HeldEntry(
      { ...this.#holdMarker, memberId, failing: failingPositions },
      membersOf(configuration),
    );
    this.#voidDecision = undefined;
    if (error !== undefined)
      reports.tell({
        kind: "apply-failed",
        index,
        why: error.message,
        requests: describeRequests(entry, failingPositions),
      });
  }

  /**
   * While this member is stopped at a failed entry, it reads that entry and the later entries without
   * applying them, to find the decision about the failure. Raft delivers the entries again once applying can
   * resume.
   */
  #readAhead(messages: readonly ApplyMessage[]): void {
    const heldEntry = this.#heldEntry!;
    for (const { entries } of messages)
      for (const entry of entries) heldEntry.read(decodeCommittedEntry(entry));
    const { voidedPositions } = heldEntry;
    if (voidedPositions === undefined) return this.#reportHeldEntry();
    this.#heldEntry = undefined;
    this.#voidDecision = { index: heldEntry.report.index, voidedPositions };
    this.dependencies.reports.tell({ kind: "apply-resumed" });
  }

  #reportHeldEntry(): void {
    const { report, isReported, readAhead } = this.#heldEntry!;
    const { index } = report;
    let reportToPropose: typeof report | undefined;
    if (!isReported) reportToPropose = report;
    else if (index === this.options.voidEntry)
      reportToPropose = { ...report, memberId: OPERATOR_MEMBER_ID, failing: [] };
    this.dependencies.reports.tell({ kind: "apply-held", index, report: reportToPropose, ...readAhead });
  }

  /**
   * Skips the entries that Raft delivered while this member was stopped at a failed entry. Raft delivers them
   * again.
   */
  #skipUntilRedelivered(messages: readonly ApplyMessage[]): readonly ApplyMessage[] {
    const { index } = this.#voidDecision!;
    const firstRedelivered = messages.findIndex(({ entries }) => entries[0]!.index <= index);
    return firstRedelivered === -1 ? [] : messages.slice(firstRedelivered);
  }
}

/** Applying an entry has crashed the process several times in a row. */
class CrashingEntryError extends Error {
  override readonly name = "CrashingEntryError";

  constructor(index: number) {
    super(`several processes have ended while they applied entry ${index}`);
  }
}

/**
 * Returns the requests that make the entry fail, as indexes into `entry.commands`. If the entry crashes the
 * process, all its requests are blamed, because searching for the faulty request would crash this process
 * too.
 */
function positionsToBlame(state: AppliedState, entry: CommittedEntry, error: Error): readonly number[] {
  return error instanceof CrashingEntryError
    ? entry.commands.map((_, position) => position)
    : findFailingRequests(state, entry);
}

/**
 * Splits the messages into two lists. The first list holds the first `count` entries, and the second list
 * holds the rest.
 */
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

/** Splits a message into several messages with one entry each. */
function splitByEntry({ raftTerm, entries, awaited, kind }: ApplyMessage): ApplyMessage[] {
  return entries.map((entry) => ({
    kind,
    raftTerm,
    entries: [entry],
    awaited: awaited.filter(({ index }) => index === entry.index),
  }));
}
