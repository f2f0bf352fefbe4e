import type { ActorRef } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import type { InboundMessage, Subscription, Transport } from "@quorate/transport";
import {
  DecodeError,
  decodeSnapshotChunkRequest,
  senderOf,
  type SnapshotChunkRequest,
  type Subjects,
} from "@quorate/wire";
import type { SnapshotMessage, SnapshotReport } from "../messages/snapshot-messages";

export interface SnapshotServerOptions {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  /** Requests that may wait at once. Further ones get no answer, and are sent again. */
  readonly requestsMax: number;
}

export interface SnapshotServerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly applier: ActorRef<SnapshotMessage>;
}

/**
 * Sends chunks of this member's state to other members. The subject names the requester, and the broker's permissions
 * guarantee that it is right.
 */
export class SnapshotServer {
  readonly #waiting = new Map<number, string>();
  #subscription: Subscription | undefined;
  #nextId = 1;

  constructor(
    private readonly options: SnapshotServerOptions,
    private readonly dependencies: SnapshotServerDependencies,
  ) {}

  open(): void {
    const { transport, subjects } = this.dependencies;
    const inbox = subjects.snapshotFromAny(this.options.memberId);
    this.#subscription = transport.subscribe(inbox, (message) => this.#receive(message));
  }

  close(): void {
    this.#subscription?.unsubscribe();
    this.#waiting.clear();
  }

  report({ id, chunk }: Extract<SnapshotReport, { kind: "snapshot-chunk" }>): void {
    const reply = this.#waiting.get(id);
    if (reply === undefined) return;
    this.#waiting.delete(id);
    if (chunk !== undefined) this.dependencies.transport.publish(reply, chunk);
  }

  #receive({ subject, payload, reply }: InboundMessage): void {
    const to = senderOf(subject) as MemberId | undefined;
    const request = decoded(payload);
    if (to === undefined || reply === undefined || request?.clusterId !== this.options.clusterId) return;
    if (this.#waiting.size >= this.options.requestsMax) return;
    const id = this.#nextId;
    this.#nextId += 1;
    this.#waiting.set(id, reply);
    const { transfer, sequence } = request;
    this.dependencies.applier.tell({ kind: "snapshot-read", id, to, transfer, sequence });
  }
}

function decoded(payload: Uint8Array): SnapshotChunkRequest | undefined {
  try {
    return decodeSnapshotChunkRequest(payload);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
