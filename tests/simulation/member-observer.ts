import type { ActorRef, Clock } from "@quorate/base";
import { hasMarginMark } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { LogFacts, Logger } from "@quorate/telemetry";
import { decodeRawCommandBatch } from "@quorate/wire";
import type { LogWriterMessage } from "../../services/raft-node/src/messages/log-writer-messages";
import { listeningLogger } from "./listening-logger";
import type { Mark, Marks } from "./marks";
import type { ApplierMessage, ApplierReport } from "../../services/raft-node/src/messages/applier-messages";

/** The time after which a missing chunk is requested again. */
const CHUNK_ANSWER_MS = 2000;

const BY_MESSAGE: ReadonlyMap<string, Mark> = new Map([
  ["a snapshot could not be fetched", "a snapshot was given up by its receiver"],
  ["repaired: the log is as complete again as it was", "repair mode was left"],
]);

/**
 * Detects the rare states that one process of a member reaches, in its log messages and in the messages to and from
 * its threads.
 */
export class MemberObserver {
  readonly logger: Logger = listeningLogger((message, facts) => this.#heard(message, facts));
  #role = "follower";
  #term = 0;
  #established = false;
  #stalledLeading = false;
  /** The leader and term for which the broker reported no responders. */
  #gone: LogFacts | undefined;
  #isAlarmed = false;
  #isFull = false;
  /** The indexes of entries that change alarms and are being applied. */
  #alarmsAt: readonly number[] = [];
  #chunkAt: number | undefined;
  /** The number of lease expiries that are being applied and had no effect so far. */
  #expiring = 0;
  #isFetching = false;

  constructor(private readonly dependencies: { readonly marks: Marks; readonly clock: Pick<Clock, "now"> }) {}

  /** True if NOSPACE was active for everything that was applied between the last two reports. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** True while it fetches a snapshot. */
  get isFetching(): boolean {
    return this.#isFetching;
  }

  /** Observes messages to the log thread. */
  logWriter(lane: ActorRef<LogWriterMessage>): ActorRef<LogWriterMessage> {
    const { marks } = this.dependencies;
    return {
      tell: (message) => {
        if (message.kind === "read") marks.sometimes("entries for a follower were read from disk");
        if (message.kind === "compact") marks.sometimes("a log was compacted");
        if (message.kind === "write" && message.write.truncateFrom !== undefined)
          marks.sometimes("uncommitted entries were replaced");
        lane.tell(message);
      },
    };
  }

  /** Observes messages to the apply thread. */
  applier(lane: ActorRef<ApplierMessage>): ActorRef<ApplierMessage> {
    return {
      tell: (message) => {
        if (message.kind === "apply") for (const entry of message.entries) this.#applying(entry);
        if (message.kind === "snapshot-stage") this.#chunkAt = this.dependencies.clock.now();
        if (message.kind === "snapshot-stage") this.#isFetching = true;
        if (message.kind === "snapshot-discard" || message.kind === "snapshot-install")
          this.#isFetching = false;
        if (message.kind === "snapshot-write") this.#chunk();
        lane.tell(message);
      },
    };
  }

  reported(report: ApplierReport): void {
    const { marks } = this.dependencies;
    if (report.kind !== "applied" && report.kind !== "snapshot-installed") return;
    const isAlarmed = report.condition.alarms.length > 0;
    if (isAlarmed !== this.#isAlarmed)
      marks.sometimes(isAlarmed ? "NOSPACE was raised" : "NOSPACE was cleared");
    const left = this.#alarmsAt.filter((index) => index > report.position.index);
    const isUnchanged = report.kind === "applied" && left.length === this.#alarmsAt.length;
    this.#isFull = isAlarmed && this.#isAlarmed && isUnchanged;
    this.#isAlarmed = isAlarmed;
    this.#alarmsAt = left;
    const isJoint = (report.membership?.configuration.outgoing.length ?? 0) > 0;
    if (isJoint) marks.sometimes("a joint configuration was applied");
    if (report.kind === "snapshot-installed") {
      marks.sometimes("a snapshot was installed");
      if (isJoint) marks.sometimes("a snapshot was installed in a joint configuration");
      return;
    }
    const ended = report.leases.filter(({ kind }) => kind === "ended").length;
    if (this.#expiring > ended)
      marks.sometimes("the expiry of a lease was dropped because it was granted again or had ended");
    this.#expiring = 0;
  }

  #applying({ type, data, index }: Entry): void {
    if (type !== "command") return;
    const commands = decodeRawCommandBatch(data);
    // An entry that lifts the alarm for a marked request must leave the store full for all others.
    const usesMargin = commands.some(({ bytes }) => hasMarginMark(bytes));
    for (const { kind } of commands) {
      if (kind === "lease-expire") this.#expiring += 1;
      if (kind === "alarm" && !usesMargin) this.#alarmsAt = [...this.#alarmsAt, index];
    }
  }

  #chunk(): void {
    const { clock, marks } = this.dependencies;
    const now = clock.now();
    if (this.#chunkAt !== undefined && now - this.#chunkAt >= CHUNK_ANSWER_MS)
      marks.sometimes("a snapshot continued after a chunk was lost");
    this.#chunkAt = now;
  }

  #heard(message: string, facts: LogFacts): void {
    const { marks } = this.dependencies;
    const mark = BY_MESSAGE.get(message);
    if (mark !== undefined) marks.sometimes(mark);
    if (message === "leadership") this.#leadership(facts);
    if (message === "the leader is gone: the broker knows of nobody who receives for it") {
      marks.sometimes("a leader was given up as gone");
      this.#gone = facts;
    }
    if (message.includes("repair mode")) marks.sometimes("repair mode was entered");
    if (message === "the disk has not synced for an election timeout" && facts["leading"] === true)
      this.#stalledLeading = true;
    if (facts["why"] === "its sender does not hold it any more")
      marks.sometimes("a snapshot's sender did not hold it any more");
  }

  #leadership({ role, term, leader, established }: LogFacts): void {
    const { marks } = this.dependencies;
    if (this.#gone?.["term"] === term && this.#gone?.["leader"] === leader)
      marks.sometimes("a leader that was given up as gone continued to lead");
    const before = this.#role;
    const termBefore = this.#term;
    if (role === "follower" && before === "pre-candidate" && term === termBefore)
      marks.sometimes("a campaign ended at the pre-vote");
    if (role === "follower" && before === "candidate") marks.sometimes("an election was lost");
    if (role !== "leader" && before === "leader") {
      marks.sometimes("a leader was deposed");
      if (!this.#established) marks.sometimes("a leader was deposed before its first commit");
      if (this.#stalledLeading)
        marks.sometimes("a disk stalled under a leader, and another member led before it synced");
    }
    if (role !== "leader") this.#stalledLeading = false;
    this.#role = String(role);
    this.#term = Number(term);
    this.#established = established === true;
  }
}
