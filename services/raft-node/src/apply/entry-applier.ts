/**
 * Applies committed entries to the state, and survives an entry that can't be applied.
 *
 * All members apply the same entries with the same code. So a request that meets a bug throws on every member. The usual answer to an
 * exception is to end the process. Here that would end all members one after another, and again at each restart, because the entry stays in
 * the log. A member can't just skip the entry either: another member may have applied it and answered the client, and their states would
 * then differ.
 *
 * So a member leaves out a request only if the log says that all members do so:
 *
 * 1. The half-applied changes are dropped, all cached state is read again, and the entries are tried one by one.
 * 2. If an entry fails again, this member is *held* at it. It applies nothing more, but still votes and stores the log. It gets a report
 *    into the log that names the failing requests.
 * 3. If another member has applied the entry, this member gets a snapshot of that member's state.
 * 4. If all members have reported the entry, the reported requests are *void*, and all members apply the rest. The reports stand behind the
 *    held entry in the log, so a held member reads ahead without applying. An operator can decide for members that are down.
 *
 * A report is a promise that this member hasn't applied the entry. The `HoldMark` keeps that promise across a restart: the member doesn't
 * try the entry again before the log has decided.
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
import { contained } from "@quorate/service";
import type { ThreadMeters } from "../meters/thread-meters";
import type { AppliedState } from "../disk/applied-state";
import type { ApplyCrashes } from "./apply-crashes";
import { describeRequests, failingRequests } from "./failing-requests";
import type { ApplyFailureReport, ApplyMessage } from "../messages/applier-messages";
import { committedEntry, withVoided } from "./committed-entries";
import { HeldEntry } from "./held-entry";
import type { HoldMark, HoldMarks } from "./hold-mark";
import { isRequestFault } from "../disk/damage";

/** Entries that were applied together, and are in the store now. */
export interface Applied {
  readonly messages: readonly ApplyMessage[];
  readonly entries: readonly CommittedEntry[];
  readonly result: ApplyResult;
  readonly before: AppliedPosition;
}

/** See `MemoryBudget`. Default: no limits. */
export interface ApplyMemory {
  readonly applyStepBytes?: number;
  readonly applyAnswerBytes?: number;
}

export interface EntryApplierOptions extends ApplyMemory {
  readonly memberId: MemberId;
  /** An operator has decided to void the failing requests of this entry, on behalf of the members that can't be asked. */
  readonly voidEntry?: number | undefined;
  /** Entries up to this index may have been applied already, although the state lacks them: a power loss can undo its last writes. */
  readonly mayHaveAppliedUpTo: number;
}

export interface EntryApplierDependencies {
  readonly state: AppliedState;
  readonly marks: HoldMarks;
  readonly crashes: ApplyCrashes;
  readonly reports: ActorRef<ApplyFailureReport>;
  readonly applied: (applied: Applied) => void;
  /** See `ApplyOptions`. */
  readonly unsentAnswerBytes: () => number;
  readonly clock: Clock;
  readonly meters: ThreadMeters;
  /** Called after each step, and between the batches of one turn. Timers get no turn meanwhile, so garbage must be collected here. */
  readonly written?: () => void;
}

interface Decision {
  readonly index: number;
  readonly voided: ReadonlySet<number>;
}

/** Entries that can't be applied together. Neither the store nor the memory holds anything of them. */
interface Failure {
  readonly error: Error;
  readonly messages: readonly ApplyMessage[];
}

/** A batch ends at this cost, which is some tens of milliseconds. Small entries can read and delete much, so their bytes tell little. */
export const BATCH_COST_MAX = { rows: 10_000, bytes: 16 * 1024 * 1024 } as const;

const NOTHING_DECIDED: Decision = { index: 0, voided: new Set() };

/** Applies committed entries in batches, or holds this member at an entry that fails. */
export class EntryApplier {
  #batch: KeyValueBatch<StateColumn>;
  readonly #steps: ApplySteps;
  #mark: HoldMark | undefined;
  #held: HeldEntry | undefined;
  /** The decision of the log on the entry that is applied next. */
  #decided: Decision | undefined;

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
    this.#mark = dependencies.marks.read();
    this.durable(this.#appliedIndex);
  }

  apply(messages: readonly ApplyMessage[]): void {
    if (this.#held !== undefined) return this.#readAhead(messages);
    const due = this.#decided === undefined ? messages : this.#withoutReadAhead(messages);
    if (due.length === 0) return;
    const last = due.at(-1)!.entries.at(-1)!.index;
    const isMarkAhead = this.#mark !== undefined && this.#mark.index > this.#appliedIndex;
    const isCareful = this.dependencies.crashes.isCareful || (isMarkAhead && this.#mark!.index <= last);
    if (isCareful) return this.#applyOneByOne(due.flatMap(splitByEntry), undefined);
    const failure = this.#tryAll(due);
    if (failure !== undefined) this.#applyOneByOne(failure.messages.flatMap(splitByEntry), failure.error);
  }

  /** Everything up to `index` survives a power loss, so it is never applied again. */
  durable(index: number): void {
    if (this.#mark === undefined || this.#mark.index > index) return;
    this.dependencies.marks.clear();
    this.#mark = undefined;
  }

  /** Called after a snapshot has replaced the state. */
  stateReplaced(): void {
    this.#batch = this.dependencies.state.store.batch();
    this.#held = undefined;
    this.#decided = undefined;
    this.durable(this.#appliedIndex);
  }

  get #appliedIndex(): number {
    return this.dependencies.state.stateMachine.position.index;
  }

  /** @param before The reason why the entries can't be applied together. */
  #applyOneByOne(messages: readonly ApplyMessage[], before: Error | undefined): void {
    for (const [at, message] of messages.entries()) {
      const { index } = message.entries[0]!;
      // After this member's report the others may have voided the entry. So the log must decide before this member tries it
      // again.
      const isReported = this.#mark?.index === index && this.#decided?.index !== index;
      const error = isReported ? undefined : (this.#deadly(message) ?? this.#tryAll([message])?.error);
      if (!isReported && error === undefined) continue;
      this.#hold(message, error);
      return this.#readAhead(messages.slice(at));
    }
    const { index } = messages[0]!.entries[0]!;
    if (before !== undefined)
      this.dependencies.reports.tell({ kind: "apply-retried", index, why: before.message });
  }

  /**
   * Returns an error for an entry that has crashed the process several times. Such an entry is tried again only after some of its requests
   * were voided.
   */
  #deadly(message: ApplyMessage): DeadlyEntryError | undefined {
    const { crashes } = this.dependencies;
    const { index, commands } = this.#committed(message.entries[0]!);
    if (!crashes.isCareful || commands.length === 0 || commands.some(({ kind }) => kind === "voided"))
      return undefined;
    return crashes.crashesProcess(index) ? new DeadlyEntryError(index) : undefined;
  }

  /** Applies the entries in as many batches as their cost needs, up to the first batch that fails. */
  #tryAll(all: readonly ApplyMessage[]): Failure | undefined {
    const { state, clock } = this.dependencies;
    const first = all[0]!.entries[0]!.index;
    invariant(first <= this.#appliedIndex + 1, "entries are applied without a gap", {
      before: this.#appliedIndex,
      first,
    });
    const answered = new Set<number>();
    let leavesUnread = false;
    for (const message of all)
      for (const pending of message.answered) {
        answered.add(pending.index);
        leavesUnread ||= pending.leavesUnread === true;
      }
    let decoded: CommittedEntry[] | undefined;
    for (let rest = all; ;) {
      const { position: before } = state.stateMachine;
      const startedAt = clock.now();
      let result: ApplyResult;
      try {
        decoded ??= this.#decode(all);
        result = state.stateMachine.apply(decoded, this.#batch, {
          costMax: BATCH_COST_MAX,
          answered,
          answerBytesMax: this.options.applyAnswerBytes,
          unsentAnswerBytes: leavesUnread ? Infinity : this.dependencies.unsentAnswerBytes(),
          steps: this.#steps,
        });
      } catch (error) {
        if (!isRequestFault(error)) throw error;
        this.#batch.clear();
        state.reload();
        return { error: asError(error), messages: rest };
      }
      if (result.outcomes.length === decoded.length)
        return void this.#write({ messages: rest, entries: decoded, result, before }, startedAt);
      const entries = decoded.slice(0, result.outcomes.length);
      const [messages, later] = splitAfter(rest, entries.length);
      this.#write({ messages, entries, result, before }, startedAt);
      decoded = decoded.slice(entries.length);
      rest = later;
      this.dependencies.written?.();
    }
  }

  #decode(messages: readonly ApplyMessage[]): CommittedEntry[] {
    const decoded: CommittedEntry[] = [];
    for (const { entries } of messages) for (const entry of entries) decoded.push(this.#committed(entry));
    return decoded;
  }

  #write(batch: Applied, startedAt: number): void {
    const { state, applied, clock, meters } = this.dependencies;
    const { entries, result } = batch;
    // Other members may rely on the report that this member hasn't applied the entry. So this member must not forget that it
    // now has.
    const isMarked = this.#mark !== undefined && entries.some(({ index }) => index === this.#mark!.index);
    const appliedAt = clock.now();
    this.#batch.write({ sync: isMarked });
    const writtenAt = clock.now();
    meters.committed(writtenAt - appliedAt);
    contained("metrics", () => meters.applied(entries, result, state.stateMachine, writtenAt - startedAt));
    this.#tellVoided(entries);
    applied(batch);
  }

  #committed(entry: ApplyMessage["entries"][number]): CommittedEntry {
    const committed = committedEntry(entry);
    const { index, voided } = this.#decided ?? NOTHING_DECIDED;
    return index === entry.index ? withVoided(committed, voided) : committed;
  }

  #tellVoided(entries: readonly CommittedEntry[]): void {
    if (this.#decided === undefined) return;
    const { index, voided } = this.#decided;
    if (!entries.some((entry) => entry.index === index)) return;
    this.#decided = undefined;
    if (voided.size > 0)
      this.dependencies.reports.tell({ kind: "requests-voided", index, count: voided.size });
  }

  #hold(message: ApplyMessage, error: Error | undefined): void {
    const { state, marks, crashes, reports } = this.dependencies;
    const entry = this.#committed(message.entries[0]!);
    if (!(error instanceof DeadlyEntryError)) crashes.survived();
    const failing = error === undefined ? [] : positionsToBlame(state, entry, error);
    const { index } = entry;
    const { memberId, mayHaveAppliedUpTo } = this.options;
    const last = this.#mark?.index === index ? this.#mark : undefined;
    const mayHaveApplied = last?.mayHaveApplied ?? index <= mayHaveAppliedUpTo;
    this.#mark = { index, attempt: (last?.attempt ?? 0) + 1, mayHaveApplied };
    marks.write(this.#mark);
    const { configuration } = state.stateMachine.membership;
    this.#held = new HeldEntry({ ...this.#mark, memberId, failing }, membersOf(configuration));
    this.#decided = undefined;
    if (error !== undefined)
      reports.tell({
        kind: "apply-failed",
        index,
        why: error.message,
        requests: describeRequests(entry, failing),
      });
  }

  /**
   * While an entry is held, it and the entries after it are only read. Raft hands them over again when the entry can be
   * applied.
   */
  #readAhead(messages: readonly ApplyMessage[]): void {
    const held = this.#held!;
    for (const { entries } of messages) for (const entry of entries) held.read(committedEntry(entry));
    const { decision } = held;
    if (decision === undefined) return this.#tellHeld();
    this.#held = undefined;
    this.#decided = { index: held.report.index, voided: decision };
    this.dependencies.reports.tell({ kind: "apply-resumed" });
  }

  #tellHeld(): void {
    const { report, isReported, readAhead } = this.#held!;
    const { index } = report;
    const operators = { ...report, memberId: OPERATOR, failing: [] };
    const isOperators = index === this.options.voidEntry;
    const due = !isReported ? report : isOperators ? operators : undefined;
    this.dependencies.reports.tell({ kind: "apply-held", index, report: due, ...readAhead });
  }

  /** Skips the entries that were handed over before this member resumed. Raft hands them over again. */
  #withoutReadAhead(messages: readonly ApplyMessage[]): readonly ApplyMessage[] {
    const { index } = this.#decided!;
    const again = messages.findIndex(({ entries }) => entries[0]!.index <= index);
    return again === -1 ? [] : messages.slice(again);
  }
}

class DeadlyEntryError extends Error {
  override readonly name = "DeadlyEntryError";

  constructor(index: number) {
    super(`several processes have ended while they applied entry ${index}`);
  }
}

/**
 * Returns the positions of the requests to blame. For a deadly entry that is all of them, because finding the right one
 * would end this process.
 */
function positionsToBlame(state: AppliedState, entry: CommittedEntry, error: Error): readonly number[] {
  return error instanceof DeadlyEntryError
    ? entry.commands.map((_, at) => at)
    : failingRequests(state, entry);
}

/** Splits the messages after `count` entries. */
function splitAfter(messages: readonly ApplyMessage[], count: number): [ApplyMessage[], ApplyMessage[]] {
  let at = 0;
  let left = count;
  for (; at < messages.length && messages[at]!.entries.length <= left; at += 1)
    left -= messages[at]!.entries.length;
  if (left === 0) return [messages.slice(0, at), messages.slice(at)];
  const cut = messages[at]!;
  const { index: next } = cut.entries[left]!;
  const head = {
    ...cut,
    entries: cut.entries.slice(0, left),
    answered: cut.answered.filter(({ index }) => index < next),
  };
  const tail = {
    ...cut,
    entries: cut.entries.slice(left),
    answered: cut.answered.filter(({ index }) => index >= next),
  };
  return [
    [...messages.slice(0, at), head],
    [tail, ...messages.slice(at + 1)],
  ];
}

/** Splits a message into one for each entry. */
function splitByEntry({ raftTerm, entries, answered, kind }: ApplyMessage): ApplyMessage[] {
  return entries.map((entry) => ({
    kind,
    raftTerm,
    entries: [entry],
    answered: answered.filter(({ index }) => index === entry.index),
  }));
}
