import type { ActorRef, Clock } from "@quorate/base";
import type { LeaseId, LeaseRecord } from "@quorate/lease";
import { etcdserverpb, saturatingNumber } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import type { Command, LeaseChange, LeaseExpireRequest } from "@quorate/state-machine";
import type { InboundMessage } from "@quorate/transport";
import {
  decodeCommand,
  decodeLeaseRequest,
  decodeNodeResponse,
  decodeRawCommandBatch,
  type LeaseQuery,
} from "@quorate/wire";
import { HistoryViolation } from "../consistency/checkers/violation";
import type { LogWriterMessage } from "../../services/raft-node/src/messages/log-writer-messages";
import type { ApplierMessage, ApplierReport } from "../../services/raft-node/src/messages/applier-messages";

/** Tolerates rounding errors of clocks with a wrong rate. */
const ROUNDING_MS = 0.001;

/** The leases that existed when a leader started to lead. */
interface InheritedLeases {
  readonly term: number;
  readonly at: number;
  readonly leases: ReadonlyMap<LeaseId, LeaseRecord>;
}

/** The remaining time of a lease in the state, stored at time `at`. */
interface RemainingTime {
  readonly seconds: number;
  readonly at: number;
}

interface PendingRequest {
  readonly queries: readonly LeaseQuery[];
  readonly receivedAt: number;
}

/**
 * Checks the rules for leases over a change of leaders, in the messages, log entries and responses of one
 * process. Without this check, only a change of leaders just after a renewal, with a client that stops right
 * then, would show a mistake.
 */
export class LeaseChecker {
  #inherited: InheritedLeases | undefined;
  readonly #remaining = new Map<LeaseId, RemainingTime>();
  /** Checkpoints in the log, to compare them with the state after they are applied. */
  readonly #checkpoints = new Set<string>();
  readonly #requests = new Map<string, PendingRequest>();

  constructor(
    private readonly options: { readonly name: string; readonly electionTimeoutMs: number },
    private readonly dependencies: { readonly clock: Pick<Clock, "now"> },
  ) {}

  /** Observes messages to the log thread. */
  logWriter(channel: ActorRef<LogWriterMessage>): ActorRef<LogWriterMessage> {
    return {
      tell: (message) => {
        if (message.kind === "write") {
          const own = message.write.entries.filter(({ term }) => term === this.#inherited?.term);
          for (const command of decodeLeaseCommands(own))
            if (command.kind === "lease-expire") this.#expires(command.request);
        }
        channel.tell(message);
      },
    };
  }

  /** Observes messages to the apply thread. */
  applier(channel: ActorRef<ApplierMessage>): ActorRef<ApplierMessage> {
    return {
      tell: (message) => {
        if (message.kind === "apply")
          for (const command of decodeLeaseCommands(message.entries))
            if (command.kind === "lease-checkpoint")
              for (const checkpoint of command.request.checkpoints)
                this.#checkpoints.add(formatCheckpoint(checkpoint));
        channel.tell(message);
      },
    };
  }

  /** @throws {HistoryViolation} */
  reported(report: ApplierReport): void {
    if (report.kind === "snapshot-installed") this.#remaining.clear();
    if (report.kind === "applied") for (const change of report.leases) this.#changed(change);
    if (report.kind !== "lease-list") return;
    const { term, leases } = report;
    const at = this.dependencies.clock.now();
    this.#inherited = { term, at, leases: new Map(leases.map((lease) => [lease.id, lease])) };
  }

  onReceive({ subject, reply, payload }: InboundMessage): void {
    if (reply === undefined || !/\.node\..*\.lease$/.test(subject) || this.#requests.has(reply)) return;
    const { queries } = decodeLeaseRequest(payload);
    this.#requests.set(reply, { queries, receivedAt: this.dependencies.clock.now() });
  }

  /** @throws {HistoryViolation} */
  onPublish(subject: string, payload: Uint8Array): void {
    const request = this.#requests.get(subject);
    if (request === undefined) return;
    this.#requests.delete(subject);
    const response = decodeNodeResponse(payload);
    if (response.kind === "refused") return;
    for (const [index, result] of response.results.entries()) {
      const { kind, id } = request.queries[index]!;
      if (kind === "keep-alive" && result.ok) this.#renewed(id, result.bytes, request.receivedAt);
    }
  }

  #changed(change: LeaseChange): void {
    const { kind, id } = change;
    if (kind !== "checkpointed") return void this.#remaining.delete(id);
    if (!this.#checkpoints.has(formatCheckpoint(change)))
      this.#violated(
        `has ${change.remainingSeconds} s left for lease ${id}, but there is no such checkpoint`,
      );
    this.#remaining.set(id, { seconds: change.remainingSeconds, at: this.dependencies.clock.now() });
  }

  /**
   * A new leader must give every lease its remaining time from the last checkpoint (or its full TTL), plus an
   * election timeout.
   */
  #expires({ id, sequence }: LeaseExpireRequest): void {
    const { at, leases } = this.#inherited!;
    const lease = leases.get(id);
    if (lease === undefined || lease.sequence !== sequence) return;
    const remainingMs = (lease.remainingSeconds || lease.ttlSeconds) * 1000;
    const ranMs = this.dependencies.clock.now() - at;
    if (ranMs < remainingMs + this.options.electionTimeoutMs - ROUNDING_MS)
      this.#violated(`ends lease ${id} ${ranMs} ms after it became leader, but ${remainingMs} ms were left`);
  }

  /**
   * Checks that the checkpoint of a renewed lease covers the confirmed TTL, because the next leader will use
   * the checkpoint.
   */
  #renewed(id: LeaseId, bytes: Uint8Array, receivedAt: number): void {
    const ttlSeconds = saturatingNumber(etcdserverpb.LeaseKeepAliveResponse.decode(bytes).TTL);
    const { seconds, at } = this.#remaining.get(id) ?? { seconds: 0, at: 0 };
    const missingMs = receivedAt + ttlSeconds * 1000 - (at + seconds * 1000);
    if (ttlSeconds > 0 && seconds > 0 && missingMs > ROUNDING_MS)
      this.#violated(`confirms ${ttlSeconds} s for lease ${id}, but its checkpoint has ${seconds} s left`);
  }

  #violated(what: string): never {
    throw new HistoryViolation(`${this.options.name} ${what}`);
  }
}

/** The lease commands that a leader itself has created. */
function decodeLeaseCommands(entries: readonly Entry[]): Command[] {
  return entries
    .flatMap(({ type, data }) => (type === "command" ? decodeRawCommandBatch(data) : []))
    .filter(({ kind }) => kind === "lease-expire" || kind === "lease-checkpoint")
    .map(decodeCommand);
}

function formatCheckpoint(checkpoint: {
  readonly id: LeaseId;
  readonly sequence: number;
  readonly remainingSeconds: number;
}): string {
  return `${checkpoint.id} ${checkpoint.sequence} ${checkpoint.remainingSeconds}`;
}
