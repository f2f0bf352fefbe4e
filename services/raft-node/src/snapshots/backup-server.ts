import type { ActorRef } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { InboundMessage, Subscription, Transport } from "@quorate/transport";
import { decodeBackupRequest, DecodeError, type BackupRequest, type Subjects } from "@quorate/wire";
import type { SnapshotMessage, SnapshotReport } from "../messages/snapshot-messages";

export interface BackupServerOptions {
  readonly memberId: MemberId;
  /** Requests that may wait at once. Further ones get no answer, and are sent again. */
  readonly requestsMax: number;
}

export interface BackupServerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly applier: ActorRef<SnapshotMessage>;
}

/** Sends chunks of this member's state to gateways and backup agents, for backups. */
export class BackupServer {
  readonly #waiting = new Map<number, string>();
  #subscription: Subscription | undefined;
  #nextId = 1;

  constructor(
    private readonly options: BackupServerOptions,
    private readonly dependencies: BackupServerDependencies,
  ) {}

  /** A second call does nothing. */
  open(): void {
    const { transport, subjects } = this.dependencies;
    this.#subscription ??= transport.subscribe(subjects.node(this.options.memberId, "backup"), (message) =>
      this.#receive(message),
    );
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#waiting.clear();
  }

  report({ id, chunk }: Extract<SnapshotReport, { kind: "backup-chunk" }>): void {
    const reply = this.#waiting.get(id);
    this.#waiting.delete(id);
    if (reply !== undefined) this.dependencies.transport.publish(reply, chunk);
  }

  #receive({ payload, reply }: InboundMessage): void {
    const { applier } = this.dependencies;
    const request = decoded(payload);
    if (request?.kind === "close") return applier.tell({ kind: "backup-close", transfer: request.transfer });
    if (request === undefined || reply === undefined || this.#waiting.size >= this.options.requestsMax)
      return;
    const id = this.#nextId;
    this.#nextId += 1;
    this.#waiting.set(id, reply);
    const { transfer, sequence, since } = request;
    applier.tell({ kind: "backup-read", id, transfer, sequence, since });
  }
}

function decoded(payload: Uint8Array): BackupRequest | undefined {
  try {
    return decodeBackupRequest(payload);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
