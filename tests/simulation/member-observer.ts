import type { ActorRef, Clock } from "@quorate/base";
import { hasQuotaMarginFlag } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { LogFields, Logger } from "@quorate/telemetry";
import { decodeRawCommandBatch } from "@quorate/wire";
import type { LogWriterMessage } from "../../services/raft-node/src/messages/log-writer-messages";
import { listeningLogger } from "./listening-logger";
import type { RareState, ReachedStates } from "./rare-states";
import type { ApplierMessage, ApplierReport } from "../../services/raft-node/src/messages/applier-messages";

/** The time after which a missing chunk is requested again. */
const CHUNK_RESPONSE_TIMEOUT_MS = 2000;

const RARE_STATE_BY_LOG_MESSAGE: ReadonlyMap<string, RareState> = new Map([
  ["a snapshot could not be fetched", "a snapshot was given up by its receiver"],
  ["repaired: the log is as complete again as it was", "repair mode was left"],
]);

/**
 * Detects the rare states that one process of a member reaches, in its log messages and in the messages to
 * and from its threads.
 */
export class MemberObserver {
  readonly logger: Logger = listeningLogger((message, fields) => this.#onLogRecord(message, fields));
  #role = "follower";
  #term = 0;
  #established = false;
  #stalledLeading = false;
  /** The leader and term for which the broker reported no responders. */
  #goneLeader: LogFields | undefined;
  #isAlarmed = false;
  #isFull = false;
  /** The indexes of entries that change alarms and are being applied. */
  #alarmIndexes: readonly number[] = [];
  #lastChunkAt: number | undefined;
  /** The number of lease expiries that are being applied and had no effect so far. */
  #expiring = 0;
  #isFetching = false;

  constructor(
    private readonly dependencies: { readonly rareStates: ReachedStates; readonly clock: Pick<Clock, "now"> },
  ) {}

  /** True if NOSPACE was active for everything that was applied between the last two reports. */
  get isFull(): boolean {
    return this.#isFull;
  }

  /** True while it fetches a snapshot. */
  get isFetching(): boolean {
    return this.#isFetching;
  }

  /** Observes messages to the log thread. */
  logWriter(channel: ActorRef<LogWriterMessage>): ActorRef<LogWriterMessage> {
    const { rareStates } = this.dependencies;
    return {
      tell: (message) => {
        if (message.kind === "read") rareStates.record("entries for a follower were read from disk");
        if (message.kind === "compact") rareStates.record("a log was compacted");
        if (message.kind === "write" && message.write.truncateFrom !== undefined)
          rareStates.record("uncommitted entries were replaced");
        channel.tell(message);
      },
    };
  }

  /** Observes messages to the apply thread. */
  applier(channel: ActorRef<ApplierMessage>): ActorRef<ApplierMessage> {
    return {
      tell: (message) => {
        if (message.kind === "apply") for (const entry of message.entries) this.#applying(entry);
        if (message.kind === "snapshot-stage") this.#lastChunkAt = this.dependencies.clock.now();
        if (message.kind === "snapshot-stage") this.#isFetching = true;
        if (message.kind === "snapshot-discard" || message.kind === "snapshot-install")
          this.#isFetching = false;
        if (message.kind === "snapshot-write") this.#onChunk();
        channel.tell(message);
      },
    };
  }

  reported(report: ApplierReport): void {
    const { rareStates } = this.dependencies;
    if (report.kind !== "applied" && report.kind !== "snapshot-installed") return;
    const isAlarmed = report.condition.alarms.length > 0;
    if (isAlarmed !== this.#isAlarmed)
      rareStates.record(isAlarmed ? "NOSPACE was raised" : "NOSPACE was cleared");
    const pendingAlarms = this.#alarmIndexes.filter((index) => index > report.position.index);
    const isUnchanged = report.kind === "applied" && pendingAlarms.length === this.#alarmIndexes.length;
    this.#isFull = isAlarmed && this.#isAlarmed && isUnchanged;
    this.#isAlarmed = isAlarmed;
    this.#alarmIndexes = pendingAlarms;
    const isJoint = (report.membership?.configuration.outgoing.length ?? 0) > 0;
    if (isJoint) rareStates.record("a joint configuration was applied");
    if (report.kind === "snapshot-installed") {
      rareStates.record("a snapshot was installed");
      if (isJoint) rareStates.record("a snapshot was installed in a joint configuration");
      return;
    }
    const ended = report.leases.filter(({ kind }) => kind === "ended").length;
    if (this.#expiring > ended)
      rareStates.record("the expiry of a lease was dropped because it was granted again or had ended");
    this.#expiring = 0;
  }

  #applying({ type, data, index }: Entry): void {
    if (type !== "command") return;
    const commands = decodeRawCommandBatch(data);
    // An entry that lifts the alarm for a marked request must leave the store full for all others.
    const usesMargin = commands.some(({ bytes }) => hasQuotaMarginFlag(bytes));
    for (const { kind } of commands) {
      if (kind === "lease-expire") this.#expiring += 1;
      if (kind === "alarm" && !usesMargin) this.#alarmIndexes = [...this.#alarmIndexes, index];
    }
  }

  #onChunk(): void {
    const { clock, rareStates } = this.dependencies;
    const now = clock.now();
    if (this.#lastChunkAt !== undefined && now - this.#lastChunkAt >= CHUNK_RESPONSE_TIMEOUT_MS)
      rareStates.record("a snapshot continued after a chunk was lost");
    this.#lastChunkAt = now;
  }

  #onLogRecord(message: string, fields: LogFields): void {
    const { rareStates } = this.dependencies;
    const rareState = RARE_STATE_BY_LOG_MESSAGE.get(message);
    if (rareState !== undefined) rareStates.record(rareState);
    if (message === "leadership") this.#onLeadership(fields);
    if (message.startsWith("the leader is gone")) {
      rareStates.record("a leader was given up as gone");
      this.#goneLeader = fields;
    }
    if (message.includes("repair mode")) rareStates.record("repair mode was entered");
    if (message === "the disk has not synced for an election timeout" && fields["leading"] === true)
      this.#stalledLeading = true;
    if (fields["why"] === "its sender does not hold it any more")
      rareStates.record("a snapshot's sender did not hold it any more");
  }

  #onLeadership({ role, term, leader, established }: LogFields): void {
    const { rareStates } = this.dependencies;
    if (this.#goneLeader?.["term"] === term && this.#goneLeader?.["leader"] === leader)
      rareStates.record("a leader that was given up as gone continued to lead");
    const before = this.#role;
    const termBefore = this.#term;
    if (role === "follower" && before === "pre-candidate" && term === termBefore)
      rareStates.record("a campaign ended at the pre-vote");
    if (role === "follower" && before === "candidate") rareStates.record("an election was lost");
    if (role !== "leader" && before === "leader") {
      rareStates.record("a leader was deposed");
      if (!this.#established) rareStates.record("a leader was deposed before its first commit");
      if (this.#stalledLeading)
        rareStates.record("a disk stalled under a leader, and another member led before it synced");
    }
    if (role !== "leader") this.#stalledLeading = false;
    this.#role = String(role);
    this.#term = Number(term);
    this.#established = established === true;
  }
}
